package lvs_test

import (
	"net/netip"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/google/go-cmp/cmp"

	"github.com/keepmesh/keepmesh/lvs"
)

// tables draws tables from a small set of services and destinations, so that two tables overlap.
func tables() *rapid.Generator[*lvs.Table] {
	return rapid.Custom(func(t *rapid.T) *lvs.Table {
		table := &lvs.Table{}
		for port := range uint16(4) {
			if !rapid.Bool().Draw(t, "service") {
				continue
			}
			e := lvs.Entry{
				Key:       lvs.AddrKey(lvs.TCP, addr("10.0.0.1"), 80+port),
				Scheduler: rapid.SampledFrom([]string{"rr", "wlc"}).Draw(t, "scheduler"),
				Netmask:   0xffffffff}
			for n := range byte(6) {
				if rapid.Bool().Draw(t, "dest") {
					e.Dests = append(e.Dests, lvs.Dest{
						Addr: netip.AddrFrom4([4]byte{192, 0, 2, n}), Port: 80,
						Weight:  rapid.Int32Range(0, 2).Draw(t, "weight"),
						Forward: lvs.Forward{Method: rapid.SampledFrom([]lvs.Method{lvs.NAT, lvs.DR}).Draw(t, "method")},
					})
				}
			}
			e.Dests = rapid.Permutation(e.Dests).Draw(t, "order")
			table.Entries = append(table.Entries, e)
		}
		table.Entries = rapid.Permutation(table.Entries).Draw(t, "entries")
		return table
	})
}

// kernel models the IPVS table by key. It rejects the operations that the kernel would reject.
type kernel map[lvs.Key]*lvs.Entry

func (k kernel) apply(t *rapid.T, ops []lvs.Op) {
	for _, op := range ops {
		e := k[op.Service.Key]
		at := -1
		if e != nil {
			at = slices.IndexFunc(e.Dests, func(d lvs.Dest) bool { return d.Addr == op.Dest.Addr && d.Port == op.Dest.Port })
		}
		fits := map[lvs.OpKind]bool{
			lvs.OpNewService: e == nil, lvs.OpSetService: e != nil, lvs.OpDelService: e != nil,
			lvs.OpNewDest: e != nil && at < 0, lvs.OpSetDest: at >= 0, lvs.OpDelDest: at >= 0,
		}[op.Kind]
		if !fits {
			t.Fatalf("%s does not fit the table", op)
		}
		switch op.Kind {
		case lvs.OpNewService:
			k[op.Service.Key] = &lvs.Entry{Service: *op.Service}
		case lvs.OpSetService:
			e.Service = *op.Service
		case lvs.OpDelService:
			delete(k, op.Service.Key)
		case lvs.OpNewDest:
			e.Dests = append(e.Dests, op.Dest)
		case lvs.OpSetDest:
			e.Dests[at] = op.Dest
		case lvs.OpDelDest:
			e.Dests = slices.Delete(e.Dests, at, at+1)
		case lvs.OpFlush, lvs.OpSetTimeouts: // these have no service
		}
	}
}

func load(table *lvs.Table) kernel {
	k := kernel{}
	for i := range table.Entries {
		e := table.Entries[i]
		e.Dests = slices.Clone(e.Dests)
		k[e.Key] = &e
	}
	return k
}

// shown returns the table in a form that does not depend on order.
func (k kernel) shown() map[string][]string {
	out := map[string][]string{}
	for _, e := range k {
		dests := []string{}
		for i := range e.Dests {
			dests = append(dests, e.Dests[i].String())
		}
		slices.Sort(dests)
		out[e.Service.String()] = dests
	}
	return out
}

func TestDiffTransformsOneTableIntoAnother(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		have, want := tables().Draw(t, "have"), tables().Draw(t, "want")
		k := load(have)
		k.apply(t, lvs.Diff(have, want, func(lvs.Key) bool { return true }))
		if diff := cmp.Diff(load(want).shown(), k.shown()); diff != "" {
			t.Fatal(diff)
		}
	})
}

func TestDiffLeavesForeignServicesAlone(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		have, want := tables().Draw(t, "have"), tables().Draw(t, "want")
		k := load(have)
		k.apply(t, lvs.Diff(have, want, nil))
		expected := load(want)
		for key, e := range load(have) {
			if expected[key] == nil {
				expected[key] = e
			}
		}
		if diff := cmp.Diff(expected.shown(), k.shown()); diff != "" {
			t.Fatal(diff)
		}
	})
}

func TestDiffOfEqualTablesIsEmpty(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		table := tables().Draw(t, "table")
		again := &lvs.Table{}
		for _, e := range table.Entries {
			e.Dests = rapid.Permutation(e.Dests).Draw(t, "order")
			e.Flags |= 2 // a flag that the kernel sets
			again.Entries = append(again.Entries, e)
		}
		if ops := lvs.Diff(again, table, func(lvs.Key) bool { return true }); len(ops) != 0 {
			t.Fatalf("%v", ops)
		}
	})
}

func TestDiffAcceptsTheKernelsMethodForALocalServer(t *testing.T) {
	s := lvs.Service{Key: lvs.MarkKey(1, lvs.IPv4), Scheduler: "rr"}
	d := lvs.Dest{Addr: addr("192.0.2.1"), Forward: lvs.Forward{Method: lvs.DR}}
	want := &lvs.Table{Entries: []lvs.Entry{{Service: s, Dests: []lvs.Dest{d}}}}
	d.Forward.Method = lvs.Local
	have := &lvs.Table{Entries: []lvs.Entry{{Service: s, Dests: []lvs.Dest{d}}}}
	if ops := lvs.Diff(have, want, nil); len(ops) != 0 {
		t.Errorf("%v", ops)
	}
}

// A table that changed while it was read may have a destination twice.
func TestDiffNeverRemovesAWantedDestination(t *testing.T) {
	s := lvs.Service{Key: lvs.MarkKey(1, lvs.IPv4), Scheduler: "rr"}
	d := func(n byte) lvs.Dest { return lvs.Dest{Addr: netip.AddrFrom4([4]byte{192, 0, 2, n}), Port: 80} }
	want := &lvs.Table{Entries: []lvs.Entry{{Service: s, Dests: []lvs.Dest{d(1), d(2)}}}}
	have := &lvs.Table{Entries: []lvs.Entry{{Service: s, Dests: []lvs.Dest{d(1), d(1), d(2), d(2), d(3), d(3)}}}}
	ops := lvs.Diff(have, want, nil)
	if len(ops) != 1 || ops[0].String() != "-d -f 1 -r 192.0.2.3:80" {
		t.Errorf("%v", ops)
	}
}
