package launch

import (
	"net/netip"
	"slices"
	"sync"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/process/guardian"
	"github.com/keepmesh/keepmesh/internal/push/configstore"
	"github.com/keepmesh/keepmesh/internal/restart"
	"github.com/keepmesh/keepmesh/internal/util/fsguard"
	"github.com/keepmesh/keepmesh/netif"
)

// `interface SUBNET` is resolved while the configuration is parsed, so the other processes see only names.
// A reload or a restart in place keeps those names. When a subnet stands for another interface, the
// active text is parsed again.

// ownAddresses returns config.Options.Addresses, which is nil for a node that runs no instance. It also
// leaves out what this daemon or a dead one has added, which the kernel does not mark before Linux 5.18.
func (l *loader) ownAddresses(in *input) func(netip.Prefix) []config.HostAddress {
	if !l.runsVRRP(in.mesh) {
		return nil
	}
	all := in.facts.Machine().Addresses
	return func(subnet netip.Prefix) []config.HostAddress { return withoutRecorded(all(subnet), l.opt.RunDir) }
}

func withoutRecorded(found []config.HostAddress, runDir string) []config.HostAddress {
	recorded, _ := recordIn(runDir).read() // empty if there is no record
	return slices.DeleteFunc(slices.Clone(found), recorded.isVirtual)
}

// isVirtual reports whether the run may have added an address or its interface.
func (h *holdings) isVirtual(a config.HostAddress) bool {
	isAdded := func(x netif.Address) bool { return x.Dev == a.Interface && x.Prefix.Addr() == a.Addr && h.put(x) }
	isMade := func(v netif.Virtual) bool { return v.Name == a.Interface }
	return slices.ContainsFunc(h.Addresses, isAdded) || slices.ContainsFunc(h.Virtuals, isMade)
}

// subnetWatch returns guardian.Version.CheckSubnets.
func (l *loader) subnetWatch(in *input, c *config.Config) func() guardian.SubnetCheck {
	own := seeminglyOwn(c, in.facts.Machine())
	if !l.runsVRRP(in.mesh) || (!c.HasSubnets() && len(own) == 0) {
		return nil
	}
	choices, runDir := newSubnetChoices(c, in.facts.Machine()), l.opt.RunDir
	var mu sync.Mutex
	var result guardian.SubnetCheck
	var checked uint64 // the generation of the addresses that result is about
	return func() guardian.SubnetCheck {
		mu.Lock()
		defer mu.Unlock()
		if now := l.addresses.generation(); now != checked {
			checked = now
			machine := config.Machine()
			result = choices.check(machine, func(found []config.HostAddress) []config.HostAddress {
				return withoutRecorded(found, runDir)
			})
			result.IsStale = result.IsStale || slices.ContainsFunc(own, func(a netip.Addr) bool { return !isOwnOn(machine, a) })
		}
		return result
	}
}

// refresh implements guardian.Options.Refresh.
func (l *loader) refresh(running *guardian.Version) (*guardian.Version, error) {
	state := l.opt.describe(running)
	state.Loaded.Facts.ForgetInterfaces()
	if running.CheckSubnets != nil {
		state.Loaded.Interfaces = running.CheckSubnets().Chosen
	}
	if l.hasTrialEnded(state.Loaded) {
		state.Loaded.Mark.Trial = ""
	}
	v, _, err := l.rebuild(state)
	return v, err
}

// hasTrialEnded reports whether a version that was loaded on trial has been kept, which needs no reload.
func (l *loader) hasTrialEnded(loaded *restart.Loaded) bool {
	if loaded.Mesh == nil || loaded.Mark.Trial == "" {
		return false
	}
	j, err := fsguard.Do(loaded.Mesh.DataDir, configstore.In(loaded.Mesh.DataDir).Beside(l.opt.RunDir).Journal)
	return err == nil && j.Version == loaded.Mark.Version && j.Trial == nil
}
