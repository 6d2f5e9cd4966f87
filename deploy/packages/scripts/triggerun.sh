#!/bin/sh
# rpm runs this before it removes a version of keepalived; $2 is the number that remain. That package's
# scripts stop, disable or restart keepalived.service, which runs keepmesh after `keepmesh takeover`.
[ "$1" != 0 ] || exit 0
[ -L /etc/systemd/system.attached/keepmesh.service ] || [ -L /usr/local/lib/systemd/system/keepmesh.service ] ||
	[ -e /etc/systemd/system/keepalived.service.d/zz-keepmesh.conf ] || exit 0
guard=/run/systemd/system/keepalived.service.d/keepmesh-guard.conf
! systemctl --quiet is-enabled keepalived.service || : >/run/keepmesh.enabled
[ "$2" = 0 ] && [ -d /run/systemd/system ] || exit 0
mkdir -p "${guard%/*}"
printf '[Unit]\nRefuseManualStop=yes\n' >$guard
systemctl daemon-reload || true
