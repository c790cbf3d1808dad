---
# In check mode the release has not been deployed, so --dry-run reports the changes without a probe.
- name: Run parallax verify
  ansible.builtin.command:
    argv: ["{{ parallax_verify_program }}", verify, --output=json]
  environment: "{{ dict(parallax_verify_names | zip(parallax_verify_values)) }}"
  vars:
    parallax_verify_basic:
      url: "{{ parallax_verify_url }}"
      wait: "{{ parallax_verify_wait }}"
      consecutive: "{{ parallax_verify_consecutive }}"
      monitor: "{{ parallax_verify_monitor }}"
      monitor-url: "{{ parallax_verify_monitor_url if parallax_verify_monitor else '' }}"
      monitor-label: "{{ parallax_verify_labels.items() | map('join', '=') | list if parallax_verify_monitor else [] }}"
      version: "{{ parallax_verify_version if parallax_verify_monitor else '' }}"
      gate: "{{ parallax_verify_gate | bool }}"
      api: "{{ parallax_verify_api }}"
      api-key-file: "{{ parallax_verify_api_key_file }}"
    parallax_verify_all: >-
      {{ parallax_verify_basic | combine(parallax_verify_options, {'dry-run': ansible_check_mode}) }}
    parallax_verify_names: >-
      {{ parallax_verify_all | map('upper') | map('replace', '-', '_')
         | map('regex_replace', '^', 'PARALLAX_VERIFY_') | list }}
    # Each value becomes a list of one item, which is flattened and joined with line ends.
    parallax_verify_values: >-
      {{ parallax_verify_all.values() | batch(1) | map('flatten') | map('join', parallax_verify_line_end) | list }}
    parallax_verify_line_end: "\n"
  delegate_to: "{{ parallax_verify_host }}"
  become: false
  check_mode: false
  register: parallax_verify_run
  changed_when: parallax_verify_run.stdout is match('[{]') and (parallax_verify_run.stdout | from_json).changed
  # The next tasks report a failed check in one line instead of with the whole report.
  failed_when: parallax_verify_run.stdout is not match('[{]')

- name: Keep the result in parallax_verify_result
  ansible.builtin.set_fact:
    parallax_verify_result: "{{ parallax_verify_run.stdout | from_json }}"

- name: Require a pass
  ansible.builtin.assert:
    that: parallax_verify_run.rc == 0
    fail_msg: "{{ parallax_verify_result.message }}"
    success_msg: "{{ ([parallax_verify_result.message] + parallax_verify_result.warnings) | join('; ') }}"
