package inspection

import (
	"slices"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// snmpWriter implements snmp.Writer. It also changes the parsed model, so that dumps and SNMP show
// the effective values. The next reload restores those of the file.
type snmpWriter struct{ *sources }

func (w snmpWriter) instance(name string, change func(i *config.Instance)) {
	w.proc.OnLoop(func() {
		model := w.proc.Model()
		if model == nil {
			return
		}
		for n, i := range model.Instances {
			if i.Name != name {
				continue
			}
			next, now := *model, *i
			change(&now)
			next.Instances = slices.Clone(model.Instances)
			next.Instances[n] = &now
			w.proc.ReplaceModel(&next)
			w.proc.SendVRRP(&ipc.Message{Override: &ipc.Override{Instance: name, Priority: now.Priority, NoPreempt: now.NoPreempt}})
		}
	})
}

// Priority changes the priority of an instance.
func (w snmpWriter) Priority(instance string, priority int) {
	w.instance(instance, func(i *config.Instance) { i.Priority = priority })
}

// Preempt switches preemption.
func (w snmpWriter) Preempt(instance string, on bool) {
	w.instance(instance, func(i *config.Instance) { i.NoPreempt = !on })
}

// Weight changes the weight of a real server.
func (w snmpWriter) Weight(virtual *config.VirtualServer, real *config.RealServer, weight int) {
	w.proc.OnLoop(func() {
		model := w.proc.Model()
		if model == nil || w.lvs.Balancer() == nil {
			return
		}
		v := slices.Index(model.VirtualServers, virtual)
		if v < 0 {
			return // a reload has replaced the model
		}
		r := slices.Index(virtual.RealServers, real)
		next, service, server := *model, *virtual, *real
		server.Weight = weight
		service.RealServers = slices.Clone(virtual.RealServers)
		service.RealServers[r] = &server
		next.VirtualServers = slices.Clone(model.VirtualServers)
		next.VirtualServers[v] = &service
		if err := w.lvs.Rebalance(&next, &host.Offer{Config: *w.proc.Settings(), Facts: w.proc.Facts()}); err != nil {
			w.log.Error("the weight cannot be changed", "err", err)
			return
		}
		w.proc.ReplaceModel(&next)
		w.proc.Event(reasoncode.WeightChanged, "", "weight "+real.Addr.String()+" set by SNMP, until the next reload")
	})
}
