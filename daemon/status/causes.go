package status

// Cause is the code for what has caused an alarm. It stays the same if the text is reworded, and is
// finer than the kind. An alarm whose kind says enough has the kind as its cause.
type Cause string

// The causes that are not kinds.
const (
	CauseAddressInTwoInstances Cause = "address_in_two_instances" // two instances have the same address
	CauseAddressesDiffer       Cause = "addresses_differ"         // the nodes have different addresses for an instance
	CauseAdvertsBlocked        Cause = "adverts_blocked"          // the kernel of a holder refuses its adverts
	CauseAdvertsRejected       Cause = "adverts_rejected"         // a node rejects the adverts of an instance
	CauseAdvertsTranslated     Cause = "adverts_translated"       // NAT changes the source of adverts
	CauseARPFiltered           Cause = "arp_filtered"             // ARP or neighbour discovery is blocked
	CauseBackupWaits           Cause = "backup_waits"             // a backup hears no adverts, and does not take over
	CauseBetterDirector        Cause = "better_director"          // a backup reaches more real servers
	CauseBindLost              Cause = "bind_lost"                // the queried node has lost its cluster address
	CauseCertificateExpiry     Cause = "certificate_expiry"       // a certificate expires soon or has expired
	CauseCheckFails            Cause = "check_fails"              // a check fails on a backup
	CauseCheckFailsOnHolder    Cause = "check_fails_on_holder"    // a check fails on the holder
	CauseCheckInGrace          Cause = "check_in_grace"           // a check fails during its grace
	CauseCloudUnconfirmed      Cause = "cloud_unconfirmed"        // the provider may not send the address to its holder
	CauseClusteringOff         Cause = "clustering_off"           // clustering is off on a node
	CauseConntrackFull         Cause = "conntrack_full"           // a full conntrack table drops the connections to a node
	CauseCutOff                Cause = "cut_off"                  // a holder reaches no other node
	CauseDaemonDown            Cause = "daemon_down"              // a host is up, but its daemon does not run
	CauseDaemonOutside         Cause = "daemon_outside"           // a daemon runs, but has not joined
	CauseDaemonStalled         Cause = "daemon_stalled"           // a control process does not respond
	CauseDaemonStopped         Cause = "daemon_stopped"           // a daemon has announced its stop
	CauseDegraded              Cause = "degraded"                 // an instance is not redundant, for the cause in Alarm.Reason
	CauseDirectorFails         Cause = "director_fails"           // a virtual server fails only on the holder
	CauseDiscovering           Cause = "discovering"              // a node that has just started looks for the others
	CauseDuplicateIP           Cause = "duplicate_ip"             // another machine answers for an address
	CauseDuplicateMAC          Cause = "duplicate_mac"            // two nodes have the same MAC address
	CauseFenceUnsuited         Cause = "fence_unsuited"           // a cluster fences by default despite an obstacle
	CauseFenceHeldBack         Cause = "fence_held_back"          // a cluster with three votes does not fence by default
	CauseFencedPair            Cause = "fenced_pair"              // fencing_policy quorum has only two voters
	CauseGroupsDiffer          Cause = "groups_differ"            // the nodes have different members in a sync group
	CauseHolderUncertain       Cause = "holder_uncertain"         // the holder may be cut off
	CauseHolderUnknown         Cause = "holder_unknown"           // a node that may hold an instance is unreachable
	CauseHolderUnverified      Cause = "holder_unverified"        // the holder does not answer for its address
	CauseHoldsInMaintenance    Cause = "holds_in_maintenance"     // a node in maintenance has no successor
	CauseHostLimit             Cause = "host_limit"               // a limit of the host affects the daemon
	CauseHostSilent            Cause = "host_silent"              // a host does not reply at all
	CauseInstanceFault         Cause = "instance_fault"           // an instance is in FAULT on a node
	CauseIntervalsDiffer       Cause = "intervals_differ"         // the nodes have different advert intervals
	CauseKeyUnusable           Cause = "key_unusable"             // the key file is unusable
	CauseLANSplit              Cause = "lan_split"                // the LAN is split between the nodes
	CauseLargePacketsLost      Cause = "large_packets_lost"       // the MTU exceeds the path MTU
	CauseLastVote              Cause = "last_vote"                // one more failure loses the quorum
	CauseLinesMissing          Cause = "lines_missing"            // a node lacks a setting that all hosts with @id lines have
	CauseLinkLocalSource       Cause = "link_local_source"        // link-local adverts cannot reach another subnet
	CauseMayLoop               Cause = "may_loop"                 // a director is also a real server
	CauseMissingPeer           Cause = "missing_peer"             // unicast_peer lacks a node
	CauseNewerRelease          Cause = "newer_release"            // the cluster runs a newer release
	CauseNoBackup              Cause = "no_backup"                // only one node has an instance
	CauseNoHolder              Cause = "no_holder"                // no node holds an instance
	CauseNoLeader              Cause = "no_leader"                // a majority is up, but the node has no leader
	CauseNoMulticast           Cause = "no_multicast"             // multicast adverts do not arrive
	CauseNoPrimary             Cause = "no_primary"               // a primary_only check passes on no node
	CauseNoQuorum              Cause = "no_quorum"                // the node reaches no majority of the voters
	CauseNoRoute               Cause = "no_route"                 // the queried node has no route to a node
	CauseNodeBusy              Cause = "node_busy"                // a node is late with its report
	CauseOlderRelease          Cause = "older_release"            // a member is older than the previous release
	CauseOversize              Cause = "oversize"                 // the cluster is larger than its bootstrap_expect
	CauseOwnPortBlocked        Cause = "own_port_blocked"         // other nodes cannot connect to the queried node
	CausePacketLoop            Cause = "packet_loop"              // packets loop between directors
	CausePacketLoss            Cause = "packet_loss"              // many packets to a node are lost
	CausePacketsRejected       Cause = "packets_rejected"         // the node has dropped packets that belong to no instance
	CausePathBlocked           Cause = "path_blocked"             // a node is reachable only through another
	CausePeerLinkBlocked       Cause = "peer_link_blocked"        // a firewall blocks the peer link
	CausePeerLinkDown          Cause = "peer_link_down"           // a node cannot open its peer link
	CausePoliciesDiffer        Cause = "policies_differ"          // the nodes have different fencing policies
	CausePortBlocked           Cause = "port_blocked"             // a firewall blocks the cluster's ports
	CausePushRunning           Cause = "push_running"             // a push is in progress
	CauseRealServerDown        Cause = "real_server_down"         // a real server that is not drained fails its checks
	CauseRouterIDTaken         Cause = "router_id_taken"          // another cluster uses the VRID
	CauseRouterIDsDiffer       Cause = "router_ids_differ"        // the nodes have different VRIDs
	CauseSeedMissing           Cause = "seed_missing"             // a seed is no member of the cluster
	CauseSeveralPrimaries      Cause = "several_primaries"        // a primary_only check passes on several nodes
	CauseSlowVoter             Cause = "slow_voter"               // a voter is far away
	CauseSpeedMisfit           Cause = "speed_misfit"             // a failover_speed does not fit the voters
	CauseStandalone            Cause = "standalone"               // a node serves without a majority
	CauseStartupDelay          Cause = "startup_delay"            // a node ignores adverts until its startup delay ends
	CauseTakeoverBlocked       Cause = "takeover_blocked"         // no backup would get a lease
	CauseTransportsDiffer      Cause = "transports_differ"        // only some nodes use unicast
	CauseTwoHolders            Cause = "two_holders"              // several nodes hold an instance
	CauseUDPBlocked            Cause = "udp_blocked"              // a firewall blocks the heartbeats of a node
	CauseUnknownID             Cause = "unknown_id"               // @id lines match no node
	CauseUntrusted             Cause = "untrusted"                // two nodes reject each other's key or certificate
	CauseVirtualServerDead     Cause = "virtual_server_dead"      // a virtual server has no live real server on its holder
	CauseVirtualServersDiffer  Cause = "virtual_servers_differ"   // the nodes have different virtual servers for an instance
	CauseVotersDiffer          Cause = "voters_differ"            // two nodes have different sets of voters
	CauseVRRPStalled           Cause = "vrrp_stalled"             // the vrrp process of a node does not respond
	CauseWeightTooSmall        Cause = "weight_too_small"         // a failed check would not move an instance
)
