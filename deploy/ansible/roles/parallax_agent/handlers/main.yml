---
# The restart returns once the agent has enrolled and has its schedule.
- name: Restart parallax-agent
  ansible.builtin.systemd_service:
    name: parallax-agent
    state: restarted
    daemon_reload: true
  when: parallax_agent_systemd.stat.exists and not ansible_check_mode
