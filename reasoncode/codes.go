package reasoncode

// The value of a code is part of the API and never changes. The comments have the form
// "Name: meaning.", from which a test generates docs/reference/events.md.

// Reasons for a state change of an instance or a sync group.
const (
	// Startup: the instance has started.
	Startup Code = "startup"
	// AddressOwner: the instance has priority 255 and becomes MASTER at once.
	AddressOwner Code = "address_owner"
	// AdvertTimeout: no advert arrived before the down timer expired.
	AdvertTimeout Code = "advert_timeout"
	// MasterResigned: the master sent an advert with priority 0.
	MasterResigned Code = "master_resigned"
	// Preempted: this node took over from a master with a lower priority.
	Preempted Code = "preempted"
	// ReplacedOnReload: the instance replaces one that was MASTER on this node before a reload.
	ReplacedOnReload Code = "replaced_on_reload"
	// HolderStalled: the holder replies, but its adverts are older than two intervals.
	HolderStalled Code = "holder_stalled"
	// HolderUnfit: the holder reported that it is in FAULT, INIT or STOP.
	HolderUnfit Code = "holder_unfit"
	// HolderReleased: the holder reported that it no longer holds the addresses.
	HolderReleased Code = "holder_released"
	// HolderLacksInstance: the holder reported that it does not have the instance.
	HolderLacksInstance Code = "holder_lacks_instance"
	// HolderYielded: the holder released the addresses because no node hears it on the LAN.
	HolderYielded Code = "holder_yielded"
	// HolderSilentOnLAN: the holder's address is silent on the LAN, and it did not reply when told so.
	HolderSilentOnLAN Code = "holder_silent_on_lan"
	// HolderUnreachable: the holder did not reply on the peer link.
	HolderUnreachable Code = "holder_unreachable"
	// HolderLeaseExpired: the holder fell silent and its lease expired.
	HolderLeaseExpired Code = "holder_lease_expired"
	// HolderAcrossSplit: the LAN is split, and the holder is on the other side.
	HolderAcrossSplit Code = "holder_across_split"
	// LANRestored: this node's LAN works again, so it preempts.
	LANRestored Code = "lan_restored"
	// HigherPriority: another router advertises a higher priority, or the same from a higher address.
	HigherPriority Code = "higher_priority"
	// Replaced: another node took over while this one was silent, and keeps serving the clients.
	Replaced Code = "replaced"
	// GroupMemberOutranked: another instance of the sync group heard a master.
	GroupMemberOutranked Code = "group_member_outranked"
	// Stalled: this node sent no advert for so long that another must have taken over.
	Stalled Code = "stalled"
	// LeaseExpired: this node's lease expired.
	LeaseExpired Code = "lease_expired"
	// LeaseLost: another node took this node's lease.
	LeaseLost Code = "lease_lost"
	// ConfigOutdated: the cluster may have replaced the configuration that this node runs.
	ConfigOutdated Code = "config_outdated"
	// Handover: this node was asked to hand the addresses over.
	Handover Code = "handover"
	// AddressDeleted: another program deleted an address, route or rule of the instance.
	AddressDeleted Code = "address_deleted"
	// TrackerFailed: a tracked script, interface, file, process or BFD session failed.
	TrackerFailed Code = "tracker_failed"
	// NoSourceAddress: the instance has no source address for its adverts.
	NoSourceAddress Code = "no_source_address"
	// AddressRejected: the kernel rejected the addresses of the instance.
	AddressRejected Code = "address_rejected"
	// Barred: maintenance or another override forbids this node to hold the addresses.
	Barred Code = "barred"
	// FaultCleared: the cause of FAULT has gone.
	FaultCleared Code = "fault_cleared"
	// AwaitingTracker: the instance is waiting for the first result of a tracker.
	AwaitingTracker Code = "awaiting_tracker"
	// Reconfigured: a reload changed the sync group.
	Reconfigured Code = "reconfigured"
	// Removed: a reload removed the instance.
	Removed Code = "removed"
	// Shutdown: the daemon is stopping.
	Shutdown Code = "shutdown"
	// NoticedLate: the control process missed the change and found it in a later snapshot.
	NoticedLate Code = "noticed_late"
)

