#!/bin/sh
# rpm runs this before it installs a version of keepalived. A first installation applies the preset to
# keepalived.service, which runs keepmesh after `keepmesh takeover`. triggerin.sh undoes that.
rm -f /run/keepmesh.boot
[ -L /etc/systemd/system.attached/keepmesh.service ] || [ -L /usr/local/lib/systemd/system/keepmesh.service ] || exit 0
[ ! -e /usr/lib/systemd/system/keepalived.service ] || exit 0
verb=disable
for link in /etc/systemd/system/*.wants/keepalived.service; do
	[ ! -L "$link" ] || verb=enable
done
echo $verb >/run/keepmesh.boot
