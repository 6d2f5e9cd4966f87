- name: Install the package
  ansible.builtin.include_tasks: install.yml
  when: keepmesh_package | length > 0

- name: Form the cluster
  ansible.builtin.import_tasks: join.yml

# No handler reloads the daemon: the push applies the file on all nodes, or on none.
- name: Write keepalived.conf
  ansible.builtin.template:
    src: "{{ keepmesh_template }}"
    dest: /etc/keepalived/keepalived.conf
    mode: "0600"
    validate: keepmesh check --allow-warnings %s
  when: not keepmesh_witness

- name: Push the configuration
  ansible.builtin.command:
    argv: "{{ ['keepmesh', 'config', 'push', '--yes', '--json', '/etc/keepalived/keepalived.conf'] + keepmesh_push_options }}"
  register: keepmesh_push
  changed_when: keepmesh_push.rc == 0 and (keepmesh_push.stdout | from_json).changed
  when: inventory_hostname in keepmesh_routers[:1]
