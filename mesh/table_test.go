package mesh

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/hashicorp/memberlist"
)

const (
	nodeA = "aaaaaaaa-0000-4000-8000-000000000000"
	nodeB = "bbbbbbbb-0000-4000-8000-000000000000"
)

func body(v any) json.RawMessage {
	raw, err := json.Marshal(v)
	if err != nil {
		panic(err)
	}
	return raw
}

func TestNewestBootThenSequenceWins(t *testing.T) {
	p := func(boot, seq uint64) piece {
		return piece{Node: nodeA, Boot: boot, Seq: seq, Key: "w", AsOf: int64(boot*100 + seq), Body: body(Wire{Boot: boot, Port: uint16(seq)})}
	}
	for _, c := range []struct {
		name  string
		order []piece
		taken []bool
		want  Wire
	}{
		{"higher sequence replaces", []piece{p(1, 1), p(1, 2)}, []bool{true, true}, Wire{Boot: 1, Port: 2}},
		{"lower sequence is stale", []piece{p(1, 2), p(1, 1)}, []bool{true, false}, Wire{Boot: 1, Port: 2}},
		{"the same again changes nothing", []piece{p(1, 1), p(1, 1)}, []bool{true, false}, Wire{Boot: 1, Port: 1}},
		{"a newer boot replaces, whatever its sequence", []piece{p(1, 9), p(2, 1)}, []bool{true, true}, Wire{Boot: 2, Port: 1}},
		{"an older boot is stale, whatever its sequence", []piece{p(2, 1), p(1, 9)}, []bool{true, false}, Wire{Boot: 2, Port: 1}},
	} {
		tab := make(table)
		for n, p := range c.order {
			if got := tab.merge(p); got != c.taken[n] {
				t.Errorf("%s: step %d accepted %v", c.name, n, got)
			}
		}
		if d, _ := tab.digest(nodeA); !reflect.DeepEqual(d.Wire, c.want) {
			t.Errorf("%s: got %+v, want %+v", c.name, d.Wire, c.want)
		}
	}
}

func TestNewBootDiscardsThePreviousPieces(t *testing.T) {
	tab := make(table)
	tab.merge(piece{Node: nodeA, Boot: 1, Seq: 1, Key: "i/4/VI_1", Body: body(Instance{Name: "VI_1", Family: 4})})
	tab.merge(piece{Node: nodeA, Boot: 2, Seq: 1, Key: "w", Body: body(Wire{Boot: 7})})
	if d, _ := tab.digest(nodeA); len(d.Instances) != 0 || d.Wire.Boot != 7 {
		t.Errorf("got %+v", d)
	}
}

// A restarted process publishes its instances piece by piece, and may freeze in between. The node's
// previous instances remain visible until all new pieces have arrived.
func TestPreviousInstancesRemainUntilTheNewBootIsComplete(t *testing.T) {
	put := func(tab table, boot uint64, d Digest, left int) {
		bodies, err := split(d, maxPieces)
		if err != nil {
			t.Fatal(err)
		}
		for n, key := range slices.Backward(slices.Sorted(maps.Keys(bodies))) { // "w" first
			if n >= left {
				tab.merge(piece{Node: nodeA, Boot: boot, Seq: 1, Key: key, Body: bodies[key]})
			}
		}
	}
	one := Digest{Instances: []Instance{{Name: "VI_1", Family: 4, VIPs: []string{"10.0.0.1"}}, {Name: "VI_2", Family: 4}}}
	two := Digest{Wire: Wire{Boot: 7}, Instances: []Instance{{Name: "VI_1", Family: 4, State: "MASTER", VIPs: []string{"10.0.0.1"}}}}
	tab := make(table)
	put(tab, 1, one, 0)
	tab.merge(piece{Node: nodeA, Boot: 2, Seq: 1, Key: partKey(3), Body: body([]byte("checks"))})
	for left := 2; left > 0; left-- {
		put(tab, 2, two, left)
		if d, _ := tab.digest(nodeA); !reflect.DeepEqual(d.Instances, one.Instances) || d.Wire.Boot != 7 {
			t.Errorf("%d pieces to come: %+v", left, d)
		}
	}
	put(tab, 2, two, 0)
	if d, _ := tab.digest(nodeA); !reflect.DeepEqual(d.Instances, two.Instances) {
		t.Errorf("at last: %+v", d.Instances)
	}
}

