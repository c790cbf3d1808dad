---
# URL of the MCP endpoint. Required.
parallax_verify_url: ""
# How long to wait until the server is healthy, and how many healthy probes in a row count as a pass.
# If that is empty, seven do.
parallax_verify_wait: 2m
parallax_verify_consecutive: ""
# Name of the monitor to register after a pass. If empty, the role only probes and needs no coordinator.
parallax_verify_monitor: ""
# URL that the monitor is to watch. If empty, a new monitor watches the probed URL, and an existing one
# keeps its own.
parallax_verify_monitor_url: ""
# Labels to set on the monitor.
parallax_verify_labels: {}
# The version for the deploy marker. If empty, no deploy is marked.
parallax_verify_version: ""
# Whether to run a deploy gate and wait for its decision.
parallax_verify_gate: false
# Any other options of `parallax verify`. Give a repeatable option as a list:
#   { call: [search], gate-for: 10m, bearer-file: /run/secrets/mcp }
# Ansible puts these values on a command line and prints them with -vvv. Refer to a secret with a file,
# or with a variable of that host: { header: ["Authorization: Bearer ${MCP_TOKEN}"] }
parallax_verify_options: {}

# The host that runs `parallax`, and the name or path of the program there.
parallax_verify_host: localhost
parallax_verify_program: parallax
# The coordinator's API, and a file on that host with the key. The defaults are PARALLAX_API and
# PARALLAX_API_KEY in its environment. No variable takes the key itself, because Ansible would put it
# on a command line.
parallax_verify_api: ""
parallax_verify_api_key_file: ""
