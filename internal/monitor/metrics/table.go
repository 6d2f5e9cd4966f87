package metrics

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/reasoncode"
)

const (
	gauge   = "gauge"
	counter = "counter"
)

var (
	ofInstance = []string{"instance", "family"}
	ofService  = []string{"virtual_server"}
	ofServer   = []string{"virtual_server", "real_server"}
)

// table defines all metrics, in the order of the output.
var table = []metric{
	{"keepmesh_build_info", gauge, "Always 1; the label is the version of the program.", []string{"version"}, func(in *Input, emit emitter) {
		emit(1, in.Version)
	}},
	{"keepmesh_config_info", gauge, "Always 1; the label is the hash of the active configuration.", []string{"hash"}, func(in *Input, emit emitter) {
		emit(1, in.Node.Config.Hash)
	}},
	one("keepmesh_config_reloads_total", counter, "Configurations applied since startup, not counting the first.", func(in *Input) float64 { return float64(in.Reloads) }),
	one("keepmesh_config_reloads_refused_total", counter, "Reloads refused since startup, in whole or in part.", func(in *Input) float64 { return float64(in.Refusals) }),
	one("keepmesh_config_last_reload_refused", gauge, "1 from a reload that was refused, in whole or in part, until one succeeds.", func(in *Input) float64 { return yes(in.IsReloadRefused) }),
	{"keepmesh_api_rejections_total", counter, "Requests that http_listen has rejected since startup. The reason is invalid_token, insufficient_right or unknown_host.", []string{"reason"}, func(in *Input, emit emitter) {
		for _, reason := range slices.Sorted(maps.Keys(in.APIRejections)) {
			emit(float64(in.APIRejections[reason]), reason)
		}
	}},
	one("keepmesh_start_time_seconds", gauge, "Start time of the control process, in Unix time.", func(in *Input) float64 { return stamp(in.Started) }),
	perProcess("keepmesh_process_resident_memory_bytes", "Resident memory of the guardian, vrrp and control processes. Each includes the program's pages, which they share.", func(p Process) float64 { return float64(p.ResidentBytes) }),
	perProcess("keepmesh_process_open_fds", "Open file descriptors of each process.", func(p Process) float64 { return float64(p.OpenFiles) }),
	one("keepmesh_control_goroutines", gauge, "Goroutines of the control process.", func(in *Input) float64 { return float64(in.Goroutines) }),
	{"keepmesh_service_state", gauge, "1 for the verdict on the worst address (redundant, no_spare or not_served), 0 for the others.", []string{"state"}, func(in *Input, emit emitter) {
		for _, state := range status.ServiceStates {
			if in.Cluster.Service.State != "" {
				emit(yes(in.Cluster.Service.State == state), string(state))
			}
		}
	}},
	{"keepmesh_service_cause", gauge, "1 for the reason code of a verdict other than redundant.", []string{"state", "reason"}, func(in *Input, emit emitter) {
		if v := &in.Cluster.Service; v.Reason != "" {
			emit(1, string(v.State), reasonLabel(v.Reason))
		}
	}},
	{"keepmesh_alarms", gauge, "Alarms (the lines with ! in status) on this node, by severity. In a large cluster the value may be up to 5 s old.", []string{"severity"}, func(in *Input, emit emitter) {
		count := map[status.Severity]int{}
		for _, a := range in.Cluster.Alarms {
			count[a.Severity]++
		}
		for _, s := range []status.Severity{status.Critical, status.Warning, status.Advice} {
			emit(float64(count[s]), string(s))
		}
	}},
	{"keepmesh_alarms_of_instance", gauge, "Alarms by kind and instance. The instance label is empty for alarms that concern none.", []string{"kind", "severity", "vrrp_instance"}, func(in *Input, emit emitter) {
		count := map[[3]string]int{}
		isOwn := map[string]bool{"": true}
		for n := range in.Node.Instances {
			isOwn[in.Node.Instances[n].Name] = true
		}
		for _, a := range in.Cluster.Alarms {
			if isOwn[a.Instance] {
				count[[3]string{a.Kind, string(a.Severity), a.Instance}]++
			}
		}
		for _, k := range slices.SortedFunc(maps.Keys(count), func(a, b [3]string) int { return slices.Compare(a[:], b[:]) }) {
			emit(float64(count[k]), k[0], k[1], k[2])
		}
	}},
	{"keepmesh_alarms_by_kind", gauge, "Alarms that this node raises itself, by kind: " + strings.Join(status.Kinds, ", ") + ".", []string{"kind"}, func(in *Input, emit emitter) {
		count := map[string]int{}
		for _, a := range in.Node.Alarms {
			count[a.Kind]++
		}
		for _, kind := range status.Kinds {
			emit(float64(count[kind]), kind)
		}
	}},
	{"keepmesh_alarms_by_reason", gauge, "Warnings and critical alarms by reason code. The reason is other for those that cannot affect the verdict.", []string{"reason"}, func(in *Input, emit emitter) {
		count := map[string]int{otherReason: 0}
		for _, a := range in.Cluster.Alarms {
			if a.Severity.Code() > 0 {
				count[reasonLabel(a.Reason)]++
			}
		}
		for _, reason := range slices.Sorted(maps.Keys(count)) {
			emit(float64(count[reason]), reason)
		}
	}},
	{"keepmesh_events_total", counter, "Events since startup, by kind. ALARM events need attention.", []string{"kind"}, func(in *Input, emit emitter) {
		for _, kind := range slices.Sorted(maps.Keys(in.Events)) {
			emit(float64(in.Events[kind]), kind)
		}
	}},
	{"keepmesh_mails_total", counter, "Alert mails since startup: sent, or dropped because the relay rejected them or was unreachable for too long.", []string{"result"}, func(in *Input, emit emitter) {
		emit(float64(in.Mails.Sent), "sent")
		emit(float64(in.Mails.Dropped), "dropped")
	}},
	one("keepmesh_mails_waiting", gauge, "Alert mails queued for the relay.", func(in *Input) float64 { return float64(in.Mails.Waiting) }),
	{"keepmesh_probe_port_open", gauge, "1 while a probe_listen port is open, which it is on one node at a time.", []string{"listen"}, func(in *Input, emit emitter) {
		for _, p := range in.Node.Probes {
			emit(yes(p.Open), p.Listen)
		}
	}},
	one("keepmesh_maintenance", gauge, "1 while the node is in maintenance.", func(in *Input) float64 { return yes(in.Node.Maintenance != nil) }),
	one("keepmesh_vrrp_up", gauge, "1 if the vrrp process responds within a second. Otherwise instances have no state, and their other metrics are stale.", func(in *Input) float64 { return yes(!in.Node.VRRPSilent) }),
	one("keepmesh_vrrp_late_timers_total", counter, "Timers of the vrrp process, including those of adverts, that fired more than 10 ms late.", func(in *Input) float64 { return float64(in.Node.LateTimers) }),

	pool("keepmesh_pool_units", "Units (instances and sync groups) in a pool.", func(_ *Input, p *status.Pool) int { return p.Units }),
	pool("keepmesh_pool_units_held", "Units of a pool that this node holds.", func(in *Input, p *status.Pool) int { return p.Held(in.Node.Name) }),
	pool("keepmesh_pool_moves_pending", "Moves that would make a pool even; 0 if it is.", func(_ *Input, p *status.Pool) int { return p.Moves }),

	each("keepmesh_instance_state", gauge, "1 for the state of a vrrp_instance, 0 for the others.", "state", func(in *Input, i *ipc.InstanceStatus, emit emitter) {
		for _, state := range states {
			emit(yes(i.RouterState() == state && !in.stalled(i)), string(state))
		}
	}),
	instance("keepmesh_instance_state_changed_timestamp_seconds", gauge, "Time of the last state change, in Unix time.", func(i *ipc.InstanceStatus) float64 { return stamp(i.Since) }),
	instance("keepmesh_instance_priority", gauge, "The configured priority.", func(i *ipc.InstanceStatus) float64 { return float64(i.Priority) }),
	instance("keepmesh_instance_effective_priority", gauge, "The priority after tracking.", func(i *ipc.InstanceStatus) float64 { return float64(i.Effective) }),
	instance("keepmesh_instance_became_master_total", counter, "Transitions to MASTER.", func(i *ipc.InstanceStatus) float64 { return float64(i.Stats.BecameMaster) }),
	instance("keepmesh_instance_released_master_total", counter, "Transitions from MASTER.", func(i *ipc.InstanceStatus) float64 { return float64(i.Stats.ReleasedMaster) }),
	instance("keepmesh_instance_adverts_sent_total", counter, "Adverts sent on the LAN.", func(i *ipc.InstanceStatus) float64 { return float64(i.Stats.AdvertsSent) }),
	instance("keepmesh_instance_adverts_received_total", counter, "Adverts received on the LAN.", func(i *ipc.InstanceStatus) float64 { return float64(i.Stats.AdvertsReceived) }),
	instance("keepmesh_instance_mesh_adverts_sent_total", counter, "Adverts sent to members of the cluster.", func(i *ipc.InstanceStatus) float64 { return float64(i.Stats.MeshSent) }),
	instance("keepmesh_instance_mesh_adverts_received_total", counter, "Adverts received from members of the cluster.", func(i *ipc.InstanceStatus) float64 { return float64(i.Stats.MeshReceived) }),
	instance("keepmesh_instance_announcements_sent_total", counter, "Gratuitous ARPs and unsolicited neighbour advertisements sent.", func(i *ipc.InstanceStatus) float64 { return float64(i.Stats.Garp) }),
	each("keepmesh_instance_adverts_refused_total", counter, "Rejected adverts, by cause.", "cause", func(_ *Input, i *ipc.InstanceStatus, emit emitter) {
		for _, r := range i.Refused {
			emit(float64(r.Count), r.Cause)
		}
	}),
	each("keepmesh_instance_vetoed", gauge, "1 while fencing keeps a backup from taking over although its down timer has expired.", "", func(_ *Input, i *ipc.InstanceStatus, emit emitter) {
		emit(yes(i.Verdict != ""))
	}),
	instance("keepmesh_instance_lease_seconds", gauge, "Time left on this node's lease; 0 without one (fencing_policy quorum).", func(i *ipc.InstanceStatus) float64 {
		return float64(i.LeaseMS) / 1000
	}),
	each("keepmesh_instance_verified", gauge, "On the holder in a cluster, 1 once another node has reached the address there. 0 before that, "+
		"while the address is silent or answered by another host, and while no other node is reachable.", "", func(in *Input, i *ipc.InstanceStatus, emit emitter) {
		if i.Verified != nil && i.IsMaster() {
			emit(yes(in.shown(i, func(x *status.Instance) bool {
				return x.Verified != nil && x.Verified.By != "" && x.Verified.Doubt == ""
			})))
		}
	}),
	each("keepmesh_instance_cloud_moves_total", counter, "Requests to the cloud provider to move the addresses (cloud_address), by result: taken or failed.", "result", func(_ *Input, i *ipc.InstanceStatus, emit emitter) {
		if i.Cloud != nil {
			emit(float64(i.Cloud.Moves), "taken")
			emit(float64(i.Cloud.Failures), "failed")
		}
	}),
	each("keepmesh_instance_cloud_ready", gauge, "1 while this node can reach the cloud provider's API (cloud_address).", "", func(_ *Input, i *ipc.InstanceStatus, emit emitter) {
		if i.Cloud != nil {
			emit(yes(i.Cloud.Ready))
		}
	}),
	each("keepmesh_instance_connections", gauge, "TCP connections in this node's list; 0 unless it is the holder (end_connections).", "", func(_ *Input, i *ipc.InstanceStatus, emit emitter) {
		if i.Connections != nil {
			emit(float64(i.Connections.Listed))
		}
	}),
	each("keepmesh_instance_connections_closed_total", counter, "TCP sockets that this node closed after losing their address (end_connections).", "", func(_ *Input, i *ipc.InstanceStatus, emit emitter) {
		if i.Connections != nil {
			emit(float64(i.Connections.Closed))
		}
	}),
	each("keepmesh_instance_connections_notified_total", counter, "TCP connections whose clients this node notified after a takeover (end_connections).", "", func(_ *Input, i *ipc.InstanceStatus, emit emitter) {
		if i.Connections != nil {
			emit(float64(i.Connections.Notified))
		}
	}),
	{"keepmesh_instance_conflict", gauge, "1 while more than one machine answers for the address, because of two holders or a duplicate IP.", append(ofInstance, "address"), func(in *Input, emit emitter) {
		conflicts := in.Cluster.Conflicts()
		for _, i := range in.Node.Instances {
			all := slices.Concat(i.VIPs, i.Excluded) // an address may be on several interfaces
			slices.Sort(all)
			for _, a := range slices.Compact(all) {
				emit(yes(conflicts[status.Held{Instance: i.Name, Family: i.Family, Address: a}]), i.Name, family(&i), a)
			}
		}
	}},
	each("keepmesh_instance_held", gauge, "1 while this node knows of a holder.", "", func(in *Input, i *ipc.InstanceStatus, emit emitter) {
		emit(yes(in.shown(i, func(x *status.Instance) bool { return x.Held == status.ByOne || x.Held == status.ByTwo })))
	}),
	each("keepmesh_instance_service_state", gauge, "1 for the verdict on a vrrp_instance (redundant, no_spare or not_served), 0 for the others.", "state", func(in *Input, i *ipc.InstanceStatus, emit emitter) {
		for _, state := range status.ServiceStates {
			emit(yes(in.shown(i, func(x *status.Instance) bool { return x.Service.State == state })), string(state))
		}
	}),
	each("keepmesh_instance_held_outside", gauge, "1 while a router outside the cluster, such as a keepalived, holds the addresses.", "", func(in *Input, i *ipc.InstanceStatus, emit emitter) {
		emit(yes(in.shown(i, func(x *status.Instance) bool { return x.Held == status.ByOne && x.Master != "" })))
	}),
	each("keepmesh_instance_tracker_priority", gauge, "The amount that a tracker currently adds to the priority. Trackers that add 0 are omitted.", "tracker", func(_ *Input, i *ipc.InstanceStatus, emit emitter) {
		for _, t := range i.Terms {
			if t.Amount != 0 {
				emit(float64(t.Amount), t.Tracker)
			}
		}
	}),
	each("keepmesh_instance_tracker_fault", gauge, "1 for each tracker that keeps the instance in FAULT. Other trackers are omitted.", "tracker", func(_ *Input, i *ipc.InstanceStatus, emit emitter) {
		for _, t := range i.Terms {
			if t.Fault {
				emit(1, t.Tracker)
			}
		}
	}),
	each("keepmesh_instance_replica", gauge, "1 while only primary_only checks keep the instance in FAULT, which is normal.", "", func(in *Input, i *ipc.InstanceStatus, emit emitter) {
		emit(yes(in.faults.IsReplica(i)))
	}),
	{"keepmesh_group_state", gauge, "1 for the state of a vrrp_sync_group, 0 for the others.", []string{"group", "state"}, func(in *Input, emit emitter) {
		for _, g := range in.Node.Groups {
			for _, state := range states {
				emit(yes(ipc.RouterState(g.State) == state), g.Name, string(state))
			}
		}
	}},
	{"keepmesh_packets_refused_total", counter, "Rejected packets that belong to no instance, by cause.", []string{"cause"}, func(in *Input, emit emitter) {
		for _, r := range in.Node.Refused {
			emit(float64(r.Count), r.Cause)
		}
	}},

	{"keepmesh_ipvs_up", gauge, "1 if IPVS is available. Present only with a virtual_server.", nil, func(in *Input, emit emitter) {
		if len(in.LVS.VirtualServers) > 0 {
			emit(yes(in.LVS.Kernel == status.KernelOK))
		}
	}},
	{"keepmesh_ipvs_repairs_total", counter, "IPVS entries that another program changed and keepmesh restored.", nil, func(in *Input, emit emitter) {
		if len(in.LVS.VirtualServers) > 0 {
			emit(float64(in.LVS.Repairs))
		}
	}},
	service("keepmesh_virtual_server_up", "1 while the virtual_server has its quorum.", func(v *status.VirtualServer) float64 { return yes(v.State == status.HealthUp) }),
	service("keepmesh_virtual_server_suspended", "1 while ha_suspend pauses its checks on this node, so that their results are stale.", func(v *status.VirtualServer) float64 { return yes(v.Suspended) }),
	service("keepmesh_virtual_server_live_weight", "Sum of the weights of the real servers that are up, which is compared with the quorum.", func(v *status.VirtualServer) float64 { return float64(v.LiveWeight) }),
	service("keepmesh_virtual_server_quorum", "The configured quorum.", func(v *status.VirtualServer) float64 { return float64(v.Quorum) }),
	service("keepmesh_virtual_server_sorry", "1 while the sorry_server is in use.", func(v *status.VirtualServer) float64 { return yes(v.Sorry != nil && v.Sorry.InUse) }),
	server("keepmesh_real_server_up", "1 while the real server's checks succeed.", func(r *status.RealServer) float64 { return yes(r.Alive) }),
	server("keepmesh_real_server_weight", "The weight in the kernel. Checks may change it, and it is 0 while the server is drained or inhibited.", func(r *status.RealServer) float64 { return float64(r.EffectiveWeight) }),
	server("keepmesh_real_server_draining", "1 while an operator is draining the real server.", func(r *status.RealServer) float64 { return yes(r.Drain != nil) }),
	{"keepmesh_real_server_connections", gauge, "Connections in the IPVS table, by state: active (established) or inactive.", append(ofServer, "state"), func(in *Input, emit emitter) {
		eachServer(in, func(v *status.VirtualServer, r *status.RealServer) {
			if c := r.Connections; c != nil {
				emit(float64(c.Active), v.Name, r.Address, "active")
				emit(float64(c.Inactive), v.Name, r.Address, "inactive")
			}
		})
	}},
	{"keepmesh_real_server_served_connections", gauge, "The connections that this node forwards as the holder, by state. Unlike keepmesh_real_server_connections it omits synchronised copies, so it can be summed over nodes.", append(ofServer, "state"), func(in *Input, emit emitter) {
		eachServer(in, func(v *status.VirtualServer, r *status.RealServer) {
			if c := r.Served; c != nil {
				emit(float64(c.Active), v.Name, r.Address, "active")
				emit(float64(c.Inactive), v.Name, r.Address, "inactive")
			}
		})
	}},

	{"keepmesh_mesh_members", gauge, "Members known to gossip, including this node, by status.", []string{"status"}, func(in *Input, emit emitter) {
		if in.Quorum == nil {
			return
		}
		count := map[string]int{}
		for _, m := range in.Members {
			count[m.Status]++
		}
		for _, s := range []string{status.MemberAlive, status.MemberSuspect, status.MemberDead, status.MemberLeft} {
			emit(float64(count[s]), s)
		}
	}},
	quorum("keepmesh_mesh_up", "1 while this node takes part in its cluster. If it is 0, keepmesh status gives the reason.", func(q *status.Quorum) float64 { return yes(q.State != "") }),
	quorum("keepmesh_mesh_quorum", "1 while the cluster has quorum.", func(q *status.Quorum) float64 { return yes(q.Have) }),
	quorum("keepmesh_mesh_leader", "1 on the Raft leader.", func(q *status.Quorum) float64 { return yes(q.State == status.QuorumLeader) }),
	quorum("keepmesh_mesh_voters", "Number of Raft voters.", func(q *status.Quorum) float64 { return float64(q.Voters) }),
	quorum("keepmesh_mesh_failure_tolerance", "Number of voters that can fail without losing quorum.", func(q *status.Quorum) float64 { return float64(q.FailureTolerance) }),
	quorum("keepmesh_mesh_applied_index", "Index of the last Raft log entry that this node has applied.", func(q *status.Quorum) float64 { return float64(q.AppliedIndex) }),
}

