---
# The paths are those of install.sh, so the role can take over a host that the script has set up.
- name: Check the variables
  ansible.builtin.assert:
    that:
      - parallax_agent_release_url is match('https://|http://127[.]0[.]0[.]1:')
      - parallax_agent_region | length > 0
      - parallax_agent_provider | length > 0
    fail_msg: Set parallax_agent_region, parallax_agent_provider and an https:// parallax_agent_release_url.
    quiet: true

- name: Read the architecture
  ansible.builtin.setup:
    gather_subset: ["!all", "!min", platform]
  when: ansible_facts.architecture is not defined

# It is not running while a machine image is built. The agent then starts at the next boot.
- name: Check whether systemd is running
  ansible.builtin.stat:
    path: /run/systemd/system
  register: parallax_agent_systemd

- name: Download the release
  ansible.builtin.get_url:
    url: "{{ parallax_agent_release_url }}/parallax-agent-{{ ansible_facts.architecture }}.tar.gz"
    checksum: "{{ parallax_agent_checksum }}"
    dest: /var/cache/parallax-agent.tar.gz
    mode: "0644"
  register: parallax_agent_download

- name: Install the release
  ansible.builtin.include_tasks: install.yml
  # In check mode, a new release has not been downloaded.
  when: not (ansible_check_mode and parallax_agent_download is changed)

- name: Create /etc/parallax
  ansible.builtin.file:
    path: /etc/parallax
    state: directory
    mode: "0755"

- name: Write the settings
  ansible.builtin.template:
    src: agent.toml.j2
    dest: /etc/parallax/agent.toml
    mode: "0644"
  notify: Restart parallax-agent

- name: Check whether the agent is enrolled
  ansible.builtin.stat:
    path: /var/lib/private/parallax-agent/identity.json
    get_checksum: false
  register: parallax_agent_identity

- name: Enrol the agent
  ansible.builtin.include_tasks: enrol.yml
  when: not parallax_agent_identity.stat.exists

- name: Empty the token file, which the unit still requires
  ansible.builtin.copy:
    content: ""
    dest: /etc/parallax/token
    mode: "0600"
  diff: false
  when: parallax_agent_identity.stat.exists

- name: Restart the agent if anything has changed
  ansible.builtin.meta: flush_handlers

- name: Enable and start the agent
  ansible.builtin.systemd_service:
    name: parallax-agent
    enabled: true
    state: "{{ 'started' if parallax_agent_systemd.stat.exists else omit }}"
  when: not (ansible_check_mode and parallax_agent_download is changed)

- name: Remove the spent token
  ansible.builtin.copy:
    content: ""
    dest: /etc/parallax/token
    mode: "0600"
  diff: false
  when: parallax_agent_systemd.stat.exists and not parallax_agent_identity.stat.exists and not ansible_check_mode
