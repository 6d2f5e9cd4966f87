#!/bin/sh
# rpm runs this after it has installed a version of keepalived. It completes triggerprein.sh.
[ -e /run/keepmesh.boot ] || exit 0
systemctl --quiet "$(cat /run/keepmesh.boot)" keepalived.service
rm -f /run/keepmesh.boot
