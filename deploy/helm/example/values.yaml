image: example.com/docs-mcp
tag: 1.5.0

# Only `url` is required, and the other values show their defaults unless noted. `url`, `monitor`,
# `monitorUrl`, `version` and the arguments can be templates.
parallax:
  url: "http://{{ .Release.Name }}.{{ .Release.Namespace }}.svc:8080/mcp"
  image: parallax-cli:0.11.0
  imagePullSecrets: []
  # The probe is repeated for up to `wait`, until it passes `consecutive` times in a row, or seven times.
  wait: 2m
  consecutive: ""
  # More options of `parallax probe`, such as --expect-tool=search, and variables for them.
  args: []
  env: []

  # With a monitor, the post-upgrade hook also reports to the coordinator at `api`.
  monitor: ""
  # The URL that the monitor is to watch, such as the public one. Without it, a new monitor watches
  # `url`, and an existing one keeps its own. A gate needs it if the monitor does not watch `url`.
  monitorUrl: ""
  api: ""
  # A Secret with an API key in `key`. It needs the scope `deploy`, and `write` for `register`.
  secret: parallax
  # Whether that Secret also has the coordinator's CA in `ca.crt`.
  privateCa: false
  register: true
  # Defaults to the chart's appVersion.
  version: "{{ .Values.tag }}"
  # Waits for a deploy gate. Without a gate, an unavailable coordinator does not fail the release.
  gate: false
  # More options of `parallax verify`, such as --gate-for=2m.
  monitorArgs: []

  deadlineSeconds: 1200
  podLabels: {}
  # podAnnotations: {linkerd.io/inject: disabled}
  # Fields that replace those of the Pod's spec, such as tolerations.
  podSpec: {}
