---
# Deploys to one host at a time, and stops at the first host whose MCP endpoint is broken.
#
#   mcp_release       the version to deploy
#   mcp_deploy_tasks  your task file that installs that version and restarts the server
#   mcp_host_url      for each host, a URL that reaches this host and not the load balancer
#   mcp_public_url    the URL that clients use
- name: Deploy and probe each server
  hosts: mcp_servers
  gather_facts: false
  serial: 1
  tasks:
    - name: Deploy the release
      ansible.builtin.include_tasks: "{{ mcp_deploy_tasks }}"

    # Without this, a restart would happen after the probe, which would then test the old release.
    - name: Restart the server now
      ansible.builtin.meta: flush_handlers

    - name: Probe this host
      ansible.builtin.include_role:
        name: parallax_verify
      vars:
        parallax_verify_url: "{{ mcp_host_url }}"

- name: Probe the public URL, register its monitor and mark the deploy
  hosts: localhost
  gather_facts: false
  roles:
    - role: parallax_verify
      parallax_verify_url: "{{ mcp_public_url }}"
      parallax_verify_monitor: docs
      parallax_verify_monitor_url: "{{ mcp_public_url }}"
      parallax_verify_version: "{{ mcp_release }}"
