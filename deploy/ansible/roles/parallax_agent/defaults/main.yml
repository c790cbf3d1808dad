---
# Base URL of the release files. Required. A new release upgrades the agent.
parallax_agent_release_url: ""
# The checksum of the agent's archive, or the URL of a file that lists it.
parallax_agent_checksum: "sha256:{{ parallax_agent_release_url }}/SHA256SUMS"

# The agent's identity. These values are used only at enrolment. The region and provider are required.
parallax_agent_name: "{{ inventory_hostname }}"
parallax_agent_region: ""
parallax_agent_provider: ""
parallax_agent_labels: {}
# Other arguments of `parallax token create`, such as [--private], or [--replace] for a rebuilt host.
parallax_agent_token_args: []

# The contents of /etc/parallax/agent.toml. Each key is the name of a parallax-agent flag.
parallax_agent_settings:
  log-format: json

# The host that runs `parallax` to create the enrolment token, and the name or path of the program there.
parallax_agent_cli_host: localhost
parallax_agent_cli: parallax
# The coordinator's API, and a file on that host with a key that has the scope `agents`. The defaults
# are PARALLAX_API and PARALLAX_API_KEY in its environment. The key never reaches the agent's host.
parallax_agent_api: ""
parallax_agent_api_key_file: ""
