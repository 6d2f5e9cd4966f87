#!/bin/sh
# A removal keeps the node's configuration and the cluster's data. A purge (dpkg only) deletes both,
# but none of the operator's files beside them. /etc/keepalived does not belong to this package.
set -e
wanted=/etc/systemd/system/multi-user.target.wants

# The entries that keepmesh makes in a data_dir.
data="addresses alarms.json api_tokens boot cluster_name cluster_seen config config_branch.json
config_branch.json.unused daemon.json drains.json drains.json.new events.jsonl events.1.jsonl moves.jsonl moves.1.jsonl .guest last
lease_voters member_names members node.pem operator.json own_name raft removed .room seat standstills.json voted"

# Deletes entries of a directory, with their temporary files and the versions that were set aside.
delete() { # DIR NAME...
	dir=$1
	shift
	for name; do
		rm -rf "${dir:?}/$name" "$dir/$name.former" "$dir/$name".former.[0-9] "$dir/$name".former.[1-9][0-9] \
			"$dir/.$name".[A-Z2-7][A-Z2-7][A-Z2-7][A-Z2-7][A-Z2-7][A-Z2-7][A-Z2-7][A-Z2-7][A-Z2-7][A-Z2-7]
	done
}

delete_if_empty() { rmdir "$1" 2>/dev/null || true; }

# Deletes mesh.conf and the cluster's key, which may have another name in the same directory.
purge_settings() { # DIR
	for file in "$1/mesh.conf" "$1"/mesh.conf.former*; do
		[ -f "$file" ] || continue
		key=$(sed -n 's/^[[:space:]]*encrypt_key_file[[:space:]]*"\{0,1\}\([^"[:space:]]*\).*/\1/p' "$file")
		[ "${key%/*}" != "$1" ] || [ -d "$key" ] || delete "$1" "${key##*/}"
	done
	delete "$1" mesh.conf .mesh.conf.fencing gossip.key keepalived.options .room
}

purge_witness_settings() { # DIR
	purge_settings "$1"
	grep -qsv '^# A witness runs no instance\.$' "$1/keepalived.conf" || delete "$1" keepalived.conf
}

purge_data() { delete "$1" $data; }

# Runs a function for the directory of each witness. It follows no link, which a daemon's user may have made.
each_witness() { # FUNCTION PARENT
	[ ! -L "$2/witness" ] || return 0
	for witness in "$2"/witness/*; do
		[ -d "$witness" ] && [ ! -L "$witness" ] || continue
		"$1" "$witness"
		delete_if_empty "$witness"
	done
	delete_if_empty "$2/witness"
}

case "$1" in
purge)
	each_witness purge_witness_settings /etc/keepmesh
	purge_settings /etc/keepmesh
	delete_if_empty /etc/keepmesh
	each_witness purge_data /var/lib/keepmesh
	purge_data /var/lib/keepmesh
	delete_if_empty /var/lib/keepmesh
	rm -rf /run/keepmesh /run/keepmesh.after /run/keepmesh.lock
	rm -f $wanted/keepmesh.service $wanted/keepmesh-witness@*.service
	;;
0) rm -f $wanted/keepmesh.service $wanted/keepmesh-witness@*.service ;;
remove) ;;
*) exit 0 ;;
esac
rm -f /run/systemd/system/keepmesh-witness@*.service.d/00-keepmesh.conf
[ ! -d /run/systemd/system ] || systemctl daemon-reload