// Events of the VRRP protocol and of fencing.
const (
	// PriorityChanged: the effective priority of an instance changed.
	PriorityChanged Code = "priority_changed"
	// AdvertRejected: an advert was rejected.
	AdvertRejected Code = "advert_rejected"
	// AdvertSendFailed: adverts cannot be sent.
	AdvertSendFailed Code = "advert_send_failed"
	// AdvertAddressMismatch: an advert lists other addresses than this node's configuration.
	AdvertAddressMismatch Code = "advert_address_mismatch"
	// AdvertClockSkew: a peer's clock is off by more than half of the auth_hmac time window.
	AdvertClockSkew Code = "advert_clock_skew"
	// OtherVRID: a node without a cluster heard a virtual router ID that it does not use.
	OtherVRID Code = "other_vrid"
	// UnknownVRID: a router uses a virtual router ID that no member and no configuration knows.
	UnknownVRID Code = "unknown_vrid"
	// VRIDConflict: a foreign router uses the instance's virtual router ID for other addresses.
	VRIDConflict Code = "vrid_conflict"
	// DuplicateRouter: another router has this node's source address, or also claims priority 255.
	DuplicateRouter Code = "duplicate_router"
	// KeyFileExposed: the auth_hmac key file has unsafe permissions.
	KeyFileExposed Code = "key_file_exposed"
	// BFDChanged: a BFD session changed its state.
	BFDChanged Code = "bfd_changed"
	// VerdictLANSilent: a backup hears no advert on the LAN, and the veto decided what it does.
	VerdictLANSilent Code = "verdict_lan_silent"
	// VerdictAuthMismatch: a backup cannot read the holder's adverts because only one of them uses
	// auth_type AH.
	VerdictAuthMismatch Code = "verdict_auth_mismatch"
	// VerdictAdvertsRejected: a backup rejects the holder's adverts.
	VerdictAdvertsRejected Code = "verdict_adverts_rejected"
	// VerdictPreemptBlocked: a backup does not preempt because it could not serve the addresses.
	VerdictPreemptBlocked Code = "verdict_preempt_blocked"
	// VerdictTwoHolders: a backup sees two holders.
	VerdictTwoHolders Code = "verdict_two_holders"
	// VerdictUnheard: this node withdrew because no node hears its address on the LAN.
	VerdictUnheard Code = "verdict_unheard"
	// VerdictNoLease: a backup did not get the lease.
	VerdictNoLease Code = "verdict_no_lease"
	// VerdictOutdated: a backup does not take over because its configuration may be outdated.
	VerdictOutdated Code = "verdict_outdated"
	// VerdictLifted: adverts arrive on the LAN again.
	VerdictLifted Code = "verdict_lifted"
	// OneWayLoss: adverts are lost in one direction.
	OneWayLoss Code = "one_way_loss"
	// IsolatedFromLAN: nothing on the LAN replies to this node while another node is MASTER.
	IsolatedFromLAN Code = "isolated_from_lan"
	// ReleaseDeclined: a holder that is not heard on the LAN declined to release the addresses.
	ReleaseDeclined Code = "release_declined"
	// TwoHolders: two nodes hold the same instance.
	TwoHolders Code = "two_holders"
	// RivalReleased: a second holder has released the addresses, so the MASTER scripts run again here.
	RivalReleased Code = "rival_released"
	// InstanceMismatch: another node lacks the instance or has other addresses for it.
	InstanceMismatch Code = "instance_mismatch"
	// UnicastPeerMissing: a member has the instance, but another member's unicast_peer does not list it.
	UnicastPeerMissing Code = "unicast_peer_missing"
	// UnicastSourceLinkLocal: adverts have a link-local source, so they do not reach a peer in another subnet.
	UnicastSourceLinkLocal Code = "unicast_source_link_local"
	// PeerLinkOneWay: the holder's adverts arrive on the peer link, but its replies do not.
	PeerLinkOneWay Code = "peer_link_one_way"
	// ForeignAdvert: an advert came from a router that is not a member.
	ForeignAdvert Code = "foreign_advert"
	// ReleasedUnheard: this node released the addresses because they are silent on the LAN.
	ReleasedUnheard Code = "released_unheard"
	// ReleasedUnableToSend: this node released the addresses because its kernel rejects its adverts.
	ReleasedUnableToSend Code = "released_unable_to_send"
	// LANSplit: the LAN is split, and the nodes are on different sides.
	LANSplit Code = "lan_split"
	// HolderCutOff: this node is MASTER and hears no other node on any path.
	HolderCutOff Code = "holder_cut_off"
	// PolicyMismatch: another node has a lease for an address that this node would take without one.
	PolicyMismatch Code = "policy_mismatch"
	// AddressesPending: addresses that a reload added are waiting for a lease.
	AddressesPending Code = "addresses_pending"
	// AddressesSilenced: the kernel silenced a holder's addresses, because its lease expired or its daemon
	// stalled. The event has the time at which they went silent.
	AddressesSilenced Code = "addresses_silenced"
	// AddressesResumed: silenced addresses answer again on the same holder.
	AddressesResumed Code = "addresses_resumed"
	// TakeoverVerified: another node reached the addresses at their new holder.
	TakeoverVerified Code = "takeover_verified"
	// TakeoverUnverified: other nodes cannot reach the addresses at their new holder.
	TakeoverUnverified Code = "takeover_unverified"
)

