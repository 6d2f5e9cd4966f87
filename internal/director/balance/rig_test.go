package balance

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/notify"
	"github.com/keepmesh/keepmesh/internal/notify/mail"
	"github.com/keepmesh/keepmesh/internal/script"
	"github.com/keepmesh/keepmesh/lab/testlog"
	"github.com/keepmesh/keepmesh/lab/testnet"
	"github.com/keepmesh/keepmesh/lvs/ipvs"
	"github.com/keepmesh/keepmesh/reasoncode"
)

const waitTimeout = time.Minute

// rig is a Balancer with an in-memory table. It records all of the Balancer's output.
type rig struct {
	*Balancer
	t      *testing.T
	kernel *fakeKernel
	state  string

	mu       sync.Mutex
	reported []string
	mails    []string
	events   []string
	found    map[uint8][]byte // the last published check results
	beat     func([]byte)     // nil: heartbeats are lost
	wrong    []string         // the last reported troubles

	log     *testlog.Log
	noMails bool
}

func newRig(t *testing.T) *rig {
	t.Helper()
	r := &rig{t: t, kernel: newFakeKernel(), state: filepath.Join(t.TempDir(), "lvs.json"), log: new(testlog.Log)}
	r.start()
	return r
}

// start starts a new Balancer, which inherits the table of the previous one.
func (r *rig) start() {
	r.t.Helper()
	exec, err := script.New(nil)
	if err != nil {
		r.t.Fatal(err)
	}
	r.Balancer, err = New(Options{
		Log:      slog.New(slog.NewTextHandler(io.MultiWriter(r.t.Output(), r.log), nil)),
		Kernel:   func(*config.Global) (ipvs.Kernel, error) { return r.kernel, nil },
		Executor: exec, StateFile: r.state, Compare: 50 * time.Millisecond,
		Resolve: func(s *config.ScriptSpec) (*script.Command, error) {
			c, err := script.Command{Line: s.Line, Args: s.Args, User: testnet.UserName(r.t)}.Resolve(script.Defaults{})
			return &c, err
		},
		Tell: func(s notify.Server) {
			line := strings.TrimSuffix(s.Line(), "\n")
			if s.Script != nil {
				line += " " + s.Script.Line
			}
			r.hear(&r.reported, line)
		},
		Mail: func(m mail.Message) { r.hear(&r.mails, m.Subject+" "+m.Text) },
		Event: func(code reasoncode.Code, name, text string) {
			kind := code.Kind()
			r.hear(&r.events, kind+" "+name+": "+text)
		},
		Publish: func(parts map[uint8][]byte) {
			r.mu.Lock()
			defer r.mu.Unlock()
			r.found = parts
		},
		Beat: func(data []byte) {
			if r.beat != nil {
				r.beat(data)
			}
		},
		Outvoted: func(int) {},
		Trouble: func(list []Trouble) {
			r.mu.Lock()
			defer r.mu.Unlock()
			r.wrong = nil
			for _, x := range list {
				r.wrong = append(r.wrong, x.Text)
			}
		},
	})
	if err != nil {
		r.t.Fatal(err)
	}
	b := r.Balancer
	r.t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
		defer cancel()
		b.Close(ctx, true)
		exec.Close(ctx)
	})
}

func (r *rig) hear(list *[]string, text string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	*list = append(*list, text)
}

func (r *rig) heard(list *[]string) []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(*list)
}

// load applies a configuration.
func (r *rig) load(text string) {
	r.t.Helper()
	plan, err := r.Prepare(Setup{Model: r.read(text), RouterID: "LB", NoMails: r.noMails})
	if err != nil {
		r.t.Fatal(err)
	}
	r.Commit(plan)
}

func (r *rig) read(text string) *config.Config {
	r.t.Helper()
	path := filepath.Join(r.t.TempDir(), "keepalived.conf")
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		r.t.Fatal(err)
	}
	c, problems := config.Load(config.File(path), config.Options{})
	for _, p := range problems {
		if p.Severity == config.Error {
			r.t.Fatalf("invalid test configuration: %s", p)
		}
	}
	return c
}

// logs checks that the log has these keepalived-style lines, in this order.
func (r *rig) logs(want ...string) {
	r.t.Helper()
	rest := r.log.String()
	for _, line := range want {
		_, after, found := strings.Cut(rest, `msg="`+line+`"`)
		if !found {
			r.t.Errorf("the log line %q is missing or out of order", line)
			continue
		}
		rest = after
	}
}

func (r *rig) eventually(what string, ok func() bool, last func() any) {
	r.t.Helper()
	for end := time.Now().Add(waitTimeout); !ok(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(end) {
			r.t.Fatalf("timed out waiting for %s; last seen: %v", what, last())
		}
	}
}

// table waits until the kernel's destinations equal want, each in the form "REAL WEIGHT".
func (r *rig) table(want ...string) {
	r.t.Helper()
	var got []string
	r.eventually("the table "+strings.Join(want, ", "), func() bool {
		got = r.dests()
		return slices.Equal(got, want)
	}, func() any { return got })
}

func (r *rig) dests() []string {
	t, err := r.kernel.Read(context.Background())
	if err != nil {
		return []string{err.Error()}
	}
	got := []string{}
	for _, e := range t.Entries {
		for _, d := range e.Dests {
			got = append(got, fmt.Sprintf("%s:%d %d", d.Addr, d.Port, d.Weight))
		}
	}
	slices.Sort(got)
	return got
}

// says waits until an entry of list contains want.
func (r *rig) says(list *[]string, want string) {
	r.t.Helper()
	r.eventually(want, func() bool {
		return slices.ContainsFunc(r.heard(list), func(s string) bool { return strings.Contains(s, want) })
	}, func() any { return strings.Join(r.heard(list), "\n") })
}

// server is a TCP server that can be stopped and started again.
type server struct {
	t    testing.TB
	addr string
	l    net.Listener
}

func newServer(t testing.TB) *server {
	t.Helper()
	s := &server{t: t, addr: "127.0.0.1:0"}
	s.begin()
	s.addr = s.l.Addr().String()
	t.Cleanup(s.end)
	return s
}

func (s *server) begin() {
	s.t.Helper()
	var err error
	if s.l, err = net.Listen("tcp", s.addr); err != nil {
		s.t.Fatal(err)
	}
	l := s.l
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			c.Close()
		}
	}()
}

func (s *server) end() { s.l.Close() }

// words returns "ADDRESS PORT", as in the configuration.
func (s *server) words() string { return strings.Replace(s.addr, ":", " ", 1) }

// checked returns a real_server block with a fast TCP_CHECK and the given extra lines.
func (s *server) checked(more ...string) string {
	return "real_server " + s.words() + " {\n" + strings.Join(more, "\n") + `
    TCP_CHECK {
        connect_timeout 60
        warmup 0
        delay_loop 0.1
        retry 1
        delay_before_retry 0.05
    }
}
`
}

// service returns a virtual_server block with the given lines.
func service(more ...string) string {
	return "virtual_server 10.0.0.1 80 {\n lvs_sched rr\n lvs_method NAT\n protocol TCP\n" + strings.Join(more, "\n") + "\n}\n"
}

func (r *rig) status() *status.VirtualServer {
	r.t.Helper()
	l := r.Status(r.t.Context())
	if len(l.VirtualServers) == 0 {
		return &status.VirtualServer{}
	}
	return &l.VirtualServers[0]
}