func TestMergeDoesNotDependOnOrderOrRepeats(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	var pieces []piece
	for boot := uint64(1); boot <= 2; boot++ {
		for seq := uint64(1); seq <= 6; seq++ {
			for _, node := range []string{nodeA, nodeB} {
				pieces = append(pieces, piece{
					Node: node, Boot: boot, Seq: seq, Key: fmt.Sprintf("i/4/VI_%d", seq%3),
					AsOf: int64(seq), Body: body(Instance{Name: fmt.Sprintf("VI_%d", seq%3), Family: 4, Priority: int(seq)}),
				})
			}
		}
	}
	want := make(table)
	for _, p := range pieces {
		want.merge(p)
	}
	for range 200 {
		got := make(table)
		shuffled := append(slices.Clone(pieces), pieces[:rng.IntN(len(pieces))]...)
		rng.Shuffle(len(shuffled), func(i, j int) { shuffled[i], shuffled[j] = shuffled[j], shuffled[i] })
		for _, p := range shuffled {
			got.merge(p)
		}
		if diff := cmp.Diff(want.all(nodeA), got.all(nodeA)); diff != "" {
			t.Fatal(diff)
		}
	}
}

func TestBoundsOfTheTable(t *testing.T) {
	tab := make(table)
	if tab.merge(piece{Node: "short", Boot: 1, Seq: 1, Key: "w"}) {
		t.Error("a node ID that is not a UUID is accepted")
	}
	if tab.merge(piece{Node: nodeA, Boot: 1, Seq: 1, Key: "w", Body: make([]byte, maxPiece+1)}) {
		t.Error("a body that is too long is accepted")
	}
	for n := range maxPieces + 10 {
		tab.merge(piece{Node: nodeA, Boot: 1, Seq: uint64(n + 1), Key: fmt.Sprintf("i/4/%d", n)})
	}
	if n := len(tab[nodeA].pieces); n != maxPieces {
		t.Errorf("%d pieces of one node", n)
	}
	for n := range maxNodes + 10 {
		tab.merge(piece{Node: fmt.Sprintf("%036d", n), Boot: 1, Seq: 1, Key: "w"})
	}
	if len(tab) != maxNodes {
		t.Errorf("%d nodes", len(tab))
	}
}

func sample() Digest {
	since := time.Date(2026, 1, 2, 3, 4, 5, 6000000, time.UTC)
	d := Digest{Wire: Wire{Boot: 42, Port: 7947, SaysAH: true, MACs: []string{"02:00:00:00:00:01"}}}
	for n := range 3 {
		i := Instance{
			Name: fmt.Sprintf("VI_%d", n), Family: 4, VRID: n + 1, Interface: "eth0", State: "BACKUP", Priority: 100, Effective: 97,
			Owner: netip.MustParseAddr("10.0.0.11"), Source: netip.MustParseAddr("10.0.0.12"), Since: since, Verdict: "vetoed", Reason: "chk_nginx: exit 1",
		}
		for v := range 150 {
			i.VIPs = append(i.VIPs, fmt.Sprintf("10.%d.0.%d/24", n, v))
		}
		d.Instances = append(d.Instances, i)
	}
	return d
}

func tableOf(t *testing.T, d Digest) table {
	t.Helper()
	bodies, err := split(d, maxPieces)
	if err != nil {
		t.Fatal(err)
	}
	tab, seq := make(table), uint64(0)
	for k, b := range bodies {
		seq++
		p := piece{Node: nodeA, Boot: 1, Seq: seq, Key: k, AsOf: 1000, Body: b}
		raw, err := json.Marshal(p)
		if err != nil || len(raw) > maxPiece+100 {
			t.Fatalf("piece %s has %d bytes, %v", k, len(raw), err)
		}
		tab.merge(p)
	}
	return tab
}

func TestDigestRoundTripsThroughPieces(t *testing.T) {
	want := sample()
	got, asOf := tableOf(t, want).digest(nodeA)
	if diff := cmp.Diff(want, got, cmpopts.EquateComparable(netip.Addr{})); diff != "" {
		t.Error(diff)
	}
	if asOf.UnixMilli() != 1000 {
		t.Errorf("as of %v", asOf)
	}
}