const otherReason = "other"

// reasonLabel admits only the codes of this release, so that no other node can create series.
func reasonLabel(code reasoncode.Code) string {
	if code.Kind() == "" {
		return otherReason
	}
	return string(code)
}

// states are the values of the state label.
var states = []ipc.RouterState{ipc.Init, ipc.Backup, ipc.Master, ipc.Fault, ipc.Stopped}

func one(name, kind, help string, value func(*Input) float64) metric {
	return metric{name, kind, help, nil, func(in *Input, emit emitter) { emit(value(in)) }}
}

// each defines a metric with series for every instance, and one more label unless that is empty.
// The emitter takes only the value of that label.
func each(name, kind, help, label string, series func(*Input, *ipc.InstanceStatus, emitter)) metric {
	labels := ofInstance
	if label != "" {
		labels = append(ofInstance, label)
	}
	return metric{name, kind, help, labels, func(in *Input, emit emitter) {
		for n := range in.Node.Instances {
			i := &in.Node.Instances[n]
			series(in, i, func(value float64, more ...string) { emit(value, append([]string{i.Name, family(i)}, more...)...) })
		}
	}}
}

func instance(name, kind, help string, value func(*ipc.InstanceStatus) float64) metric {
	return each(name, kind, help, "", func(_ *Input, i *ipc.InstanceStatus, emit emitter) { emit(value(i)) })
}

