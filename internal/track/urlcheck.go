package track

import (
	"bytes"
	"context"
	"io"
	"net/netip"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/keepmesh/keepmesh/checks"
	"github.com/keepmesh/keepmesh/checks/probe"
	"github.com/keepmesh/keepmesh/internal/util/backoff"
	"github.com/keepmesh/keepmesh/internal/util/expiry"
	"github.com/keepmesh/keepmesh/internal/util/fsguard"
	"github.com/keepmesh/keepmesh/internal/util/timerfd"
)

// A check that keeps failing is reported again when its reason changes. The wait between two such
// reports doubles within these bounds, so that alternating reasons cannot flood the events.
const (
	minReportGap = time.Second
	maxReportGap = time.Minute
)

// frequentBelow is the interval below which a check is worth a timer of the kernel, which takes a
// descriptor and saves about a fifth of the CPU time.
const frequentBelow = time.Second

// urlCheck is the state of a built-in check. The Tracker's mutex guards it.
type urlCheck struct {
	endpoint *probe.Endpoint
	invalid  error // why endpoint is nil
	ctx      context.Context
	cancel   context.CancelFunc
	timer    *timerfd.Timer // starts the runs of a frequent check; nil for another

	running bool
	overdue bool // the next run was due while this one was running
	// addresses are those that the endpoint has used last. A copy is needed while it is running.
	addresses []netip.Addr
	// client and server are the certificates that the endpoint has used last.
	client, server []expiry.Watch
	clientDER      []byte // the certificate from which client was made
}

func newURLCheck(cfg probe.EndpointConfig) *urlCheck {
	u := &urlCheck{}
	u.endpoint, u.invalid = probe.NewEndpoint(cfg, readPEMFile)
	u.ctx, u.cancel = context.WithCancel(context.Background())
	return u
}

// inherit gives the check the addresses that a predecessor has resolved.
func (u *urlCheck) inherit(addresses []netip.Addr) {
	if u.endpoint != nil && len(addresses) > 0 {
		u.addresses = addresses
		u.endpoint.SetAddresses(addresses)
	}
}

// watchCertificates copies the endpoint's certificates after a run.
func (u *urlCheck) watchCertificates() {
	client, server := u.endpoint.Certificates()
	u.server = expiry.Server(server)
	if len(client) > 0 && !bytes.Equal(client[0], u.clientDER) {
		u.client, u.clientDER = expiry.Chain(expiry.ParseDER(client...)), client[0]
	}
}

// ExpiryWarnings describes the certificates of URL checks that expire soon or have expired.
func (t *Tracker) ExpiryWarnings(now time.Time) (warnings []expiry.Warning) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for id, s := range t.scripts {
		if s.url != nil && len(s.url.client)+len(s.url.server) > 0 {
			_, name, _ := strings.Cut(id, ":")
			warnings = append(warnings, expiry.Warnings(s.url.client, "check "+name, now)...)
			warnings = append(warnings, expiry.Warnings(s.url.server, "the server of check "+name, now)...)
		}
	}
	slices.SortFunc(warnings, func(a, b expiry.Warning) int { return strings.Compare(a.Text, b.Text) })
	return warnings
}

// readPEMFile is not blocked by a hung file system or a FIFO, and reads no endless file.
func readPEMFile(path string) ([]byte, error) {
	const maxSize = 4 << 20
	return fsguard.Do(path, func() ([]byte, error) {
		f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0)
		if err != nil {
			return nil, err
		}
		defer f.Close()
		return io.ReadAll(io.LimitReader(f, maxSize))
	})
}

// stop cancels a running check, which calls stop again when it ends, or else releases the endpoint.
func (u *urlCheck) stop() {
	u.cancel()
	u.timer.Stop()
	if !u.running && u.endpoint != nil {
		u.endpoint.Close()
	}
}

func (u *urlCheck) run(timeout time.Duration) checks.Result {
	if u.invalid != nil {
		return checks.Result{Reason: u.invalid.Error()}
	}
	return u.endpoint.Check(u.ctx, timeout)
}

// startURLLocked starts a run, or makes it follow the running one. Skipping it would slow down the
// detection of a hung service, whose checks time out just after the next one is due.
func (t *Tracker) startURLLocked(s *tracked) {
	u := s.url
	if u.running {
		u.overdue = true
		return
	}
	u.running, u.overdue = true, false
	s.began = time.Now()
	go func() { t.urlFinished(s, u.run(s.cfg.timeout())) }()
}

func (t *Tracker) urlFinished(s *tracked, r checks.Result) {
	t.mu.Lock()
	defer t.mu.Unlock()
	s.url.running = false
	if s.gone {
		s.url.stop()
		return
	}
	if s.url.endpoint != nil {
		s.url.addresses = s.url.endpoint.Addresses()
		s.url.watchCertificates()
	}
	t.recordLocked(s, outcome{ok: r.OK, text: r.Reason, status: r.Reason})

	up, _ := s.machine.State()
	newReason := !up && !r.OK && r.Reason != s.reported.text
	if newReason && time.Since(s.reported.at) >= s.reported.gap {
		gap := backoff.Next(s.reported.gap, minReportGap, maxReportGap)
		s.reported = report{text: r.Reason, at: time.Now(), gap: gap}
		t.put(s.cfg.ID, func() { t.emit(s.cfg.ID, false, r.Reason) }, true)
	}
	if s.url.overdue {
		t.startURLLocked(s)
	}
}
