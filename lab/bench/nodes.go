package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/keepmesh/keepmesh/lab"
)

// manyNodes is how many nodes share one address and one mesh.
const manyNodes = 50

// priorities returns descending priorities for the given number of nodes, step apart.
func priorities(nodes, step int) (out []int) {
	for n := range nodes {
		out = append(out, 250-step*n)
	}
	return out
}

// together measures 50 nodes that start at once: the time until all know each other and have a
// leader, the idle cost of each, and the time until all know that one has left.
func together(name string) func(context.Context, *bench, setup) {
	return func(ctx context.Context, b *bench, s setup) {
		within(ctx, 10*time.Minute, func(ctx context.Context) {
			for range b.times(1, 1, 3) {
				b.with(ctx, name, s, priorities(manyNodes, 1), func(y *system) { y.gathered(ctx) })
			}
		})
	}
}

// newTime is how long nodes count as new after their start.
const newTime = 75 * time.Second

// shared returns the row for a quantity measured on many nodes.
func (y *system) shared(measure, unit string) *series {
	return y.bench.row(measure, fmt.Sprintf("%d nodes, %s", manyNodes, y.setup), y.name, unit)
}

func (y *system) gathered(ctx context.Context) {
	check(y.tape.pause()) // the sniffer would add load
	warm()
	from := lab.Now()
	y.start(y.nodes...)
	for _, n := range y.nodes {
		n.awaitMembers(ctx, len(y.nodes))
	}
	y.shared("all know all and have a leader after", "s").note((lab.Now() - from).Seconds())
	y.nodes[0].knows(ctx, len(y.nodes))
	y.progress("%d nodes have formed a cluster", len(y.nodes))

	y.calm(ctx)
	// During its first minute, a new node compares its state with the others.
	sleep(ctx, max(0, from+newTime-lab.Now()))
	y.progress("they are idle")
	told := y.shared("all know that one has left after", "ms")
	for range y.times(1, 2, 4) {
		y.quietly(ctx)
	}
	told.note(ms(y.leave(ctx)))
}

// calm waits until Raft has admitted all nodes and the voters are appointed.
func (y *system) calm(ctx context.Context) {
	last := uint64(0)
	until(ctx, 20*time.Second, func() (bool, string) {
		before := last
		last = y.nodes[0].committed(ctx)
		return last == before, "the Raft log is still growing"
	})
}

// quietly measures the mean idle cost of a node. The window is a minute, because the traffic
// between the nodes comes in waves.
func (y *system) quietly(ctx context.Context) {
	var pids []int
	for _, n := range y.nodes {
		pids = append(pids, n.pids()...)
	}
	index, used := y.nodes[0].committed(ctx), cpu(pids)
	bytes, from := y.traffic(), lab.Now()
	sleep(ctx, time.Minute)
	span := (lab.Now() - from).Seconds()
	nodes := float64(len(y.nodes))
	y.shared("idle: sent and received by a node", "kB/s").note(float64(y.traffic()-bytes) / 1000 / span / nodes)
	y.shared("idle: CPU of a node", "% of a core").note(100 * (cpu(pids) - used).Seconds() / span / nodes)
	y.shared("idle: Raft writes", "1/min").note(float64(y.nodes[0].committed(ctx)-index) / span * 60)
}

// leave stops the last node, and returns how long it took until all others knew.
func (y *system) leave(ctx context.Context) (last time.Duration) {
	gone := y.nodes[len(y.nodes)-1]
	at := time.Now()
	check(gone.proc.Signal(syscall.SIGTERM))
	sleep(ctx, 10*time.Second)
	for _, n := range y.nodes[:len(y.nodes)-1] {
		heard := noticed(must(n.api(ctx, "/v1/events?from="+url.QueryEscape(at.Format(time.RFC3339Nano)))), gone.host.Name())
		if heard.IsZero() {
			check(fmt.Errorf("%s does not know that %s has left", n.host.Name(), gone.host.Name()))
		}
		last = max(last, heard.Sub(at))
	}
	return last
}

// noticed returns the time of the event in which a node saw another one change its status.
func noticed(lines, of string) time.Time {
	for line := range strings.Lines(lines) {
		var e struct {
			At         time.Time
			Kind, Text string
		}
		if json.Unmarshal([]byte(line), &e) == nil && e.Kind == "mesh" && (e.Text == of+" has left" || strings.HasPrefix(e.Text, of+" is ")) {
			return e.At
		}
	}
	return time.Time{}
}

// status is the part of a node's status that the measures need.
type status struct {
	Instances []struct {
		Owner    string
		Replaced struct {
			WithinMS int    `json:"within_ms"`
			Why      string `json:"why"`
		}
		Peers []peer
	}
	Quorum struct {
		CommitIndex uint64 `json:"commit_index"`
	}
	Voters       []voter
	DefaultFence struct{ State, Reason string } `json:"default_fence"`
}

type peer struct {
	MeshHeardMS *int64 `json:"mesh_heard_ms"`
}

func (n *node) status(ctx context.Context) (s status, err error) {
	text, err := n.api(ctx, "/v1/status")
	if err == nil {
		err = json.Unmarshal([]byte(text), &s)
	}
	return s, err
}