// Events that concern the kernel's addresses, routes, interfaces and filters.
const (
	// KernelRejected: the kernel rejected a change.
	KernelRejected Code = "kernel_rejected"
	// MonitoringUnavailable: routes or address conflicts cannot be monitored.
	MonitoringUnavailable Code = "monitoring_unavailable"
	// AddressRestored: an address, route or rule that another program deleted was added again.
	AddressRestored Code = "address_restored"
	// AddressYielded: another program deleted an address, and this node hands over because of
	// lost_address yield, or an order of its addresses that it cannot restore.
	AddressYielded Code = "address_yielded"
	// AddressKeepsVanishing: another program keeps deleting an address, so this node hands over.
	AddressKeepsVanishing Code = "address_keeps_vanishing"
	// AddressAddedElsewhere: another program added a virtual address that this node does not hold.
	AddressAddedElsewhere Code = "address_added_elsewhere"
	// RepairsThrottled: another program keeps undoing a change, so repairs are slowed down.
	RepairsThrottled Code = "repairs_throttled"
	// Reannounced: gratuitous ARP was sent again after a stall.
	Reannounced Code = "reannounced"
	// DuplicateIP: another machine answers for a virtual address.
	DuplicateIP Code = "duplicate_ip"
	// OnlyAddress: a virtual address is the only address of its interface.
	OnlyAddress Code = "only_address"
	// MulticastOff: multicast is disabled on the interface.
	MulticastOff Code = "multicast_off"
	// InterfaceFailed: a virtual interface cannot be created.
	InterfaceFailed Code = "interface_failed"
	// ProbePortFailed: a probe_listen port does not work.
	ProbePortFailed Code = "probe_port_failed"
	// GateFailed: the gate is missing or was changed by another program.
	GateFailed Code = "gate_failed"
	// FirewallRestored: nftables rules that another program changed were restored.
	FirewallRestored Code = "firewall_restored"
	// FirewallFailed: nftables rules cannot be installed.
	FirewallFailed Code = "firewall_failed"
)

// Events of the cluster and its members.
const (
	// MeshStarted: this node started or restarted its cluster connections.
	MeshStarted Code = "mesh_started"
	// MeshOff: this node cannot take part in the cluster.
	MeshOff Code = "mesh_off"
	// MemberAlive: a member is reachable.
	MemberAlive Code = "member_alive"
	// MemberSuspect: a member has stopped replying. This release does not record it.
	MemberSuspect Code = "member_suspect"
	// MemberDead: a member was declared dead.
	MemberDead Code = "member_dead"
	// MemberLeft: a member left in an orderly way.
	MemberLeft Code = "member_left"
	// MemberInvited: a node joined with an invitation.
	MemberInvited Code = "member_invited"
	// MemberRemoved: a member was removed from the cluster.
	MemberRemoved Code = "member_removed"
	// NodeReset: this node was reset and joins as a new member.
	NodeReset Code = "node_reset"
	// NodeIsolated: this node hears no other host, neither on its LANs nor in the cluster.
	NodeIsolated Code = "node_isolated"
	// NodeReconnected: this node hears other hosts again.
	NodeReconnected Code = "node_reconnected"
	// StandaloneAllowed: an operator allowed this node to hold addresses without a majority.
	StandaloneAllowed Code = "standalone_allowed"
	// StandaloneEnded: this node needs a majority again to hold addresses.
	StandaloneEnded Code = "standalone_ended"
	// ClusterRecovered: the cluster was recovered after it lost its majority.
	ClusterRecovered Code = "cluster_recovered"
	// PeerLinkDown: the peer link cannot be opened.
	PeerLinkDown Code = "peer_link_down"
	// PathDown: one of two paths to a member is down.
	PathDown Code = "path_down"
	// PathRestored: a path to a member works again.
	PathRestored Code = "path_restored"
	// ProbesUnusable: a LAN drops the probes that verify a holder.
	ProbesUnusable Code = "probes_unusable"
	// KeyRotated: the cluster key was changed.
	KeyRotated Code = "key_rotated"
	// KeyUnusable: the cluster's key file cannot be used.
	KeyUnusable Code = "key_unusable"
	// CertificateUnusable: the certificates of the tls block cannot be reloaded.
	CertificateUnusable Code = "certificate_unusable"
	// CertificateExpiring: this node's certificate or its CA expires soon.
	CertificateExpiring Code = "certificate_expiring"
	// DiskUnwritable: data_dir is not writable.
	DiskUnwritable Code = "disk_unwritable"
	// DiskWritable: data_dir is writable again.
	DiskWritable Code = "disk_writable"
)

