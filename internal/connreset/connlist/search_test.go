package connlist

import (
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lab/slow"
)

var seeds = flag.Uint64("seeds", 0, "how many seeds the search tries instead of the default")

var simAddresses = []Address{{IP: netip.MustParseAddr("10.0.0.1")}, {IP: netip.MustParseAddr("fe80::1"), Scope: "VI_6"}}

// world is a cluster of ledgers with a kernel each, on a network that loses, delays and repeats calls.
type world struct {
	t      *testing.T
	rand   *rand.Rand
	now    time.Duration
	nodes  []*node
	timers []timer
	faulty bool
	boots  uint64
	ports  uint16
	// notified has the connections whose clients were sent ACKs.
	notified map[Conn]bool
}

type node struct {
	name    string
	ledger  *Ledger
	holds   map[Address]bool
	lostAt  map[Address]time.Duration // of addresses that this boot has held
	mayEnd  map[Address]bool          // a successor is known
	sockets map[Address]map[Conn]bool
	polled  map[Address][]Conn
}

type timer struct {
	at time.Duration
	do func()
}

func newWorld(t *testing.T, seed uint64) *world {
	w := &world{t: t, rand: rand.New(rand.NewPCG(seed, 0)), notified: map[Conn]bool{}}
	for n := range 4 {
		x := &node{name: fmt.Sprint("n", n), holds: map[Address]bool{}, sockets: map[Address]map[Conn]bool{}}
		for _, a := range simAddresses {
			x.sockets[a] = map[Conn]bool{}
		}
		w.nodes = append(w.nodes, x)
		w.restart(x)
	}
	return w
}

// restart replaces a node's control process. Its addresses and sockets stay.
func (w *world) restart(n *node) {
	w.boots++
	n.ledger, n.lostAt, n.mayEnd, n.polled = New(w.boots), map[Address]time.Duration{}, map[Address]bool{}, map[Address][]Conn{}
	n.ledger.Configure(w.now, simAddresses, nil)
	for _, a := range simAddresses {
		if n.holds[a] {
			n.ledger.Gain(w.now, a)
		}
	}
}

func (w *world) gain(n *node, a Address) {
	n.holds[a], n.mayEnd[a] = true, false
	delete(n.lostAt, a)
	n.ledger.Gain(w.now, a)
}

func (w *world) lose(n *node, a Address) {
	if n.holds[a] {
		n.holds[a], n.lostAt[a] = false, w.now
		n.ledger.Lose(w.now, a)
	}
}

func (w *world) succeeded(n *node, a Address) {
	n.mayEnd[a] = !n.holds[a]
	n.ledger.Succeeded(w.now, a)
}

func (w *world) connect(n *node, a Address) Conn {
	w.ports++
	client := netip.MustParseAddr(map[bool]string{true: "10.1.0.1", false: "fe80::2"}[a.IP.Is4()])
	c := NewConn(80, netip.AddrPortFrom(client, w.ports))
	n.sockets[a][c] = true
	return c
}

func (w *world) named(name string) *node {
	return w.nodes[slices.IndexFunc(w.nodes, func(n *node) bool { return n.name == name })]
}

// backups returns the two nodes after n or, while the network is faulty, sometimes any two.
func (w *world) backups(n *node) []string {
	at := slices.Index(w.nodes, n)
	first, second := 1, 2
	if w.faulty && w.rand.IntN(5) == 0 {
		first, second = 1+w.rand.IntN(3), 1+w.rand.IntN(3)
	}
	return []string{w.nodes[(at+first)%4].name, w.nodes[(at+second)%4].name}
}

func (w *world) after(d time.Duration, do func()) { w.timers = append(w.timers, timer{w.now + d, do}) }

// pass runs the cluster for a while, and wakes each ledger only at its deadline or after an event.
func (w *world) pass(d time.Duration) {
	end := w.now + d
	for steps := 0; ; steps++ {
		next := end
		for _, n := range w.nodes {
			for action := n.ledger.Next(w.now); action != nil; action = n.ledger.Next(w.now) {
				w.perform(n, action)
			}
			if n.ledger.Deadline() <= w.now || steps > 1e6 {
				w.t.Fatalf("%s is due at %v but has nothing to do", n.name, w.now)
			}
			next = min(next, n.ledger.Deadline())
		}
		if w.now == end {
			return
		}
		for _, x := range w.timers {
			next = min(next, x.at)
		}
		w.now = next
		due := slices.Clone(w.timers)
		w.timers = slices.DeleteFunc(w.timers, func(x timer) bool { return x.at <= w.now })
		for _, x := range due {
			if x.at <= w.now {
				x.do()
			}
		}
	}
}

