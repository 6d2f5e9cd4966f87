package compare

import (
	"fmt"
	"net/netip"
	"time"
)

// System is one of the compared setups.
type System string

// The systems.
const (
	Keepalived System = "keepalived" // default timers; in a pair with nopreempt, and a check every 2 s with fall 2
	Pair       System = "pair"       // the README's two nodes
	Witnessed  System = "witness"    // that pair with a witness, which makes it fence by default

	// These run the files of a ring.
	Plain     System = "plain"   // keepmesh without a cluster
	Clustered System = "cluster" // all hosts are voters, under fencing_policy availability
	Fenced    System = "fenced"  // that cluster with its defaults
)

// Systems returns the systems of a pair, with the reference first.
func Systems() []System { return []System{Keepalived, Pair, Witnessed} }

// Node names a host that can hold the address.
type Node string

// The nodes.
const (
	Nobody Node = ""
	LB1    Node = "lb1" // priority 150
	LB2    Node = "lb2" // priority 100
)

// Nodes returns both nodes.
func Nodes() []Node { return []Node{LB1, LB2} }

// floating is the address that the nodes keep reachable.
var floating = netip.MustParseAddr("10.0.0.100")

// checkTime is how long the README's check tolerates an unhealthy service: interval times fall.
const checkTime = 400 * time.Millisecond

// The files of a node.
const (
	checkScript  = "/etc/keepalived/check.sh"
	notifyScript = "/etc/keepalived/notify.sh"
	pushedFile   = "/etc/keepalived/pushed.conf"
	keyFile      = "/etc/keepmesh/gossip.key"
)

// checkScriptText is keepalived's equivalent of the built-in check.
const checkScriptText = "#!/usr/bin/env bash\nexec 2>/dev/null 3</dev/tcp/127.0.0.1/80\n"

// clusterKey is 32 bytes in base64. It protects nothing.
const clusterKey = "a2VlcG1lc2gtYmVuY2gta2V5LW9mLTMyLWJ5dGVzISE=\n"

const confTemplate = `global_defs {
    script_user root
}

vrrp_script chk_web {
%s    fall 2
}

vrrp_instance VI_web {
    interface %s
    virtual_router_id 51
@lb1 priority 150
@lb2 priority 100
    nopreempt
%s    virtual_ipaddress {
        10.0.0.100/24
    }
    track_script {
        chk_web
    }
    notify_master "%[4]s MASTER"
    notify_backup "%[4]s BACKUP"
    notify_fault "%[4]s FAULT"
    notify_stop "%[4]s STOP"
}
`

// conf returns the keepalived.conf of both nodes, for an instance on the given interface.
func (y System) conf(iface string) string {
	if y == Keepalived {
		return fmt.Sprintf(confTemplate, "    script "+checkScript+"\n    interval 2\n", iface, "", notifyScript)
	}
	const check = "    url tcp://127.0.0.1:80\n    interval 0.2\n    timeout 3\n"
	const own = "    failover_speed quick\n    end_connections\n"
	return fmt.Sprintf(confTemplate, check, iface, own, notifyScript)
}

const meshTemplate = `mesh {
    cluster_name compare
    node_name %s
    role %s
    bind %s
    join { %s }
    bootstrap_expect %d
    encrypt_key_file %s
}
`

// meshConf returns the mesh.conf of a member.
func (y System) meshConf(m machine, w wiring) string {
	join := fmt.Sprint(w.clusterAddress(machineOf(LB1)), " ", w.clusterAddress(machineOf(LB2)))
	voters := 2
	if y == Witnessed {
		join += " " + w.clusterAddress(witnessMachine).String()
		voters++
	}
	role := "voter"
	if m == witnessMachine {
		role = "witness"
	}
	return fmt.Sprintf(meshTemplate, m.name, role, w.clusterAddress(m), join, voters, keyFile)
}
