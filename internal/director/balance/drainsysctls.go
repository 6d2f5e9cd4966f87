package balance

import (
	"errors"
	"fmt"
	"maps"

	"github.com/keepmesh/keepmesh/lvs"
	"github.com/keepmesh/keepmesh/lvs/ipvs"
)

// Weight 0 alone does not keep all new connections from a server (net/netfilter/ipvs). A client
// with a persistence template still reaches it (ip_vs_check_template), and so does one that reuses
// the port of a closed connection (ip_vs_in_hook). Two sysctls end that. They apply to the whole
// network namespace, so they are on only while a drain needs them.

// drainSysctls is the state of the sysctls that drains turn on.
type drainSysctls struct {
	// original has the previous value of each sysctl that is on for a drain. It is saved before the
	// change, so that the next process can restore it after a crash.
	original map[ipvs.Sysctl]string
	failure  error // of the last update; nil if the sysctls are as needed
}

// sysctlsFor returns the sysctls that must be on for the drained servers.
func (b *Balancer) sysctlsFor(drained map[lvs.Drain]*drain) map[ipvs.Sysctl]bool {
	needed := map[ipvs.Sysctl]bool{}
	for x := range drained {
		needed[ipvs.ExpireNodestConn] = true
		if b.plan.made.Config.VirtualServers[b.plan.byID[x.VS]].Persistence > 0 {
			needed[ipvs.ExpireQuiescentTemplate] = true
		}
	}
	return needed
}

// updateSysctls turns on the sysctls that the drained servers need, and restores the others. Each
// comparison of the table repeats it, which retries a failure and reverts other programs' changes.
func (b *Balancer) updateSysctls(drained map[lvs.Drain]*drain) {
	if b.table.kernel == nil || b.table.absent != nil {
		return
	}
	needed := b.sysctlsFor(drained)
	var errs []error
	for _, name := range []ipvs.Sysctl{ipvs.ExpireNodestConn, ipvs.ExpireQuiescentTemplate} {
		if needed[name] {
			errs = append(errs, b.turnOn(name))
		} else {
			errs = append(errs, b.restore(name))
		}
	}
	b.sysctls.failure = errors.Join(errs...)
	b.moved = true
}

func (b *Balancer) turnOn(name ipvs.Sysctl) error {
	value, err := b.table.kernel.Sysctl(name)
	if err == nil && value == "0" {
		if _, isSaved := b.sysctls.original[name]; !isSaved {
			b.sysctls.original[name] = value
			b.saver.check(b.saver.save(b))
		}
		if err = b.table.kernel.SetSysctl(name, "1"); err != nil {
			delete(b.sysctls.original, name)
		}
	}
	if err != nil {
		return fmt.Errorf("returning clients can still reach a drained server, because %s cannot be set to 1 (%w)", name, err)
	}
	return nil
}

func (b *Balancer) restore(name ipvs.Sysctl) error {
	value, isChanged := b.sysctls.original[name]
	if !isChanged {
		return nil
	}
	if err := b.table.kernel.SetSysctl(name, value); err != nil {
		return fmt.Errorf("%s cannot be set back to %s after a drain (%w)", name, value, err)
	}
	delete(b.sysctls.original, name)
	b.saver.check(b.saver.save(b))
	return nil
}

// RestoreSysctls restores the sysctls that a dead daemon with this state file had turned on for
// drains. Its drains stay in the file.
func RestoreSysctls(stateFile string, k ipvs.Kernel) error {
	state, err := readState(stateFile)
	if err != nil || len(state.Sysctls) == 0 {
		return err
	}
	var errs []error
	maps.DeleteFunc(state.Sysctls, func(name ipvs.Sysctl, value string) bool {
		err := k.SetSysctl(name, value)
		errs = append(errs, err)
		return err == nil
	})
	return errors.Join(append(errs, writeState(stateFile, &state))...)
}
