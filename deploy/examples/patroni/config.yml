# /etc/patroni/config.yml for a trial: it trusts the whole LAN. Replace @NAME@ and @ADDRESS@ with
# those of the host, and @VERSION@ with PostgreSQL's.
scope: demo
name: @NAME@
restapi:
  listen: 0.0.0.0:8008
  connect_address: @ADDRESS@:8008
etcd3:
  host: 127.0.0.1:2379
bootstrap:
  dcs:
    failsafe_mode: true # keep the primary while etcd is down
    postgresql:
      use_pg_rewind: true
  initdb:
    - data-checksums
postgresql:
  listen: 0.0.0.0:5432
  connect_address: @ADDRESS@:5432
  bin_dir: /usr/lib/postgresql/@VERSION@/bin
  data_dir: /var/lib/postgresql/patroni
  parameters:
    unix_socket_directories: /tmp
  authentication:
    superuser: {username: postgres}
    replication: {username: replicator}
  pg_hba:
    - host all,replication all 127.0.0.1/32 trust
    - host all,replication all 10.0.0.0/24 trust
