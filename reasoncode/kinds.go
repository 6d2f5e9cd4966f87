package reasoncode

// The kinds group events coarsely. They are the values of the JSON key "kind".
const (
	KindState       = "state"       // an instance changed its state
	KindGroup       = "group"       // a sync group changed its state
	KindPriority    = "priority"    // an effective priority changed
	KindVRRP        = "VRRP"        // adverts
	KindVeto        = "veto"        // the veto's verdicts
	KindVerified    = "verified"    // a takeover was verified
	KindBFD         = "bfd"         // BFD sessions
	KindAlarm       = "ALARM"       // anything that needs an operator
	KindKernel      = "kernel"      // addresses, routes, filters and the IPVS table
	KindMesh        = "mesh"        // membership
	KindProcess     = "process"     // reloads and the daemon's processes
	KindConfig      = "config"      // the cluster's configuration
	KindOperator    = "operator"    // commands of operators
	KindCloud       = "cloud"       // cloud providers
	KindCheck       = "check"       // scripts and health checks
	KindLVS         = "lvs"         // real and virtual servers
	KindConnections = "connections" // end_connections
)

// codesByKind lists every code under the kind of its events. Sync groups share the codes of
// KindState.
var codesByKind = map[string][]Code{
	KindState: {
		Startup, AddressOwner, AdvertTimeout, MasterResigned, Preempted, ReplacedOnReload, HolderStalled,
		HolderUnfit, HolderReleased, HolderLacksInstance, HolderYielded, HolderSilentOnLAN,
		HolderUnreachable, HolderLeaseExpired, HolderAcrossSplit, LANRestored, HigherPriority, Replaced,
		GroupMemberOutranked, Stalled, LeaseExpired, LeaseLost, ConfigOutdated, Handover, AddressDeleted,
		TrackerFailed, NoSourceAddress, AddressRejected, Barred, FaultCleared, AwaitingTracker,
		Reconfigured, Removed, Shutdown, NoticedLate,
	},
	KindPriority: {
		PriorityChanged,
	},
	KindVRRP: {
		AdvertRejected, AdvertSendFailed, AdvertAddressMismatch, AdvertClockSkew, OtherVRID,
	},
	KindVeto: {
		VerdictLANSilent, VerdictAuthMismatch, VerdictAdvertsRejected, VerdictPreemptBlocked,
		VerdictTwoHolders, VerdictUnheard, VerdictNoLease, VerdictOutdated, VerdictLifted, RivalReleased,
	},
	KindVerified: {
		TakeoverVerified,
	},
	KindBFD: {
		BFDChanged,
	},
	KindAlarm: {
		UnknownVRID, VRIDConflict, DuplicateRouter, KeyFileExposed, OneWayLoss, IsolatedFromLAN,
		UnicastPeerMissing, UnicastSourceLinkLocal,
		ReleaseDeclined, TwoHolders, InstanceMismatch, PeerLinkOneWay, ForeignAdvert, ReleasedUnheard,
		ReleasedUnableToSend, LANSplit, HolderCutOff, PolicyMismatch, AddressesPending, TakeoverUnverified,
		AddressKeepsVanishing, AddressAddedElsewhere, RepairsThrottled, DuplicateIP, OnlyAddress,
		MulticastOff, InterfaceFailed, ProbePortFailed, GateFailed, FirewallFailed, MeshOff,
		ClusterRecovered, PeerLinkDown, PathDown, KeyUnusable, CertificateUnusable, CertificateExpiring,
		DiskUnwritable, PushConfirmationDue, PushRolledBack, VersionUnusable, VersionUnconfirmed, Detached,
		ChecksSkipped, IPVSUnavailable, DampingStarted,
		NodeDown, NodeStarting, InMaintenance, InstanceFault, NoHolder, NoBackup, NoAddress, TooFewVotes,
		TakeoverBlocked, CloudTrouble, BalancerTrouble, TrafficDropped, DeadPort, WeightTooSmall, CheckIneffective,
	},
	KindKernel: {
		KernelRejected, MonitoringUnavailable, AddressRestored, AddressYielded, Reannounced,
		AddressesSilenced, AddressesResumed, FirewallRestored, IPVSAvailable, IPVSRestored,
	},
	KindMesh: {
		MeshStarted, MemberAlive, MemberSuspect, MemberDead, MemberLeft, MemberInvited, MemberRemoved,
		NodeReset, NodeIsolated, NodeReconnected, StandaloneAllowed, StandaloneEnded, PathRestored, PortRestored, ProbesUnusable,
		KeyRotated, DiskWritable,
	},
	KindProcess: {
		Reloaded, Restarting, ReloadRefused, ReloadPartlyRefused, ProcessExited, ScriptsDemoted,
		DemotionTimedOut,
	},
	KindConfig: {
		PushStarted, PushOnTrial, PushUnconfirmed, PushCompleted, VersionAdopted, PolicyAdopted,
		PrioritySetBySNMP,
	},
	KindOperator: {
		MaintenanceStarted, MaintenanceEnded, MaintenanceExpired, HoldChanged, Drill, APIChange,
	},
	KindCloud: {
		CloudMoved, CloudMoveFailed, CloudHandoverFailed,
	},
	KindConnections: {
		ConnectionsClosed, ClientsNotified,
	},
	KindCheck: {
		CheckPassed, CheckFailed, CheckShared, ChecksFailLocally, CheckCannotRun, CheckRunsAgain,
		CheckDeferred, GraceEnded, GraceExpired, DampingEnded,
	},
	KindLVS: {
		ChecksResumed, ChecksSuspended, RealServerUp, RealServerDown, VirtualServerUp, VirtualServerDown,
		WeightChanged, DrainChanged,
	},
}

var kindByCode = func() map[Code]string {
	kinds := map[Code]string{}
	for kind, codes := range codesByKind {
		for _, code := range codes {
			kinds[code] = kind
		}
	}
	return kinds
}()

// Kind returns the kind of the events that have this code. It is empty for Unspecified and for
// the codes of later releases.
func (c Code) Kind() string { return kindByCode[c] }
