---
- name: Unpack the release
  ansible.builtin.unarchive:
    src: /var/cache/parallax-agent.tar.gz
    remote_src: true
    dest: /var/cache

- name: Install the program
  ansible.builtin.copy:
    src: /var/cache/parallax-agent-{{ ansible_facts.architecture }}/parallax-agent
    remote_src: true
    dest: /usr/local/bin/parallax-agent
    mode: "0755"
  diff: false
  notify: Restart parallax-agent

- name: Read the release's unit
  ansible.builtin.slurp:
    src: /var/cache/parallax-agent-{{ ansible_facts.architecture }}/parallax-agent.service
  register: parallax_agent_unit

- name: Install the unit
  ansible.builtin.copy:
    content: "{{ parallax_agent_unit.content | b64decode | replace('/usr/bin/parallax-agent', '/usr/local/bin/parallax-agent') }}"
    dest: /etc/systemd/system/parallax-agent.service
    mode: "0644"
  notify: Restart parallax-agent
