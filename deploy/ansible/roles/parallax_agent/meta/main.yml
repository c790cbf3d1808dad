---
galaxy_info:
  role_name: parallax_agent
  namespace: parallax
  author: Parallax
  description: Installs and enrols a Parallax agent.
  license: Apache-2.0
  min_ansible_version: "2.15"
dependencies: []
