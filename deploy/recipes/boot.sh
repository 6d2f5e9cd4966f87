#!/bin/sh
# boot.sh DIR NAME HAS_KEEPALIVED: boots systemd as the first process of new namespaces. The root file system is a
# copy-on-write view of this machine's, kept in memory, so the host has the same packages and can
# change nothing outside itself. If DIR is a mount point, the host keeps its files there between boots.
# KEEPMESH_ROOT names another root than this machine's.
set -eu
dir=$1 name=$2 has_keepalived=$3

mount --make-rprivate /
mountpoint -q "$dir" || mount -t tmpfs disk "$dir"
mkdir -p "$dir/upper" "$dir/work" "$dir/root"
mount -t overlay -o "lowerdir=${KEEPMESH_ROOT:-/},upperdir=$dir/upper,workdir=$dir/work" root "$dir/root"
cd "$dir/root"

# Of the kernel's settings, only those of the host's own network are writable.
mount -t proc proc proc
mount --bind proc/sys/net proc/sys/net
mount --rbind proc/sys proc/sys
mount -o remount,bind,ro proc/sys
mount -t sysfs -o ro sys sys
mount -t cgroup2 cgroup sys/fs/cgroup
mount -t tmpfs -o mode=755 run run
mount -t tmpfs -o mode=1777 tmp tmp
mount -t tmpfs -o mode=755 dev dev
for device in null zero full random urandom; do
	touch "dev/$device"
	mount --bind "/dev/$device" "dev/$device"
done
mkdir dev/shm dev/pts
mount -t tmpfs -o mode=1777 shm dev/shm
mount -t devpts -o newinstance,ptmxmode=666 pts dev/pts
ln -s pts/ptmx dev/ptmx
ln -s /proc/self/fd dev/fd

first_boot() {
	# A fresh host has no keepalived and no enabled service, and lets packages start theirs.
	rm -rf etc/systemd/system etc/keepmesh var/lib/keepmesh usr/sbin/policy-rc.d var/log/journal etc/rc?.d/*
	$has_keepalived || rm -rf etc/keepalived lib/systemd/system/keepalived.service etc/init.d/keepalived
	# Without package lists, apt keeps what is installed and needs no network.
	rm -rf var/lib/apt/lists/* var/cache/apt/*.bin
	# The real targets would set up devices, the clock and the kernel, which belong to the machine.
	units=etc/systemd/system
	mkdir -p $units
	rm -rf lib/systemd/system/*.target.wants
	printf '[Unit]\nDefaultDependencies=no\nWants=systemd-journald.socket systemd-journald-dev-log.socket systemd-journald.service\n' >$units/sysinit.target
	printf '[Unit]\nRequires=sysinit.target\nAfter=sysinit.target\n' >$units/basic.target
	ln -s /dev/null $units/systemd-journald-audit.socket
	printf '[Journal]\nReadKMsg=no\n' >etc/systemd/journald.conf

	echo "$name" | md5sum | cut -c1-32 >etc/machine-id
	echo "$name" >etc/hostname
	printf '127.0.0.1 localhost\n127.0.1.1 %s\n' "$name" >etc/hosts
	rm -f etc/resolv.conf
	cp "$KEEPMESH_PACKAGE" root/
	touch "$dir/booted"
}
[ -e "$dir/booted" ] || first_boot
hostname "$name"

pivot_root . mnt
umount -l /mnt
exec env -i container=test PATH=/usr/sbin:/usr/bin:/sbin:/bin \
	setpriv --bounding-set=-sys_time,-sys_module,-sys_boot,-sys_rawio \
	/lib/systemd/systemd --unit=multi-user.target --show-status=no --log-target=null
