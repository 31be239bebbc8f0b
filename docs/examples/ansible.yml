# Creates a schedule and a user. The playbook is idempotent.
#   ansible-playbook docs/examples/ansible.yml -e quorate=https://10.0.0.10:8080 -e ca=cluster-ca.crt -e token_file=api-token
# Requires a file that contains an API token with the admin role.
- hosts: localhost
  gather_facts: false
  module_defaults:
    ansible.builtin.uri:
      ca_path: "{{ ca }}"
      headers: { authorization: "Bearer {{ lookup('file', token_file) }}" }
      body_format: json
  tasks:
    - name: Read the current schedule
      ansible.builtin.uri:
        url: "{{ quorate }}/v1/schedules/report"
        status_code: [200, 404]
      register: before

    - name: Create or update the schedule
      ansible.builtin.uri:
        url: "{{ quorate }}/v1/schedules/report"
        method: PUT
        body:
          timing: { cron: "0 4 * * *", zone: Europe/Berlin }
          job: { kind: http.request, payload: { url: "https://example.net/report" } }
      register: after
      changed_when: after.etag != before.etag | default('')

    - name: Create a user
      ansible.builtin.uri:
        url: "{{ quorate }}/v1/users"
        method: POST
        body: { userName: lin, role: operator }
        status_code: [201, 409] # 409 means that the user already exists
      register: user
      changed_when: user.status == 201
