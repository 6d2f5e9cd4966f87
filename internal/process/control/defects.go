package control

import (
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/service/alarms"
	"github.com/keepmesh/keepmesh/internal/settings"
	"github.com/keepmesh/keepmesh/internal/util/logalarm"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/netif"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// maxDefects is how many defects of the configuration a node lists in status.
const maxDefects = 10

// reloadAdvice ends the alarm about an error that was found while loading the configuration. Scripts, users
// and keys are looked up only then, so repairing them changes nothing by itself.
const reloadAdvice = ". After the fix, run `keepmesh reload` on each affected node"

// repairAdvice ends the alarm about an error with this origin. A reload does not read a file in place of a
// pushed version.
func repairAdvice(origin settings.Origin) string {
	switch origin {
	case settings.PushedText:
		return ". Fix it with `keepmesh config edit`"
	case settings.PushedOnHost:
		return ". Change the version with `keepmesh config edit`, or repair each affected host and run `keepmesh reload` there"
	}
	return reloadAdvice
}

// lastsUntilReload reports whether a defect outlasts a repair of the host. One about an interface ends by
// itself, and a flaw needs another configuration.
func lastsUntilReload(d *settings.Defect) bool { return d.Interface == "" && d.Flaw == nil }

// defect logs an error that keeps part of the offered configuration from running, and keeps it for
// status.
func (o *offer) defect(message string, args ...any) {
	o.Log.Error(message, append(args, logalarm.Tracked())...)
	r := slog.NewRecord(time.Time{}, slog.LevelError, message, 0)
	r.Add(args...)
	o.Config.Defects = append(o.Config.Defects, settings.Defect{Text: alarms.RecordText(&r)})
}

// defectAlarms returns a warning for each part of the current configuration that does not run, or would
// not run after a restart.
func (p *process) defectAlarms(snap *ipc.Snapshot) (out []status.Alarm) {
	warn := func(text, file string) {
		out = append(out, status.NewAlarm(status.OfReload, text).WithTry(checkCommandFor(file)))
	}
	open := p.openDefects()
	for _, d := range open[:min(len(open), maxDefects)] {
		warn(d.Text+phrase.Either(lastsUntilReload(&d), repairAdvice(d.Origin), ""), d.File)
		if a := &out[len(out)-1]; d.Flaw != nil {
			a.Reason, a.Kind = d.Flaw.Reason, phrase.Either(d.Flaw.Runs, status.OfService, a.Kind)
		}
	}
	if more := len(open) - maxDefects; more > 0 {
		warn(fmt.Sprintf("%d more errors in the configuration; see the log", more), "")
	}
	for _, text := range snap.Defects {
		warn(text, "")
	}
	if subnets := p.subnetWarnings.Load(); subnets != nil {
		for _, text := range subnets.Texts {
			out = append(out, status.NewAlarm(status.OfInterface, text))
		}
	}
	return out
}

// openDefects returns the defects of the current configuration that have an effect now.
func (p *process) openDefects() []settings.Defect {
	list := p.defects.Load()
	if list == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(*list), func(d settings.Defect) bool {
		isGateway := d.Flaw != nil && d.Flaw.MayBeGateway && forwardsPackets()
		return isGateway || netif.Exists(d.Interface) // the snapshot of a large host omits unused interfaces
	})
}

// flaws returns the defects that the verdict counts.
func (p *process) flaws() (out []status.Flaw) {
	for _, d := range p.openDefects() {
		if f := d.Flaw; f != nil {
			out = append(out, status.Flaw{Reason: f.Reason, Instances: f.Instances, Check: f.Check})
		}
	}
	return out
}

// strictGateways returns the value of status.Node.StrictGateways.
func (p *process) strictGateways() (instances []string) {
	list := p.defects.Load()
	if list == nil {
		return nil
	}
	for _, d := range *list {
		if d.Flaw != nil && d.Flaw.Reason == reasoncode.TrafficDropped && forwardsPackets() {
			instances = append(instances, d.Flaw.Instances...)
		}
	}
	return instances
}

// forwardsPackets reports whether this host is a router for either family.
func forwardsPackets() bool {
	return slices.ContainsFunc([]string{"ipv4/ip_forward", "ipv6/conf/all/forwarding"}, func(name string) bool {
		value, err := os.ReadFile("/proc/sys/net/" + name)
		return err == nil && strings.TrimSpace(string(value)) != "0"
	})
}
