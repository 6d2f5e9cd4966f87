- name: Copy the package
  ansible.builtin.copy:
    src: "{{ keepmesh_package }}"
    dest: /var/cache/keepmesh{{ keepmesh_package | splitext | last }}
    mode: "0644"
  register: keepmesh_copy

- name: Install the copy
  # In check mode, a new package has not really been copied.
  when: not (ansible_check_mode and keepmesh_copy.changed)
  # An upgrade restarts the daemon, so only one host at a time gets it.
  throttle: 1
  block:
    - name: Install the deb
      ansible.builtin.apt:
        deb: /var/cache/keepmesh.deb
      when: keepmesh_package.endswith('.deb')

    - name: Install the rpm
      ansible.builtin.dnf:
        name: /var/cache/keepmesh.rpm
        disable_gpg_check: true # the packages are not signed
      when: keepmesh_package.endswith('.rpm')
