package compare

import (
	"fmt"
	"math"
	"slices"
	"time"
)

// Event is something ordinary that happens to a pair. Its name calls the nodes by their roles
// before it.
type Event struct {
	Name string
	run  func(*sample)

	scripts  scripts // what the notify scripts do
	survivor bool    // the backup has died before the event
	wiring   wiring
	racks    bool // the event exists only in the topology Racks

	silent        time.Duration // for how long the backup could replace an unreachable holder
	unhealthy     time.Duration // for how long the holder's service is down
	losesMajority bool          // for a while, no node reaches a second voter
	twoMasters    bool          // both nodes hold the address for filterTime
}

// NeedsVM reports whether the event needs bonds or VLANs, which the machine's kernel may lack.
func (e Event) NeedsVM() bool { return e.wiring != plain }

const (
	ms      = time.Millisecond
	forever = time.Duration(math.MaxInt64)
)

// Events returns the table of events.
func Events() []Event {
	return slices.Concat(
		interruptions("reloads", 100*ms),
		interruptions("restarts", 600*ms),
		serviceEvents(),
		scriptEvents(),
		daemonEvents(),
		hostEvents(),
		onHolder("holder pauses for %g s", (*sample).pause, 100*ms, 300*ms, 1000*ms, 5000*ms, 12000*ms),
		onBackup("backup pauses for %g s", (*sample).pause, 100*ms, 1000*ms, 12000*ms),
		onHolder("holder's port drops frames for %g s", (*sample).blockPort, 100*ms, 300*ms, 1000*ms, 5000*ms, 12000*ms),
		onBackup("backup's port drops frames for %g s", (*sample).blockPort, 100*ms, 1000*ms, 12000*ms),
		onHolder("holder loses its carrier for %g s", (*sample).loseCarrier, 100*ms, 1000*ms, 12000*ms),
		onBackup("backup loses its carrier for %g s", (*sample).loseCarrier, 100*ms, 1000*ms, 12000*ms),
		networkEvents(),
		rackEvents(),
		vmEvents(),
	)
}

// timedFault disturbs a node for a time.
type timedFault func(*sample, *node, time.Duration)

// onHolder returns an event for each duration in which a fault silences the holder.
func onHolder(name string, fault timedFault, durations ...time.Duration) (events []Event) {
	for _, d := range durations {
		events = append(events, Event{Name: fmt.Sprintf(name, d.Seconds()), silent: d, run: func(x *sample) { fault(x, x.holder, d) }})
	}
	return events
}

// onBackup returns an event for each duration of a fault of the backup.
func onBackup(name string, fault timedFault, durations ...time.Duration) (events []Event) {
	for _, d := range durations {
		events = append(events, Event{Name: fmt.Sprintf(name, d.Seconds()), run: func(x *sample) { fault(x, x.backup, d) }})
	}
	return events
}

// interruptions returns the events in which the service's port is closed for a time.
func interruptions(verb string, d time.Duration) []Event {
	name := fmt.Sprintf("service %s in %g s on ", verb, d.Seconds())
	ofHolder := func(x *sample) { x.interruptService(d, x.holder) }
	return []Event{
		{Name: name + "the holder", unhealthy: d, run: ofHolder},
		{Name: name + "the backup", run: func(x *sample) { x.interruptService(d, x.backup) }},
		{Name: name + "both", unhealthy: d, run: func(x *sample) { x.interruptService(d, x.holder, x.backup) }},
		{Name: name + "the survivor", unhealthy: d, survivor: true, run: ofHolder},
	}
}

func serviceEvents() []Event {
	return []Event{
		{Name: "service dies on the holder", unhealthy: forever, run: holderLosesService},
		{Name: "service dies on the backup", run: func(x *sample) { x.killService(x.backup) }},
	}
}

func holderLosesService(x *sample)   { x.killService(x.holder) }
func holderRestartsDaemon(x *sample) { x.restartDaemon(x.holder) }
func holderDies(x *sample)           { x.holder.powerOff() }

func scriptEvents() []Event {
	slow := scripts{sleep: 3 * time.Second}
	return []Event{
		{Name: "notify_master restarts the service in 0.6 s after a daemon restart", scripts: scripts{restart: 600 * ms}, run: holderRestartsDaemon},
		{Name: "notify_master restarts the service in 2 s after a daemon restart", scripts: scripts{restart: 2000 * ms}, run: holderRestartsDaemon},
		{Name: "notify_master restarts the service in 0.6 s after the holder dies", scripts: scripts{restart: 600 * ms}, silent: forever, run: holderDies},
		{Name: "notify scripts take 3 s and the service dies", scripts: slow, unhealthy: forever, run: holderLosesService},
		{Name: "notify scripts take 3 s and the holder pauses for 1 s", scripts: slow, silent: time.Second, run: func(x *sample) { x.pause(x.holder, time.Second) }},
	}
}