func (w *world) perform(n *node, action Action) {
	switch x := action.(type) {
	case Poll:
		found := map[Address][]Conn{}
		for _, a := range x.Addresses {
			found[a] = slices.Collect(maps.Keys(n.sockets[a]))
			n.polled[a] = found[a]
		}
		n.ledger.Polled(w.now, 0, found)
		for _, a := range simAddresses {
			n.ledger.SetBackups(a, w.backups(n))
		}
	case Close:
		for _, a := range x.Addresses {
			if at, lost := n.lostAt[a]; !lost || !n.mayEnd[a] && w.now-at < CloseTimeout {
				w.t.Fatalf("%s closes the sockets of %v; lost: %v, %v ago", n.name, a, lost, w.now-at)
			}
			clear(n.sockets[a])
		}
	case Notify:
		if !n.holds[x.Address] {
			w.t.Fatalf("%s notifies the clients of %v, which it does not hold", n.name, x.Address)
		}
		if w.faulty && w.rand.IntN(4) == 0 {
			n.ledger.Postpone(w.now, x)
			return
		}
		for _, c := range x.Conns {
			if slices.Contains(n.polled[x.Address], c) {
				w.t.Fatalf("%s notifies %v, for which it has a socket", n.name, c.Remote())
			}
			w.notified[c] = true
		}
	case Send:
		w.send(n, x)
	case Fetch:
		asking := n.ledger
		for _, other := range w.nodes {
			if other != n && !w.happens() {
				w.after(w.delay(), func() { asking.Fetched(w.now, other.ledger.Known(x.Addresses)) })
			}
		}
	}
}

func (w *world) happens() bool { return w.faulty && w.rand.IntN(6) == 0 }

func (w *world) delay() time.Duration {
	if w.happens() {
		return time.Duration(1 + w.rand.Int64N(int64(4*time.Second)))
	}
	return time.Millisecond
}

func (w *world) send(n *node, x Send) {
	sender, encoded := n.ledger, encode(w.t, x.Update)
	deliver := func() Reply {
		var u Update
		if err := json.Unmarshal(encoded, &u); err != nil {
			w.t.Fatal(err)
		}
		return w.named(x.To).ledger.Receive(w.now, n.name, &u)
	}
	for w.happens() {
		w.after(w.delay(), func() { deliver() }) // a duplicate, or a call that outlives its timeout
	}
	if w.happens() {
		w.after(w.delay(), func() { sender.Failed(w.now, x.To) })
		return
	}
	w.after(w.delay(), func() {
		reply := deliver()
		if w.happens() {
			sender.Failed(w.now, x.To)
		} else {
			w.after(w.delay(), func() { sender.Delivered(w.now, x.To, reply) })
		}
	})
}

func encode(t *testing.T, v any) []byte {
	t.Helper()
	b, err := json.Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func (w *world) disturb() {
	n, a := w.nodes[w.rand.IntN(4)], simAddresses[w.rand.IntN(2)]
	switch w.rand.IntN(12) {
	case 0, 1:
		w.gain(n, a) // possibly beside another holder
	case 2:
		w.lose(n, a)
	case 3:
		w.succeeded(n, a)
	case 4:
		w.restart(n)
	case 5, 6:
		oldest := slices.SortedFunc(maps.Keys(n.sockets[a]), func(x, y Conn) int { return x.Remote().Compare(y.Remote()) })
		for _, c := range oldest[:len(oldest)/2] {
			delete(n.sockets[a], c)
		}
	default:
		for range 3 {
			if n.holds[a] {
				w.connect(n, a)
			}
		}
	}
}

// After any history of faults the copies become equal to the lists, and the next move notifies every
// client. The promises about Close and Notify are checked at each action.
func TestSearch(t *testing.T) {
	for seed := range seedCount() {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			w := newWorld(t, seed)
			w.faulty = true
			for range 150 {
				w.disturb()
				w.pass(time.Duration(w.rand.Int64N(int64(time.Second))))
			}
			w.faulty = false
			a, holder := simAddresses[seed%2], w.nodes[0]
			for _, n := range w.nodes[1:] {
				w.lose(n, a)
			}
			w.gain(holder, a)
			w.pass(CloseTimeout + maxBackoff + heartbeat)
			for _, n := range w.nodes[1:] {
				if _, lost := n.lostAt[a]; lost && len(n.sockets[a]) > 0 {
					t.Fatalf("%s keeps sockets of an address that it has lost", n.name)
				}
			}
			w.connect(holder, a)
			w.pass(pollInterval + 10*time.Millisecond)
			for _, name := range w.backups(holder) {
				copied := w.named(name).ledger.senders[holder.name].lists[a]
				if !maps.EqualFunc(copied, holder.sockets[a], func(struct{}, bool) bool { return true }) {
					t.Fatalf("%s has a copy of %d connections, and the holder has %d", name, len(copied), len(holder.sockets[a]))
				}
			}

			clear(w.notified)
			successor, planned := w.nodes[1+w.rand.IntN(3)], w.rand.IntN(2) == 0
			if planned {
				w.connect(holder, a) // younger than the last poll
			}
			clients := slices.Collect(maps.Keys(holder.sockets[a]))
			if planned {
				w.lose(holder, a)
				w.succeeded(holder, a)
			} else {
				holder.holds[a] = false
				w.restart(holder)
			}
			w.gain(successor, a)
			w.pass(50 * time.Millisecond)
			if slices.ContainsFunc(clients, func(c Conn) bool { return !w.notified[c] }) {
				t.Fatalf("%s has not notified all %d clients; planned: %v", successor.name, len(clients), planned)
			}
			if planned && len(holder.sockets[a]) > 0 {
				t.Fatal("the old holder keeps its sockets")
			}
		})
	}
}

// seedCount returns the value of -seeds, or else the default of the tier.
func seedCount() uint64 {
	switch {
	case *seeds != 0:
		return *seeds
	case slow.Requested():
		return 100
	}
	return 25
}
