#cloud-config
# The same user data for every machine: see docs/recipes/cloud-init.md.
write_files:
  - path: /etc/keepmesh/gossip.key
    permissions: "0600"
    content: |
      CLUSTER-KEY
  - path: /etc/keepmesh/hetzner.token
    permissions: "0600"
    content: |
      API-TOKEN
  - path: /etc/keepmesh/mesh.conf
    content: |
      mesh {
          cluster_name edge
          bind 10.0.0.0/16
          join { lb.internal.example }
          bootstrap_expect 3
          encrypt_key_file /etc/keepmesh/gossip.key
      }
  - path: /etc/keepalived/keepalived.conf
    content: |
      vrrp_instance VI_1 {
          interface eth0
          virtual_router_id 51
          nopreempt
          fencing_policy quorum
          failover_speed 2
          advert_transport udp
          cloud_address hetzner
          virtual_ipaddress {
              203.0.113.7/32
          }
      }
runcmd:
  - set -e
  - curl --fail --location --silent --show-error --retry 5 --output /root/keepmesh.deb https://packages.example/keepmesh.deb
  - dpkg --install /root/keepmesh.deb
  - systemctl enable --now keepmesh
  - keepmesh status --wait 10m