// Events that concern the configuration and the daemon's processes.
const (
	// Reloaded: the configuration was reloaded.
	Reloaded Code = "reloaded"
	// Restarting: the daemon replaces its processes with the installed binary.
	Restarting Code = "restarting"
	// ReloadRefused: a reload was refused, and the previous configuration stays active.
	ReloadRefused Code = "reload_refused"
	// ReloadPartlyRefused: a reload left out a part of the configuration.
	ReloadPartlyRefused Code = "reload_partly_refused"
	// ProcessExited: the vrrp process exited unexpectedly.
	ProcessExited Code = "process_exited"
	// ScriptsDemoted: notify scripts ran as a precaution because a lease may have expired.
	ScriptsDemoted Code = "scripts_demoted"
	// DemotionTimedOut: a holder returned its lease although its demotion scripts had not started.
	DemotionTimedOut Code = "demotion_timed_out"
	// PushStarted: a configuration push started.
	PushStarted Code = "push_started"
	// PushOnTrial: this node runs a pushed version on trial.
	PushOnTrial Code = "push_on_trial"
	// PushUnconfirmed: a pushed version runs on all nodes and awaits confirmation.
	PushUnconfirmed Code = "push_unconfirmed"
	// PushConfirmationDue: a pushed version is about to be rolled back unless it is confirmed.
	PushConfirmationDue Code = "push_confirmation_due"
	// PushCompleted: a pushed version is final.
	PushCompleted Code = "push_completed"
	// PushRolledBack: a pushed version was rolled back.
	PushRolledBack Code = "push_rolled_back"
	// VersionAdopted: this node switched to the cluster's version of the configuration.
	VersionAdopted Code = "version_adopted"
	// VersionUnusable: this node cannot run the cluster's version of the configuration.
	VersionUnusable Code = "version_unusable"
	// VersionUnconfirmed: this node runs a version that the cluster may have replaced.
	VersionUnconfirmed Code = "version_unconfirmed"
	// PolicyAdopted: this node switched to the cluster's fencing policy.
	PolicyAdopted Code = "policy_adopted"
	// Detached: this node runs its own file instead of the cluster's configuration.
	Detached Code = "detached"
	// PrioritySetBySNMP: SNMP changed an instance's priority or preemption until the next reload.
	PrioritySetBySNMP Code = "priority_set_by_snmp"
)

// Events that an operator or a cloud provider caused.
const (
	// MaintenanceStarted: this node entered maintenance.
	MaintenanceStarted Code = "maintenance_started"
	// MaintenanceEnded: an operator ended this node's maintenance.
	MaintenanceEnded Code = "maintenance_ended"
	// MaintenanceExpired: this node's maintenance reached its time limit.
	MaintenanceExpired Code = "maintenance_expired"
	// HoldChanged: a manual failover set or cleared a hold on this node.
	HoldChanged Code = "hold_changed"
	// Drill: a drill made the vrrp process fail.
	Drill Code = "drill"
	// APIChange: a client changed something through the API.
	APIChange Code = "api_change"
	// CloudMoved: the cloud provider accepted a request to move addresses.
	CloudMoved Code = "cloud_moved"
	// CloudMoveFailed: the cloud provider did not move addresses.
	CloudMoveFailed Code = "cloud_move_failed"
	// CloudHandoverFailed: addresses stay on this node because a handover failed.
	CloudHandoverFailed Code = "cloud_handover_failed"
)

