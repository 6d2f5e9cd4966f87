package balance

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/util/logalarm"
	"github.com/keepmesh/keepmesh/internal/util/wakeup"
	"github.com/keepmesh/keepmesh/lvs"
	"github.com/keepmesh/keepmesh/lvs/ipvs"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// syncer runs the connection sync daemons. The kernel may take half a minute to stop one, so it
// works in the background, and then applies only the latest request.
type syncer struct {
	b    *Balancer
	wake wakeup.Bell
	done chan struct{}

	mu      sync.Mutex
	wanted  lvs.SyncDaemons           // nil before the first request
	trouble map[lvs.SyncDaemon]string // why a wanted daemon is not running
}

func newSyncer(b *Balancer) *syncer {
	s := &syncer{b: b, wake: wakeup.New(), done: make(chan struct{}), trouble: map[lvs.SyncDaemon]string{}}
	go s.run()
	return s
}

func (s *syncer) request(want lvs.SyncDaemons) {
	s.mu.Lock()
	s.wanted = want
	s.mu.Unlock()
	s.compare()
}

// compare triggers a check that the wanted daemons are running.
func (s *syncer) compare() { s.wake.Ring() }

func (s *syncer) run() {
	defer close(s.done)
	// a crashed process may have left them
	have := lvs.SyncDaemons{{Role: lvs.SyncMaster}, {Role: lvs.SyncBackup}}
	inherits := s.b.opt.Inherited != nil
	for range s.wake {
		var k ipvs.Kernel
		if !s.b.do(func() { k = s.b.table.kernel }) {
			k = s.b.table.kernel // safe, because the loop has ended
		}
		s.mu.Lock()
		want := s.wanted
		s.mu.Unlock()
		if want == nil {
			continue
		}
		if inherits { // the predecessor has left the wanted ones running
			have, inherits = want, false
		}
		if slices.Equal(want, have) {
			s.restore(k, want)
			continue
		}
		for _, d := range have {
			if !slices.Contains(want, d) {
				s.stop(k, d)
			}
		}
		for _, d := range want {
			if !slices.Contains(have, d) {
				s.start(k, d)
			}
		}
		have = want
	}
}

// failures says why wanted daemons do not run.
func (s *syncer) failures() (list []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, d := range s.wanted {
		if reason := s.trouble[d]; reason != "" {
			list = append(list, "the "+d.Role.String()+" connection sync daemon cannot start: "+reason)
		}
	}
	return list
}

func (s *syncer) stop(k ipvs.Kernel, d lvs.SyncDaemon) {
	s.mu.Lock()
	delete(s.trouble, d)
	s.mu.Unlock()
	if k == nil {
		return
	}
	err := k.StopSync(context.Background(), d)
	if err != nil && d.Sync.Interface != "" && !ipvs.IsUnavailable(err) && !errors.Is(err, unix.ESRCH) {
		s.b.log.Warn("cannot stop the connection sync daemon", "role", d.Role.String(), "err", err)
	}
}

// start starts a daemon. A failure is logged once, and retried at the next comparison.
func (s *syncer) start(k ipvs.Kernel, d lvs.SyncDaemon) {
	err := error(&ipvs.Unavailable{Why: errors.New("there is no connection to the kernel")})
	if k != nil {
		err = k.StartSync(context.Background(), d)
	}
	text := ""
	if err != nil {
		text = err.Error()
	}
	s.mu.Lock()
	before := s.trouble[d]
	s.trouble[d] = text
	s.mu.Unlock()
	switch {
	case err == nil:
		s.b.log.Info("connection sync daemon started", "role", d.Role.String(), "iface", d.Sync.Interface, "id", d.Sync.ID)
	case text != before && !ipvs.IsUnavailable(err):
		s.b.log.Error("cannot start the connection sync daemon, will retry", logalarm.Tracked(), "role", d.Role.String(), "iface", d.Sync.Interface, "err", err)
	}
}

// restore restarts wanted daemons that another program has stopped, or whose interface or kernel
// module appeared late.
func (s *syncer) restore(k ipvs.Kernel, want lvs.SyncDaemons) {
	if k == nil || len(want) == 0 {
		return
	}
	running, err := k.Daemons(context.Background())
	if err != nil {
		s.b.log.Debug("cannot list the sync daemons", "err", err)
		return
	}
	for _, d := range want {
		at := slices.IndexFunc(running, func(r lvs.SyncDaemon) bool { return r.Role == d.Role })
		if at >= 0 && running[at].Sync.Interface == d.Sync.Interface && running[at].Sync.ID == d.Sync.ID {
			continue
		}
		s.mu.Lock()
		problem := s.trouble[d]
		s.mu.Unlock()
		if problem == "" {
			text := fmt.Sprintf("another program stopped the connection sync daemon (%s on %s), restarting it", d.Role, d.Sync.Interface)
			s.b.log.Warn(text)
			s.b.later(func() { s.b.opt.Event(reasoncode.IPVSRestored, "", text) })
		}
		if at >= 0 {
			if err := k.StopSync(context.Background(), running[at]); err != nil {
				s.b.log.Warn("cannot stop a connection sync daemon of another program", "role", d.Role.String(), "iface", running[at].Sync.Interface, "err", err)
			}
		}
		s.start(k, d)
	}
}

// status returns the wanted daemons and their problems.
func (s *syncer) status() (out []status.SyncDaemon) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, d := range s.wanted {
		out = append(out, status.SyncDaemon{Role: d.Role.String(), Interface: d.Sync.Interface, ID: int(d.Sync.ID), Problem: s.trouble[d]})
	}
	return out
}

// close waits for the last commands, within ctx.
func (s *syncer) close(ctx context.Context) {
	close(s.wake)
	select {
	case <-s.done:
	case <-ctx.Done():
	}
}
