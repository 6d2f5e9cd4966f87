# keepmesh writes mesh.conf and the cluster key itself, and replaces the key in a rotation.
- name: Look for mesh.conf
  ansible.builtin.stat:
    path: "{{ keepmesh_mesh_file }}"
    get_checksum: false
  register: keepmesh_mesh_conf

# After `keepmesh takeover`, keepmesh.service is only an alias.
- name: Find the unit
  ansible.builtin.command:
    argv: [systemctl, show, --property=Id, --value, "{{ 'keepmesh-witness@' ~ keepmesh_witness if keepmesh_witness else 'keepmesh' }}.service"]
  register: keepmesh_unit
  changed_when: false
  check_mode: false
  when: keepmesh_mesh_conf.stat.exists

- name: Start the members
  ansible.builtin.service:
    name: "{{ keepmesh_unit.stdout }}"
    state: started
    enabled: true
  when: keepmesh_mesh_conf.stat.exists

- name: Add the new hosts
  vars:
    keepmesh_members: "{{ ansible_play_hosts | map('extract', hostvars) | selectattr('keepmesh_mesh_conf.stat.exists') | map(attribute='inventory_hostname') | list }}"
    # Without a member, the first host forms a new cluster.
    keepmesh_inviter: "{{ (keepmesh_members + ansible_play_hosts) | select('in', keepmesh_routers) | first }}"
  when: keepmesh_members | length < ansible_play_hosts | length and not ansible_check_mode
  block:
    - name: Create an invitation
      ansible.builtin.command: keepmesh cluster invite --json --for 10m --uses {{ ansible_play_hosts | length }}
      register: keepmesh_invitation
      changed_when: true
      when: inventory_hostname == keepmesh_inviter
      no_log: true

    - name: Join the cluster
      ansible.builtin.command:
        argv: "{{ ['keepmesh', 'cluster', 'join', '-'] + (['--witness', keepmesh_witness] if keepmesh_witness else []) }}"
        stdin: "{{ (hostvars[keepmesh_inviter].keepmesh_invitation.stdout | from_json).token }}"
        creates: "{{ keepmesh_mesh_file }}"
      throttle: 1
      no_log: true
