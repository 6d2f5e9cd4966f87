# The path of the deb or rpm on the control machine. If it is empty, keepmesh must be installed.
keepmesh_package: ""
# The template of keepalived.conf. It must give the same text for every host.
keepmesh_template: keepalived.conf.j2
# Further arguments of `keepmesh config push`, such as ["--watch", "10s"]. A run that removes an
# address, a virtual server, or an address's fencing or last check needs ["--allow-loss"].
keepmesh_push_options: []
# Set this on a host that only votes. It names that host's daemon for this cluster, so the host can be
# a witness of several clusters.
keepmesh_witness: ""