func daemonEvents() []Event {
	return []Event{
		{Name: "daemon reloads on the holder", run: func(x *sample) { x.holder.reloadDaemon(x.ctx) }},
		{Name: "daemon reloads on the backup", run: func(x *sample) { x.backup.reloadDaemon(x.ctx) }},
		{Name: "daemon restarts on the holder", run: holderRestartsDaemon},
		{Name: "daemon restarts on the backup", run: func(x *sample) { x.restartDaemon(x.backup) }},
		{Name: "daemon restarts on the survivor", survivor: true, run: holderRestartsDaemon},
	}
}

func hostEvents() []Event {
	return []Event{
		{Name: "holder dies", silent: forever, run: holderDies},
		{Name: "backup dies", run: func(x *sample) { x.backup.powerOff() }},
		{Name: "holder shuts down together with its service", silent: forever, run: func(x *sample) { x.shutDownWithService(x.holder) }},
		{Name: "holder reboots", silent: rebootTime, run: func(x *sample) { x.rebootInTurn(x.holder) }},
		{Name: "backup reboots", run: func(x *sample) { x.rebootInTurn(x.backup) }},
		{Name: "holder reboots, then the backup", silent: rebootTime, run: func(x *sample) { x.rebootInTurn(x.holder, x.backup) }},
		{Name: "backup reboots, then the holder", silent: rebootTime, run: func(x *sample) { x.rebootInTurn(x.backup, x.holder) }},
		{Name: "both reboot, the holder boots first", silent: rebootTime, losesMajority: true, run: func(x *sample) { x.rebootTogether(x.holder, x.backup) }},
		{Name: "both reboot, the backup boots first", silent: rebootTime, losesMajority: true, run: func(x *sample) { x.rebootTogether(x.backup, x.holder) }},
	}
}

func networkEvents() []Event {
	return []Event{
		{Name: "core switch reboots", losesMajority: true, run: func(x *sample) { x.rebootSwitch(coreSwitch) }},
		{Name: "gateway reboots", run: func(x *sample) { x.rebootGateway(func() {}) }},
		{Name: "gateway reboots and the holder dies", silent: forever, run: func(x *sample) { x.rebootGateway(x.holder.powerOff) }},
		{Name: "VRRP is filtered for two minutes", twoMasters: true, run: (*sample).filterVRRP},
	}
}

func rackEvents() []Event {
	events := slices.Concat(
		onHolder("holder's uplink fails for %g s", (*sample).blockUplink, 400*ms, 1000*ms, 6000*ms),
		onBackup("backup's uplink fails for %g s", (*sample).blockUplink, 400*ms, 1000*ms, 6000*ms),
		[]Event{
			{Name: "holder's switch reboots", silent: rebootTime, run: func(x *sample) { x.rebootSwitch(x.holder.machine.rack) }},
			{Name: "sites split for 10 s, and each has a gateway", run: func(x *sample) { x.splitSites(10 * time.Second) }},
			{Name: "backup's switch reboots", run: func(x *sample) { x.rebootSwitch(x.backup.machine.rack) }},
		},
	)
	for i := range events {
		events[i].racks = true
	}
	return events
}

func vmEvents() []Event {
	const vlanOutage = 6 * time.Second
	return []Event{
		{Name: "holder's bond fails over", wiring: bonded, run: func(x *sample) { x.failBond(x.holder, 0) }},
		{Name: "holder's bond fails over after 0.5 s", wiring: bonded, silent: 500 * ms, run: func(x *sample) { x.failBond(x.holder, 500*ms) }},
		{Name: "backup's bond fails over after 0.5 s", wiring: bonded, run: func(x *sample) { x.failBond(x.backup, 500*ms) }},
		{Name: "holder's VLAN is dead for 6 s", wiring: tagged, silent: vlanOutage, run: func(x *sample) { x.blockVLAN(x.holder, vlanOutage) }},
		{Name: "backup's VLAN is dead for 6 s", wiring: tagged, run: func(x *sample) { x.blockVLAN(x.backup, vlanOutage) }},
	}
}
