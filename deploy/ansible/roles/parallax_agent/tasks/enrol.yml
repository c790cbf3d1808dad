---
- name: Create an enrolment token
  ansible.builtin.command:
    argv: >-
      {{ [parallax_agent_cli, 'token', 'create', '--agent=' ~ parallax_agent_name,
          '--region=' ~ parallax_agent_region, '--provider=' ~ parallax_agent_provider]
         + (parallax_agent_labels.items() | map('join', '=') | map('regex_replace', '^', '--label=') | list)
         + (['--api=' ~ parallax_agent_api] if parallax_agent_api else [])
         + (['--api-key-file=' ~ parallax_agent_api_key_file] if parallax_agent_api_key_file else [])
         + parallax_agent_token_args }}
  delegate_to: "{{ parallax_agent_cli_host }}"
  become: false
  register: parallax_agent_token
  changed_when: parallax_agent_token.rc == 0
  # no_log would hide the error, so the next task reports it.
  failed_when: false
  no_log: true
  when: not ansible_check_mode

- name: Require a token
  ansible.builtin.assert:
    that: parallax_agent_token.rc == 0
    fail_msg: "{{ parallax_agent_token.stderr or parallax_agent_token.msg }}"
    quiet: true
  when: not ansible_check_mode

- name: Write the token
  ansible.builtin.copy:
    content: "{{ parallax_agent_token.stdout | default('(check mode)') }}"
    dest: /etc/parallax/token
    mode: "0600"
  no_log: true
  diff: false
  notify: Restart parallax-agent
