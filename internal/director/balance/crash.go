package balance

import (
	"errors"
	"io/fs"
	"os"

	"github.com/keepmesh/keepmesh/internal/restart"
	"github.com/keepmesh/keepmesh/lvs"
)

// runningSuffix names an empty file beside the state file. It exists from the start of a Balancer
// until an orderly stop, so a Balancer that finds it follows a crash.
const runningSuffix = ".running"

// markRunning creates that file, and reports whether it existed.
func (b *Balancer) markRunning() (existed bool) {
	if b.opt.StateFile == "" {
		return false
	}
	file, err := os.OpenFile(b.opt.StateFile+runningSuffix, os.O_CREATE|os.O_EXCL, 0o600)
	if errors.Is(err, fs.ErrExist) {
		return true
	}
	if err == nil {
		err = file.Close()
	}
	b.saver.check(err)
	return false
}

// MarkStopped makes the next start with this state file a cold one.
func MarkStopped(stateFile string) error {
	if stateFile == "" {
		return nil
	}
	if err := os.Remove(stateFile + runningSuffix); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// recoverTable keeps the servers of a crashed process in the kernel until their checks fail.
func (b *Balancer) recoverTable(have *lvs.Table) {
	var results []restart.Checker
	for _, id := range b.planner.Recover(have) {
		results = append(results, restart.Checker{ID: id, Up: true})
	}
	b.inheritResults(results)
}
