package inspection

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/dump"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/fsguard"
	"github.com/keepmesh/keepmesh/internal/util/safepath"
)

// prepareSaving keeps the new text and the current state, which are gone when the offer is applied.
func (s *Dumps) prepareSaving(o *host.Offer) (apply func(), err error) {
	before, text := s.state(), o.Config.Bundle
	return func() {
		s.saveState(before, "pre")
		s.saveConfig(o.Config.SaveDir, &text)
		if o.IsFirst || o.Config.SaveDir == "" {
			return
		}
		go func() { // wait for a fresh snapshot first
			s.proc.NodeStatusWithin(context.Background(), dumpSnapshotTimeout)
			s.proc.OnLoop(func() { s.saveState(s.state(), "post") })
		}()
	}, nil
}

// saveConfig writes a copy of a new configuration to config_save_dir. keepalived.conf.PID.0 is the
// one from startup.
func (s *Dumps) saveConfig(dir string, bundle *config.Bundle) {
	if dir == "" {
		return
	}
	var b strings.Builder
	for _, f := range bundle.Files {
		fmt.Fprintf(&b, "# %s\n%s\n", f.Path, f.Text)
	}
	path := filepath.Join(dir, fmt.Sprintf("keepalived.conf.%d.%d", os.Getpid(), s.proc.Reloads()))
	err := fsguard.Run(filepath.Dir(path), func() error {
		if err := safepath.MkdirAll(dir, 0o700); err != nil {
			return err
		}
		return safepath.ReplaceFile(path, []byte(b.String()), 0o600)
	})
	if err != nil {
		s.log.Error("cannot save the configuration in config_save_dir", "err", err)
	}
}

// savedState is what a dump for config_save_dir is made of.
type savedState struct {
	dir   string
	model *config.Config
	snap  ipc.Snapshot
	env   dump.Env
}

// state returns the current state, or nil without config_save_dir.
func (s *Dumps) state() *savedState {
	if s.proc.Settings().SaveDir == "" {
		return nil
	}
	return &savedState{dir: s.proc.Settings().SaveDir, model: s.proc.Model(), snap: s.proc.LastSnapshot(), env: s.env()}
}

// saveState writes a dump unless the state is nil. when is "pre" or "post", relative to the reload.
func (s *Dumps) saveState(state *savedState, when string) {
	if state == nil {
		return
	}
	path := filepath.Join(state.dir, fmt.Sprintf("keepalived_vrrp.%d.%d.%s", os.Getpid(), s.proc.Reloads(), when))
	if err := dump.Save(path, state.model, &state.snap, state.env); err != nil {
		s.log.Error("cannot save the state in config_save_dir", "when", when, "err", err)
	}
}