// Events of health checks and load balancing.
const (
	// CheckPassed: a script or health check started to succeed.
	CheckPassed Code = "check_passed"
	// CheckFailed: a script or health check started to fail.
	CheckFailed Code = "check_failed"
	// CheckDeferred: a check fails right after a takeover or a notify script, and gets a grace.
	CheckDeferred Code = "check_deferred"
	// GraceEnded: a check passes again within its grace.
	GraceEnded Code = "grace_ended"
	// GraceExpired: a check still fails at the end of its grace, and the failure counts.
	GraceExpired Code = "grace_expired"
	// DampingStarted: a check keeps failing right after takeovers, so failovers are damped.
	DampingStarted Code = "damping_started"
	// DampingEnded: failovers are no longer damped.
	DampingEnded Code = "damping_ended"
	// CheckShared: the result of a health check was compared with that of other nodes.
	CheckShared Code = "check_shared"
	// ChecksFailLocally: health checks fail on this node only.
	ChecksFailLocally Code = "checks_fail_locally"
	// CheckCannotRun: a health check cannot run and keeps its last result.
	CheckCannotRun Code = "check_cannot_run"
	// CheckRunsAgain: a health check can run again.
	CheckRunsAgain Code = "check_runs_again"
	// ChecksSkipped: health checks are skipped because the host is out of resources.
	ChecksSkipped Code = "checks_skipped"
	// ChecksResumed: health checks run again.
	ChecksResumed Code = "checks_resumed"
	// ChecksSuspended: ha_suspend stopped the checks of a virtual server whose address is elsewhere.
	ChecksSuspended Code = "checks_suspended"
	// RealServerUp: a real server is up.
	RealServerUp Code = "real_server_up"
	// RealServerDown: a real server is down.
	RealServerDown Code = "real_server_down"
	// VirtualServerUp: a virtual server has its quorum of real servers.
	VirtualServerUp Code = "virtual_server_up"
	// VirtualServerDown: a virtual server lost its quorum of real servers.
	VirtualServerDown Code = "virtual_server_down"
	// WeightChanged: the weight of a real server changed.
	WeightChanged Code = "weight_changed"
	// DrainChanged: the drain of a real server started or ended.
	DrainChanged Code = "drain_changed"
	// IPVSUnavailable: IPVS is not available.
	IPVSUnavailable Code = "ipvs_unavailable"
	// IPVSAvailable: IPVS is available again.
	IPVSAvailable Code = "ipvs_available"
	// IPVSRestored: IPVS entries or a sync daemon that another program changed were restored.
	IPVSRestored Code = "ipvs_restored"
)

// Reasons of alarms and of the verdict in status. No event has them.
const (
	// NodeDown: a member is down, stopped or unreachable.
	NodeDown Code = "node_down"
	// NodeStarting: a node has just started and cannot take over yet.
	NodeStarting Code = "node_starting"
	// InMaintenance: a node is in maintenance.
	InMaintenance Code = "in_maintenance"
	// InstanceFault: an instance is in FAULT, and no failed check is the cause.
	InstanceFault Code = "instance_fault"
	// NoHolder: no node is known to hold an address.
	NoHolder Code = "no_holder"
	// NoBackup: no other node is known to have the instance.
	NoBackup Code = "no_backup"
	// NoAddress: no address is configured.
	NoAddress Code = "no_address"
	// TooFewVotes: the voters have no majority, or would lose it with one more failure.
	TooFewVotes Code = "too_few_votes"
	// TakeoverBlocked: a backup would not take over, because it is cut off from the LAN or its
	// configuration may be outdated.
	TakeoverBlocked Code = "takeover_blocked"
	// CloudTrouble: the cloud provider does not route an address to its holder, or could not move it.
	CloudTrouble Code = "cloud_trouble"
	// BalancerTrouble: a virtual server does not work on a node, in whole or in part.
	BalancerTrouble Code = "balancer_trouble"
	// TrafficDropped: vrrp_strict drops all traffic to an address.
	TrafficDropped Code = "traffic_dropped"
	// DeadPort: no host replies on the interface of an address whose adverts use another one.
	DeadPort Code = "dead_port"
	// PortRestored: hosts reply on such an interface again.
	PortRestored Code = "port_restored"
	// WeightTooSmall: a failing check would lower the priority, but move no address.
	WeightTooSmall Code = "weight_too_small"
	// CheckIneffective: a tracked check is disabled or ignored, tries to stop keepalived, or tests the virtual address.
	CheckIneffective Code = "check_ineffective"
)

// Events of end_connections.
const (
	// ConnectionsClosed: this node closed the TCP sockets of addresses that it has lost.
	ConnectionsClosed Code = "connections_closed"
	// ClientsNotified: this node sent ACK segments to the previous holder's clients, so that they reconnect.
	ClientsNotified Code = "clients_notified"
)
