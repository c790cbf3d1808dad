{{/*
The hooks take the including chart's root context and read `.Values.parallax`. deploy/helm/example
lists the values.
*/}}

{{/* Probes the server in `helm test`. It is a Pod, because `helm test --logs` fails for a Job. */}}
{{- define "parallax-hooks.test" -}}
apiVersion: v1
kind: Pod
{{ include "parallax-hooks.metadata" (list . "test" "test") }}
    {{- with omit (include "parallax-hooks.values" . | fromYaml).podAnnotations "helm.sh/hook" "helm.sh/hook-delete-policy" }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  {{- include "parallax-hooks.pod" (list . list false) | nindent 2 }}
{{- end }}

{{/*
Probes the server after an install or upgrade. With a monitor, it also registers the monitor, marks
the deploy and optionally gates it. A failure fails the release.
*/}}
{{- define "parallax-hooks.postUpgrade" -}}
{{- $values := include "parallax-hooks.values" . | fromYaml -}}
{{- $args := list -}}
{{- if $values.monitor -}}
  {{- $version := tpl (toString $values.version) . | default .Chart.Version -}}
  {{- $args = list (print "--monitor=" (tpl $values.monitor .)) (print "--version=" $version) "--deploy-actor=helm" -}}
  {{- if $values.monitorUrl }}{{ $args = append $args (print "--monitor-url=" $values.monitorUrl) }}{{ end -}}
  {{- if not $values.register }}{{ $args = append $args "--no-register" }}{{ end -}}
  {{- $args = append $args (ternary "--gate" "--best-effort" $values.gate) -}}
  {{- /*
  With the default key, an upgrade that keeps the version would update the previous deploy and reuse
  its gate. Under Argo CD the revision is always 1, so the key also covers the chart and its values.
  */ -}}
  {{- if not (contains "--deploy-key" (join " " $values.monitorArgs)) -}}
    {{- $hash := list .Chart.Version .Values | toJson | sha256sum | trunc 12 -}}
    {{- $args = append $args (printf "--deploy-key=helm:%d:%s:%s" .Release.Revision $version $hash) -}}
  {{- end -}}
  {{- $args = concat $args $values.monitorArgs -}}
{{- end -}}
apiVersion: batch/v1
kind: Job
{{ include "parallax-hooks.metadata" (list . "verify" "post-install,post-upgrade") }}
spec:
  # The command does its own retries, and its result is final.
  backoffLimit: 0
  activeDeadlineSeconds: {{ int $values.deadlineSeconds }}
  template:
    metadata:
      labels:
        {{- include "parallax-hooks.labels" . | nindent 8 }}
      {{- with $values.podAnnotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      {{- include "parallax-hooks.pod" (list . $args (ne $values.monitor "")) | nindent 6 }}
{{- end }}

{{/* Returns the validated values with their defaults. */}}
{{- define "parallax-hooks.values" -}}
{{- $defaults := dict "url" "" "image" "parallax-cli:0.11.0" "imagePullSecrets" list "wait" "2m" "consecutive" ""
  "args" list "env" list "monitor" "" "monitorUrl" "" "register" true "version" .Chart.AppVersion "gate" false "monitorArgs" list
  "api" "" "secret" "parallax" "privateCa" false "deadlineSeconds" 1200 "podLabels" dict "podAnnotations" dict "podSpec" dict -}}
{{- $values := deepCopy $defaults -}}
{{- range $name, $value := .Values.parallax -}}
  {{- if not (hasKey $defaults $name) -}}
    {{- fail (printf "parallax.%s: is not a known value; use one of: %s" $name (keys $defaults | sortAlpha | join ", ")) -}}
  {{- end -}}
  {{- $kind := kindOf (get $defaults $name) -}}
  {{- if and (has $kind (list "bool" "slice" "map")) (not (kindIs $kind $value)) -}}
    {{- fail (printf "parallax.%s: must be %s" $name (get (dict "bool" "true or false" "slice" "a list" "map" "a map") $kind)) -}}
  {{- end -}}
  {{- $_ := set $values $name $value -}}
{{- end -}}
{{- if not $values.url }}{{ fail "parallax.url: is required; set it to the server's MCP endpoint" }}{{ end -}}
{{- if and $values.gate (not $values.monitor) }}{{ fail "parallax.monitor: is required with parallax.gate" }}{{ end -}}
{{- if and $values.monitor (not (hasPrefix "https://" $values.api)) -}}
  {{- fail "parallax.api: is required with parallax.monitor; set it to the coordinator's https:// URL" -}}
{{- end -}}
{{- toYaml $values -}}
{{- end }}

{{/* These differ from the application's labels, so that its Service does not select a hook's Pod. */}}
{{- define "parallax-hooks.labels" -}}
{{- $labels := (include "parallax-hooks.values" . | fromYaml).podLabels -}}
{{- toYaml (merge (dict "app.kubernetes.io/name" "parallax-hook") $labels) -}}
{{- end }}

{{/* Takes (list $ SUFFIX EVENTS). It ends with the annotations. The last run is kept for its log. */}}
{{- define "parallax-hooks.metadata" -}}
{{- $ := first . -}}
{{- $name := ternary $.Release.Name (printf "%s-%s" $.Release.Name $.Chart.Name) (contains $.Chart.Name $.Release.Name) -}}
metadata:
  name: {{ $name | trunc 47 | trimSuffix "-" }}-parallax-{{ index . 1 }}
  namespace: {{ $.Release.Namespace | quote }}
  labels:
    {{- include "parallax-hooks.labels" $ | nindent 4 }}
  annotations:
    helm.sh/hook: {{ last . }}
    helm.sh/hook-delete-policy: before-hook-creation
{{- end }}

{{/* Takes (list $ ARGS USES_COORDINATOR). */}}
{{- define "parallax-hooks.pod" -}}
{{- $values := include "parallax-hooks.values" (first .) | fromYaml -}}
{{- toYaml (mergeOverwrite (include "parallax-hooks.defaultPod" . | fromYaml) $values.podSpec) -}}
{{- end }}

{{- define "parallax-hooks.defaultPod" -}}
{{- $ := first . -}}
{{- $values := include "parallax-hooks.values" $ | fromYaml -}}
{{- $env := $values.env -}}
{{- if last . -}}
  {{- $env = concat $env (list (dict "name" "PARALLAX_API" "value" $values.api) (dict "name" "PARALLAX_API_KEY_FILE" "value" "/etc/parallax/key")) -}}
  {{- if $values.privateCa }}{{ $env = append $env (dict "name" "PARALLAX_API_CA_FILE" "value" "/etc/parallax/ca.crt") }}{{ end -}}
{{- end -}}
restartPolicy: Never
automountServiceAccountToken: false
enableServiceLinks: false
securityContext: {runAsNonRoot: true, seccompProfile: {type: RuntimeDefault}}
{{- with $values.imagePullSecrets }}
imagePullSecrets: {{ toJson . }}
{{- end }}
containers:
  - name: verify
    image: {{ quote $values.image }}
    args:
      - verify
      - {{ tpl $values.url $ | quote }}
      - --wait={{ $values.wait }}
      {{- with $values.consecutive }}
      - --consecutive={{ int . }}
      {{- end }}
      {{- range concat $values.args (index . 1) }}
      - {{ tpl (toString .) $ | quote }}
      {{- end }}
    {{- with $env }}
    env: {{ toJson . }}
    {{- end }}
    resources:
      requests: {cpu: 10m, memory: 32Mi}
      limits: {memory: 128Mi}
    securityContext:
      allowPrivilegeEscalation: false
      readOnlyRootFilesystem: true
      capabilities: {drop: [ALL]}
    {{- if last . }}
    volumeMounts: [{name: parallax, mountPath: /etc/parallax, readOnly: true}]
volumes: [{name: parallax, secret: {secretName: {{ quote $values.secret }}}}]
    {{- end }}
{{- end }}
