- name: Patch and reboot the hosts without an outage
  hosts: keepmesh
  become: true
  # Ansible finishes a task on all hosts before the next, so they would wait for each other.
  serial: 1
  any_errors_fatal: true
  vars:
    run_dir: /run/keepmesh{{ '/witness/' + keepmesh_witness if keepmesh_witness | default('') else '' }}
  tasks:
    - name: Wait until this host may be rebooted, and enter maintenance
      ansible.builtin.command: keepmesh maintenance on --wait 10m --reason patching --run-dir {{ run_dir }}

    - name: Install the updates
      ansible.builtin.package:
        name: '*'
        state: latest
        update_cache: true

    - name: Reboot
      ansible.builtin.reboot:

    - name: Wait until the services have started
      ansible.builtin.command: systemctl is-system-running
      register: system
      until: system.stdout in ['running', 'degraded']
      failed_when: system.stdout not in ['running', 'degraded']
      changed_when: false
      retries: 300
      delay: 2

    - name: End maintenance, once the daemon has started
      ansible.builtin.command: keepmesh maintenance off --run-dir {{ run_dir }}
      register: ended
      until: ended.rc == 0
      retries: 30
      delay: 2
