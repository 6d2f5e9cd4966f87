package e2e

// roles says which node gets a fault, and sides which nodes report.
type (
	roles uint8
	sides uint8
)

const (
	onHolder roles = 1 << iota
	onBackup
	onAny = onHolder | onBackup
)

const (
	byVictim sides = 1 << iota
	byOthers
	byReporter // whichever node sends the messages of an undivided cluster
	byAll      = byVictim | byOthers
)

// acceptanceTable lists what each side must and may report. All rows that match a trial apply to it.
//
//	CAUSE              an alarm in status that is worse than a note
//	event:CODE         a warning event; see isWarning
//	SEVERITY:REASON    a firing message that reached the webhook
//	repair:...         any of these that is new after the repair, or an alarm that outlasts lingerTime
//	names_holder       a node in a minority names the node that serves
var acceptanceTable = []struct {
	faults    string
	on        roles
	in        setups
	by        sides
	must, may string
}{
	// The nodes that stay name the cause, and tell a person.
	{"stop", onAny, allSetups, byOthers, "daemon_stopped warning:node_down", ""},
	{"kill power freeze link port firewall", onAny, allSetups, byOthers, "event:member_dead warning:node_down", ""},
	{"kill", onAny, allSetups, byOthers, "daemon_down", ""},
	{"freeze", onAny, allSetups, byOthers, "daemon_stalled", ""},
	{"power link port", onAny, allSetups, byOthers, "host_silent", ""},
	{"firewall", onAny, allSetups &^ threeRouted, byAll, "port_blocked", "host_silent"},
	{"firewall", onAny, threeRouted, byAll, "host_silent", ""},

	// The failover takes a moment, as do gossip and the election of a leader after the fault and the repair.
	{"kill power freeze link port firewall", onHolder, allSetups, byOthers, "", "holder_unknown"},
	{"stop kill power freeze link port firewall", onAny, allSetups, byAll, "", "no_leader repair:no_leader repair:no_quorum"},
	{"stop kill power freeze link port firewall", onAny, fencedSetups, byAll, "", "takeover_blocked repair:takeover_blocked repair:last_vote"},
	{"stop kill power freeze link port firewall vrrp service", onHolder, threeRouted, byAll, "", "cloud_unconfirmed"},
	{"stop kill power", onAny, allSetups, byAll, "", "repair:mesh"}, // a voter has yet to catch up
	{"stop kill power", onAny, allSetups, byVictim, "", "repair:discovering"},

	// A node that is cut off says so. Without a network, none of its messages arrives.
	{"link port firewall", onAny, allSetups, byVictim, "event:member_dead", "holder_unknown"},
	{"link port firewall", onAny, fencedSetups, byVictim, "no_quorum", "backup_waits"},
	{"link port", onAny, allSetups, byVictim, "notify_alarm", "event:node_isolated"},
	{"link port", onAny, threeRouted, byAll, "", "cloud repair:cloud repair:degraded"}, // until its next request
	{"link", onAny, allSetups, byVictim, "no_route holder_unknown", "instance_fault"},
	{"port", onAny, allSetups, byVictim, "host_silent", ""},
	{"firewall", onAny, allSetups, byVictim, "warning:node_down", "event:advert_send_failed"},
	{"firewall", onAny, threeFenced, byVictim, "names_holder", "warning:too_few_votes"},
	{"firewall", onAny, threeRouted, byVictim, "critical:no_holder", ""}, // it cannot probe another subnet

	// The kernel silences a holder.
	{"freeze", onHolder, allSetups, byVictim, "event:addresses_silenced", ""},
	{"port firewall", onHolder, fencedSetups, byVictim, "event:addresses_silenced", ""},
	{"port", onHolder, fencedSetups, byVictim, "", "holder_uncertain"}, // in the last moments of its lease

	// A pair is not fenced. The firewall lets multicast out, so a quick pair's holder is still heard.
	{"port", onAny, pairSetups, byVictim, "holder_uncertain event:holder_cut_off", ""},
	{"port firewall", onAny, pairSetups, byAll, "", "repair:two_holders repair:event:two_holders"},
	{"firewall", onAny, classicPair, byAll, "two_holders critical:two_holders event:two_holders", ""},
	{"firewall", onBackup, quickPair, byAll, "", "two_holders critical:two_holders event:two_holders"}, // if it loses the tie

	// Adverts are filtered.
	{"vrrp", onHolder, allSetups, byVictim, "event:advert_send_failed", ""},
	{"vrrp", onAny, allSetups &^ threeRouted, byReporter, "warning:verdict", ""},
	{"vrrp", onHolder, threeFenced | classicPair, byAll, "adverts_blocked", ""},
	{"vrrp", onHolder, pairSetups, byAll, "backup_waits", "event:one_way_loss"},
	{"vrrp", onHolder, quickPair, byVictim, "", "event:released_unable_to_send event:two_holders"}, // if it would win the tie
	{"vrrp", onHolder, quickPair, byAll, "", "instance_fault"},
	{"vrrp", onBackup, allSetups, byAll, "backup_waits", ""},
	{"vrrp", onBackup, allSetups &^ threeRouted, byVictim, "event:one_way_loss", ""},
	// Between subnets, that port also carries the leases.
	{"vrrp", onAny, threeRouted, byAll, "takeover_blocked", "backup_waits"},
	{"vrrp", onAny, threeRouted, byReporter, "warning:too_few_votes", "warning:waiting"},
	{"vrrp", onHolder, threeRouted, byVictim, "event:addresses_silenced", ""},

	// The service fails. Maintenance has no row, because it causes no warning at all.
	{"service", onAny, allSetups, byReporter, "warning:check_failed", ""},
	{"service", onAny, allSetups &^ classicPair, byAll, "instance_fault", ""},
	{"service", onAny, classicPair, byAll, "check_fails", ""},
	{"service", onHolder, classicPair, byAll, "", "check_fails_on_holder"},
}
