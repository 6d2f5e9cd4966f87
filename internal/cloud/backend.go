package cloud

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"reflect"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/cloud/aws"
	"github.com/keepmesh/keepmesh/internal/cloud/hetzner"
	"github.com/keepmesh/keepmesh/internal/cloud/program"
	"github.com/keepmesh/keepmesh/internal/cloud/provider"
	"github.com/keepmesh/keepmesh/internal/script"
	"github.com/keepmesh/keepmesh/internal/util/wakeup"
	"github.com/keepmesh/keepmesh/mesh"
)

// backend is the client for one provider, interface and set of credentials.
type backend struct {
	of       Instance // the first instance that uses it
	kind     string
	dev      string      // the instance's interface; the addresses may be on another one, of.Dev
	reloaded wakeup.Bell // ends the pause between two checks
	end      context.CancelFunc
	began    time.Time

	// The Service's mutex guards the remaining fields.
	provider provider.Provider // nil while a prerequisite, such as the interface, is missing
	self     provider.Target   // this node's ID at the provider; empty until it is known
	tried    bool
	checked  uint64           // Service.generation at the start of the last finished check
	err      error            // why the provider is unreachable
	since    time.Time        // when err began
	unfit    map[string]error // by instance, why its addresses could not move to this node
}

func (w *backend) serves(i *Instance) bool {
	return w.kind == i.Provider && w.dev == i.Interface && w.of.Dev == i.Dev &&
		w.of.PollInterval == i.PollInterval && w.of.ReadTimeout == i.ReadTimeout && w.of.MoveTimeout == i.MoveTimeout &&
		slices.Equal(w.of.Options, i.Options) && reflect.DeepEqual(w.of.Command, i.Command)
}

// without a first response by then, this node becomes the last choice
const slowTime = time.Second

var errNotContacted error = &provider.Error{Kind: provider.Unreached, Words: "the provider has not been contacted yet"}

// withProvider calls do with the backend's provider, and fails if there is none yet.
func (s *Service) withProvider(w *backend, do func(provider.Provider) error) error {
	s.mu.Lock()
	p, err := w.provider, w.err
	s.mu.Unlock()
	if p == nil {
		return cmp.Or(err, errNotContacted)
	}
	return do(p)
}

// newBackend creates a backend, and prepares it in the background.
func (s *Service) newBackend(i *Instance) *backend {
	w := &backend{of: *i, kind: i.Provider, dev: i.Interface, began: time.Now(), reloaded: wakeup.New()}
	var ctx context.Context
	ctx, w.end = context.WithCancel(s.life)
	s.busy.Go(func() { s.prepare(ctx, w) })
	return w
}

// ambiguous reports whether another node has this node's ID, which is then fetched again in case it
// was fixed.
func (s *Service) ambiguous(w *backend) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.ContainsFunc(s.units, func(u *unit) bool {
		member, _ := u.twin()
		return member != "" && slices.ContainsFunc(u.parts, func(p part) bool { return p.backend == w })
	})
}

// publish requests a snapshot, which gossips this node's readiness and updates its priority in the
// vrrp process.
func (s *Service) publish() {
	ctx, cancel := context.WithTimeout(s.life, readTime)
	defer cancel()
	_, _ = s.host.Snapshot(ctx) // on failure, the next periodic one does it
}

// Ends returns this node's IDs at its providers, for gossip.
func (s *Service) Ends() []mesh.CloudEnd {
	s.mu.Lock()
	defer s.mu.Unlock()
	var out []mesh.CloudEnd
	for _, w := range s.backends {
		if w.self == "" && w.of.Dev == "" || !w.tried { // or this node would first be gossiped as not ready
			continue
		}
		end := mesh.CloudEnd{Provider: w.kind, Interface: w.dev, Target: string(w.self), Ready: w.err == nil}
		// Two programs may return different IDs for this node.
		same := w.of.Dev == "" && !slices.ContainsFunc(s.backends, func(o *backend) bool {
			return o != w && o.kind == w.kind && o.dev == w.dev && o.of.Dev == "" && o.self != w.self
		})
		if same {
			out = append(out, end)
		}
		for _, u := range s.units {
			able := u.unable() == nil
			for _, p := range u.parts {
				if p.backend == w && (!same || end.Ready && !able) {
					end := end
					end.Instance, end.Ready = p.Instance.Instance, able
					if p.Dev != "" {
						end.Address = p.Addresses[0].String()
					}
					out = append(out, end)
				}
			}
		}
	}
	return out
}