func service(name, help string, value func(*status.VirtualServer) float64) metric {
	return metric{name, gauge, help, ofService, func(in *Input, emit emitter) {
		for n := range in.LVS.VirtualServers {
			v := &in.LVS.VirtualServers[n]
			emit(value(v), v.Name)
		}
	}}
}

func server(name, help string, value func(*status.RealServer) float64) metric {
	return metric{name, gauge, help, ofServer, func(in *Input, emit emitter) {
		eachServer(in, func(v *status.VirtualServer, r *status.RealServer) { emit(value(r), v.Name, r.Address) })
	}}
}

func eachServer(in *Input, f func(*status.VirtualServer, *status.RealServer)) {
	for n := range in.LVS.VirtualServers {
		v := &in.LVS.VirtualServers[n]
		for i := range v.RealServers {
			f(v, &v.RealServers[i])
		}
	}
}

func quorum(name, help string, value func(*status.Quorum) float64) metric {
	return metric{name, gauge, help, nil, func(in *Input, emit emitter) {
		if in.Quorum != nil {
			emit(value(in.Quorum))
		}
	}}
}

func family(i *ipc.InstanceStatus) string { return "ipv" + strconv.Itoa(i.Family) }

// stalled reports whether the vrrp process has stalled for so long that the kernel has silenced the
// instance, so that its last report no longer holds.
func (in *Input) stalled(i *ipc.InstanceStatus) bool {
	// allow for a busy machine
	limit := 2 * max(time.Duration(i.AdvertMS)*time.Millisecond, time.Second)
	return in.Node.VRRPSilent && in.Node.Clock.Sub(in.Node.AsOf) > limit
}

// shown reports whether the cluster's status of an instance satisfies a condition.
func (in *Input) shown(i *ipc.InstanceStatus, as func(*status.Instance) bool) bool {
	for n := range in.Cluster.Instances {
		if x := &in.Cluster.Instances[n]; x.Name == i.Name && x.Family == family(i) {
			return as(x) // this node's instances come first, and others may use the name for another router
		}
	}
	return false
}

func yes(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

func stamp(t time.Time) float64 {
	if t.IsZero() {
		return 0
	}
	return float64(t.UnixMilli()) / 1000
}

// pool defines a gauge with one value for each pool.
func pool(name, help string, value func(*Input, *status.Pool) int) metric {
	return metric{name, gauge, help, []string{"pool"}, func(in *Input, emit emitter) {
		for n := range in.Cluster.Pools {
			emit(float64(value(in, &in.Cluster.Pools[n])), in.Cluster.Pools[n].Name)
		}
	}}
}
