#!/bin/sh
# rpm runs this after it has removed a version of keepalived. It completes triggerun.sh.
[ ! -e /run/keepmesh.enabled ] || systemctl --quiet enable keepalived.service
rm -f /run/keepmesh.enabled /run/systemd/system/keepalived.service.d/keepmesh-guard.conf
[ ! -d /run/systemd/system ] || systemctl daemon-reload || true