func (n *node) committed(ctx context.Context) uint64 { return must(n.status(ctx)).Quorum.CommitIndex }

// traffic returns the bytes that all nodes have sent and received so far.
func (y *system) traffic() int {
	sum := 0
	for _, n := range y.nodes {
		if pid, err := n.host.PID(); err == nil {
			sum += onWire(fmt.Sprintf("/proc/%d/net/dev", pid))
		}
	}
	return sum
}

var memberJoined = regexp.MustCompile(`member joined node=(\S+)`)

// awaitMembers waits until a node has logged the given number of members, and a leader. It reads the log
// because a status query would fan out to all the other nodes, which are busy enough.
func (n *node) awaitMembers(ctx context.Context, members int) {
	until(ctx, 50*time.Millisecond, func() (bool, string) {
		text, found := n.proc.Output(), map[string]bool{n.host.Name(): true}
		for _, m := range memberJoined.FindAllStringSubmatch(text, -1) {
			found[m[1]] = true
		}
		leader := strings.Contains(text, " leader elected ")
		return len(found) >= members && leader, fmt.Sprintf("%s has found %d members; a leader: %t", n.host.Name(), len(found), leader)
	})
}

var (
	aliveMembers = regexp.MustCompile(`keepmesh_mesh_members\{status="alive"\} (\d+)`)
	haveQuorum   = regexp.MustCompile(`(?m)^keepmesh_mesh_quorum 1$`)
)

// knows waits until a node knows that many members and has a quorum.
func (n *node) knows(ctx context.Context, members int) {
	until(ctx, 50*time.Millisecond, func() (bool, string) {
		text, err := n.api(ctx, "/metrics")
		m := aliveMembers.FindStringSubmatch(text)
		if m == nil {
			return false, fmt.Sprintf("%s has not joined all: %v", n.host.Name(), err)
		}
		k, _ := strconv.Atoi(m[1])
		return k >= members && haveQuorum.MatchString(text), n.host.Name() + " has not joined all: " + m[0]
	})
}

// api queries a daemon over its socket, which is faster than a command.
func (n *node) api(ctx context.Context, path string) (text string, err error) {
	err = attempt(func() {
		socket := filepath.Join(must(n.host.Outside(lab.RunDir)), "api.sock")
		t := &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", socket)
		}}
		res := must(t.RoundTrip(must(http.NewRequestWithContext(ctx, http.MethodGet, "http://keepmesh"+path, nil))))
		defer res.Body.Close()
		text = string(must(io.ReadAll(res.Body)))
	})
	return text, err
}

// onWire reads the bytes of both directions of every interface but lo.
func onWire(name string) int {
	sum := 0
	text, err := os.ReadFile(name)
	if err != nil {
		return 0
	}
	for line := range strings.Lines(string(text)) {
		iface, rest, ok := strings.Cut(line, ":")
		if f := strings.Fields(rest); ok && len(f) > 8 && strings.TrimSpace(iface) != "lo" {
			in, _ := strconv.Atoi(f[0])
			out, _ := strconv.Atoi(f[8])
			sum += in + out
		}
	}
	return sum
}

// joining is the line that `cluster invite` prints for the other hosts.
var joining = regexp.MustCompile(`keepmesh (cluster join km1\.[\w-]+)`)

// begin measures how long three hosts without a mesh take to become a cluster: from the first
// command until a value written on the last host is read on the first. It uses the commands that an
// operator would type, one on each host.
func begin(ctx context.Context, b *bench, s setup) {
	for range b.times(1, 3, 10) {
		within(ctx, 2*waitTimeout, func(ctx context.Context) {
			b.with(ctx, keepmesh, s, []int{250, 200, 150}, func(y *system) {
				y.settled(ctx)
				end, from := watch(), lab.Now()
				y.invited(ctx)
				took := lab.Now() - from
				b.row("three hosts without a mesh: a replicated value after", s, meshed, "s").take(end(), took.Seconds())
			})
		})
	}
}

func (y *system) invited(ctx context.Context) {
	first, last := y.nodes[0], y.nodes[len(y.nodes)-1]
	text := first.cli(ctx, "cluster", "invite", "--uses", "2", "--cluster", "bench")
	line := joining.FindStringSubmatch(text)
	if line == nil {
		check(fmt.Errorf("no invitation: %s", text))
	}
	for _, n := range y.nodes[1:] {
		n.cli(ctx, strings.Fields(line[1])...)
	}
	last.cli(ctx, "cluster", "put", "key", "value")
	if text = first.cli(ctx, "cluster", "get", "--linearizable", "key"); text != "value\n" {
		check(fmt.Errorf("the first host reads %q", text))
	}
}

// cli runs a command as a person would on that host.
func (n *node) cli(ctx context.Context, args ...string) string {
	res, err := n.host.Run(ctx, append(append([]string{n.bin}, args...), "--run-dir", lab.RunDir)...)
	checkf(err, "%s on %s: %s%s", strings.Join(args, " "), n.host.Name(), res.Stdout, res.Stderr)
	return res.Stdout
}
