---
# Installs or upgrades the agents one at a time, so that the others keep probing. Set
# parallax_agent_release_url for the group, and parallax_agent_region and parallax_agent_provider for
# each host.
- name: Install the Parallax agents
  hosts: parallax_agents
  become: true
  gather_facts: false
  serial: 1
  roles:
    - parallax_agent