func TestLongNamesAreRefusedAndLongReasonsCut(t *testing.T) {
	d := sample()
	d.Instances[0].Reason = strings.Repeat("ä", 500)
	got, _ := tableOf(t, d).digest(nodeA)
	if r := got.Instances[0].Reason; len(r) > maxReason || !strings.HasPrefix(r, "ää") || strings.ContainsRune(r, '\uFFFD') {
		t.Errorf("reason of %d bytes %q", len(r), r)
	}
	d.Instances[0].Name = strings.Repeat("x", 300)
	if _, err := split(d, maxPieces); err == nil {
		t.Error("a name of 300 bytes is accepted")
	}
}

func TestOnlyChangesAreSent(t *testing.T) {
	d := sample()
	held := tableOf(t, d)[nodeA].pieces
	changed := sample()
	changed.Instances[1].State = "MASTER"
	shrunk := sample()
	shrunk.Instances = shrunk.Instances[:2]
	for _, c := range []struct {
		name    string
		next    Digest
		changed []string
		gone    int
	}{
		{"nothing", d, nil, 0},
		{"a state", changed, []string{"i/4/VI_1"}, 0},
		{"an instance gone, with its VIPs", shrunk, []string{"w"}, 5},
	} {
		bodies, err := split(c.next, maxPieces)
		if err != nil {
			t.Fatal(err)
		}
		ch, gone := difference(held, bodies)
		if !slices.Equal(ch, c.changed) || len(gone) != c.gone {
			t.Errorf("%s: changed %v, gone %v", c.name, ch, gone)
		}
	}
}

func TestTombstonesRemove(t *testing.T) {
	tab := make(table)
	tab.merge(piece{Node: nodeA, Boot: 1, Seq: 1, Key: "i/4/VI_1", Body: body(Instance{Name: "VI_1", Family: 4})})
	tab.merge(piece{Node: nodeA, Boot: 1, Seq: 2, Key: "i/4/VI_1"})
	if tab.merge(piece{Node: nodeA, Boot: 1, Seq: 1, Key: "i/4/VI_1", Body: body(Instance{Name: "VI_1", Family: 4})}) {
		t.Error("a late copy brought it back")
	}
	if d, _ := tab.digest(nodeA); len(d.Instances) != 0 {
		t.Errorf("got %+v", d.Instances)
	}
}

func TestSameNameInBothFamilies(t *testing.T) {
	want := Digest{Instances: []Instance{
		{Name: "VI", Family: 4, VIPs: []string{"10.0.0.1/24"}},
		{Name: "VI", Family: 6, VIPs: []string{"2001:db8::1/64"}},
	}}
	got, _ := tableOf(t, want).digest(nodeA)
	if diff := cmp.Diff(want, got, cmpopts.EquateComparable(netip.Addr{})); diff != "" {
		t.Error(diff)
	}
}

func TestChangeOfOnePieceDecodesOnlyThatPiece(t *testing.T) {
	const count = 250
	tab, seq := make(table), uint64(0)
	put := func(n int, state string) {
		i := Instance{Name: fmt.Sprintf("VI_%03d", n), Family: 4, State: state, Interface: "eth0", Reason: "startup"}
		seq++
		tab.merge(piece{Node: nodeA, Boot: 1, Seq: seq, Key: "i/" + instanceKey(i), Body: body(i)})
	}
	for n := range count {
		put(n, "BACKUP")
	}
	before, _ := tab.digest(nodeA)
	allocations := testing.AllocsPerRun(10, func() {
		put(7, "MASTER")
		tab.digest(nodeA)
	})
	if allocations > 2*count {
		t.Errorf("a change to one of %d instances took %.0f allocations", count, allocations)
	}
	after, _ := tab.digest(nodeA)
	if len(after.Instances) != count || after.Instances[7].State != "MASTER" || before.Instances[7].State != "BACKUP" {
		t.Errorf("%d instances, and the changed one went from %+v to %+v", len(after.Instances), before.Instances[7], after.Instances[7])
	}
}

func TestOnlyALargeClusterStopsRelaying(t *testing.T) {
	for nodes, want := range map[int64]int{manyNodes: 2 * maxRelayQueue, manyNodes + 1: maxRelayQueue} {
		m := &Mesh{queue: &memberlist.TransmitLimitedQueue{NumNodes: func() int { return int(nodes) }}}
		m.alive.Store(nodes)
		for n := range 2 * maxRelayQueue {
			if !m.isBacklogged() {
				m.broadcastLocked(piece{Node: nodeA, Key: fmt.Sprint("i/4/VI_", n)})
			}
		}
		if got := m.queue.NumQueued(); got != want {
			t.Errorf("%d nodes queue %d pieces, want %d", nodes, got, want)
		}
	}
}
