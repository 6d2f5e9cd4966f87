package mesh

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
)

// many returns instances like those of a large site: a few per VRID, with one address each.
func many(count int) []Instance {
	var out []Instance
	since := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	for n := range count {
		out = append(out, Instance{
			Name: fmt.Sprintf("VI_%04d", n), Family: 4, VRID: n%255 + 1, Interface: fmt.Sprintf("eth0.%d", n/255), State: "BACKUP", Priority: 100, Effective: 97,
			Owner: netip.MustParseAddr("10.0.0.11"), Source: netip.MustParseAddr("10.0.0.12"), Since: since.Add(time.Duration(n) * 1234567 * time.Nanosecond),
			VIPs: []string{fmt.Sprintf("10.%d.%d.1/24", n/250, n%250)},
		})
	}
	return out
}

// A node may have more cloud interfaces than fit into one message.
func TestAllCloudInterfacesOfANodeFit(t *testing.T) {
	d := Digest{Wire: Wire{Boot: 42, Port: 7947, Maintenance: &Maintenance{Reason: strings.Repeat("x", maxReason)}}, Instances: many(3)}
	for n := range 40 {
		d.Wire.Cloud = append(d.Wire.Cloud, CloudEnd{Provider: "aws", Interface: fmt.Sprintf("ens%d", n), Target: fmt.Sprintf("eni-%017x", n), Ready: true})
	}
	bodies, err := split(d, maxPieces)
	if err != nil {
		t.Fatal(err)
	}
	tab := make(table)
	for key, body := range bodies {
		if !tab.merge(piece{Node: nodeA, Boot: 1, Seq: 1, Key: key, Body: body}) {
			t.Errorf("piece %s of %d bytes is refused", key, len(body))
		}
	}
	got, _ := tab.digest(nodeA)
	if diff := cmp.Diff(d, got, cmpopts.EquateComparable(netip.Addr{})); diff != "" {
		t.Error(diff)
	}
}

func TestAllOfAThousandInstancesFit(t *testing.T) {
	const checks = 256 // parts that PublishFound may take
	doubtful := many(1000)
	for n := range doubtful {
		doubtful[n].Name = fmt.Sprintf("VI_of_the_customer_%04d_in_the_second_hall", n)
		doubtful[n].Verdict = "vetoed"
		doubtful[n].Reason = "no advert on the LAN for 3.6s, lb1 holds it (the address answers on the LAN); no member hears it on the LAN"
	}
	long := many(1000)
	for n := range 100 {
		long[7].VIPs = append(long[7].VIPs, fmt.Sprintf("2001:db8:%x::%x/64", n*7919, n*104729%65536))
	}
	for name, instances := range map[string][]Instance{"usual": many(1000), "in doubt": doubtful, "one with many addresses": long, "2000": many(2000)} {
		d := Digest{Wire: Wire{Boot: 42, Port: 7947}, Instances: instances}
		bodies, err := split(d, maxPieces-checks)
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		tab := make(table)
		for key, body := range bodies {
			if !tab.merge(piece{Node: nodeA, Boot: 1, Seq: 1, Key: key, Body: body}) {
				t.Errorf("%s: piece %s of %d bytes is refused", name, key, len(body))
			}
		}
		got, _ := tab.digest(nodeA)
		if diff := cmp.Diff(d, got, cmpopts.EquateComparable(netip.Addr{})); diff != "" {
			t.Errorf("%s: %s", name, diff)
		}
		d.Instances[500].State = "MASTER"
		next, err := split(d, maxPieces-checks)
		if err != nil {
			t.Fatal(err)
		}
		if changed, gone := difference(tab[nodeA].pieces, next); len(changed) != 1 || len(gone) != 0 {
			t.Errorf("%s: one state change is sent as %v, %v", name, changed, gone)
		}
	}
}

// An instance that no longer fits into its pack gets its own pieces. While both messages are in
// flight, the instance appears once, in its newest state.
func TestInstanceNeverAppearsTwice(t *testing.T) {
	pack := func(seq uint64, state string) piece {
		packs, rest, err := packAll([]Instance{{Name: "VI_1", Family: 4, State: state}})
		if err != nil || len(packs) != 1 || len(rest) != 0 {
			t.Fatal(packs, rest, err)
		}
		for key, body := range packs {
			return piece{Node: nodeA, Boot: 1, Seq: seq, Key: key, Body: body}
		}
		return piece{}
	}
	alone := piece{Node: nodeA, Boot: 1, Seq: 5, Key: "i/4/VI_1", Body: body(Instance{Name: "VI_1", Family: 4, State: "FAULT"})}
	for seq, want := range map[uint64]string{4: "FAULT", 6: "MASTER"} {
		tab := make(table)
		tab.merge(alone)
		tab.merge(pack(seq, "MASTER"))
		if d, _ := tab.digest(nodeA); len(d.Instances) != 1 || d.Instances[0].State != want {
			t.Errorf("message %d: %+v, want %s", seq, d.Instances, want)
		}
	}
}

func TestDamagedPackIsSkipped(t *testing.T) {
	tab := make(table)
	for n, text := range []string{`"AAAA"`, `{}`, `"` + strings.Repeat("z", 40) + `"`} {
		tab.merge(piece{Node: nodeA, Boot: 1, Seq: 1, Key: fmt.Sprintf("p/%02x", n), Body: []byte(text)})
	}
	if d, _ := tab.digest(nodeA); len(d.Instances) != 0 {
		t.Errorf("got %+v", d.Instances)
	}
}

func BenchmarkThousandInstances(b *testing.B) {
	d := Digest{Instances: many(1000)}
	for b.Loop() {
		if _, err := split(d, 700); err != nil {
			b.Fatal(err)
		}
	}
}