func (s *Service) open(i *Instance) (provider.Provider, error) {
	if i.Provider == config.CloudExec {
		if i.Command == nil {
			return nil, fmt.Errorf("%s cannot be run", i.Program.Line)
		}
		return program.New(s.runner(i.Command)), nil
	}
	build, known := kinds[i.Provider]
	if !known {
		return nil, fmt.Errorf("this release does not support the provider %s", i.Provider)
	}
	set := provider.Settings{Options: i.Options, Moves: s.floats}
	l, err := net.InterfaceByName(cmp.Or(i.Interface, i.Dev))
	if err != nil {
		return nil, err // the interface may appear later
	}
	if set.Hardware = l.HardwareAddr; i.Dev != "" {
		dev, err := net.InterfaceByName(i.Dev)
		if err != nil {
			return nil, fmt.Errorf("interface %s: %w", i.Dev, err)
		}
		set.Hardware, set.Substitute = dev.HardwareAddr, l.HardwareAddr
	}
	return build(set)
}

// floats reports whether an address may move to another node.
func (s *Service) floats(a netip.Addr) bool {
	snap, _ := s.set.Last()
	for n := range snap.Instances {
		if slices.ContainsFunc(snap.Instances[n].VIPs, func(text string) bool {
			p, err := netip.ParsePrefix(text)
			return err == nil && p.Addr() == a
		}) {
			return true
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.ContainsFunc(s.units, func(u *unit) bool { return u.partOf(a) >= 0 })
}

// kinds are the built-in providers, by their names in cloud_address.
var kinds = map[string]func(provider.Settings) (provider.Provider, error){"aws": aws.New, "hetzner": hetzner.New}

const maxPrinted = 64 << 10 // how much of a program's output is read; the rest is dropped

// runner runs a program like any other script, and captures its output.
func (s *Service) runner(c *script.Command) program.Runner {
	return func(ctx context.Context, args ...string) program.Ended {
		stdout, err := newCapture()
		if err != nil {
			return program.Ended{Err: err}
		}
		stderr, err := newCapture()
		if err != nil {
			stdout.finish()
			return program.Ended{Err: err}
		}
		cmd := *c
		cmd.Output, cmd.Stderr, cmd.Whole = stdout.w, stderr.w, true
		cmd.NeedsHome = true // the tools of several providers exit without it
		run := s.set.Scripts.Start(cmd, args, 0, nil)
		late := false
		select {
		case <-run.Ended():
		case <-ctx.Done():
			late = true
			run.Kill()
			<-run.Ended()
		}
		result := run.Result()
		out := program.Ended{Code: result.Code, Late: late, Err: result.Err, Text: stdout.finish(), Stderr: c.Mask(stderr.finish())}
		out.Masked = c.Mask(out.Text)
		if !result.OK() {
			out.Text = out.Masked // the output of a successful run is parsed
		}
		if result.Signal != 0 && !late {
			out.Code, out.Killed = unknownCode, result.String()
		}
		return out
	}
}

const unknownCode = 2 // the exit code for a killed program, whose effect is unknown

// capture collects one output of a program.
type capture struct {
	r, w *os.File
	text chan string
}

func newCapture() (*capture, error) {
	r, w, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	_ = w.Chmod(0o666) // lets a program under another user open /dev/stderr
	c := &capture{r, w, make(chan string, 1)}
	go func() {
		kept, _ := io.ReadAll(io.LimitReader(r, maxPrinted))
		_, _ = io.Copy(io.Discard, r) // so that the writer never waits
		c.text <- string(kept)
	}()
	return c, nil
}

// finish returns the output of a program that has ended.
func (c *capture) finish() string {
	defer c.r.Close()
	c.w.Close()
	// A background child of the program may keep the pipe open.
	_ = c.r.SetReadDeadline(time.Now().Add(time.Second))
	return <-c.text
}
