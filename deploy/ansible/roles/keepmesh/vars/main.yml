keepmesh_mesh_file: /etc/keepmesh/{{ 'witness/' ~ keepmesh_witness ~ '/' if keepmesh_witness else '' }}mesh.conf
# The hosts of the play that are not witnesses.
keepmesh_routers: >-
  {{ ansible_play_hosts | reject('in', ansible_play_hosts | map('extract', hostvars) | selectattr('keepmesh_witness', 'defined')
  | selectattr('keepmesh_witness') | map(attribute='inventory_hostname') | list) | list }}
