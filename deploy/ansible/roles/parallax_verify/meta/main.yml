---
galaxy_info:
  role_name: parallax_verify
  namespace: parallax
  author: Parallax
  description: Probes an MCP server, registers its monitor, marks the deploy and optionally gates it.
  license: Apache-2.0
  min_ansible_version: "2.15"
dependencies: []
