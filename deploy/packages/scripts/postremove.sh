#!/bin/sh
# A removal keeps the node's configuration and the cluster's data. A purge (dpkg only)
# deletes both. /etc/keepalived does not belong to this package.
set -e
wanted=/etc/systemd/system/multi-user.target.wants
case "$1" in
purge)
	rm -rf /etc/keepmesh /var/lib/keepmesh /run/keepmesh /run/keepmesh.after /run/keepmesh.lock
	rm -f $wanted/keepmesh.service $wanted/keepmesh-witness@*.service
	;;
0) rm -f $wanted/keepmesh.service $wanted/keepmesh-witness@*.service ;;
remove) ;;
*) exit 0 ;;
esac
rm -f /run/systemd/system/keepmesh-witness@*.service.d/00-keepmesh.conf
[ ! -d /run/systemd/system ] || systemctl daemon-reload
