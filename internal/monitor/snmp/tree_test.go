package snmp

import (
	"reflect"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/monitor/agentx"
)

// sample returns a tree of a few columns with some absent cells, and all its objects in order.
func sample(r *rapid.T) (*tree, []agentx.VarBind) {
	t := &tree{}
	var all []agentx.VarBind
	for _, id := range rapid.Permutation([]uint32{0, 1, 2, 3, 4, 5}).Draw(r, "columns") {
		there := rapid.SliceOfN(rapid.Bool(), 0, 4).Draw(r, "rows")
		rows, root := numbered(len(there)), oid{1, 3, id}
		for n := range rows {
			if there[n] {
				all = append(all, agentx.VarBind{Name: root.Add(rows[n]...), Value: integer(n)})
			}
		}
		t.columns = append(t.columns, column{root: root, index: rows, get: func(row int) value { return when(there[row], integer(row)) }})
	}
	t.sort()
	slices.SortFunc(all, func(a, b agentx.VarBind) int { return a.Name.Compare(b.Name) })
	return t, all
}

// Next agrees with a linear search through all objects.
func TestNextMatchesLinearSearch(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		tree, all := sample(t)
		name := func(what string) oid {
			return append(oid{1, 3, rapid.Uint32Range(0, 6).Draw(t, what)}, rapid.SliceOfN(rapid.Uint32Range(0, 5), 0, 2).Draw(t, what)...)
		}
		start, end, include := name("start"), name("end"), rapid.Bool().Draw(t, "itself")
		if rapid.Bool().Draw(t, "to the end") {
			end = nil
		}
		want := ""
		for _, v := range all {
			c := v.Name.Compare(start)
			if c > 0 || include && c == 0 {
				if end == nil || v.Name.Compare(end) < 0 {
					want = v.Name.String()
				}
				break
			}
		}
		got := ""
		if v, ok := tree.Next(start, include, end); ok {
			got = v.Name.String()
		}
		if got != want {
			t.Fatalf("the next of %v (itself: %v) before %v is %q, want %q of %v", start, include, end, got, want, all)
		}
	})
}

func TestGetDistinguishesAnUnknownObjectFromAMissingRow(t *testing.T) {
	tree := &tree{columns: []column{{root: oid{1, 2}, index: numbered(2), get: func(row int) value { return when(row == 0, integer(5)) }}}}
	for _, x := range []struct {
		name oid
		want agentx.Type
	}{{oid{1, 2, 1}, agentx.Integer}, {oid{1, 2, 2}, agentx.NoSuchInstance}, {oid{1, 2, 3}, agentx.NoSuchInstance}, {oid{1, 3, 1}, agentx.NoSuchObject}, {oid{1}, agentx.NoSuchObject}} {
		if got := tree.Get(x.name); got.Type != x.want {
			t.Errorf("%v has type %d, want %d", x.name, got.Type, x.want)
		}
	}
}

// The values are those of keepalived 2.2.7, with and without an smtp_server.
func TestMailRelay(t *testing.T) {
	for name, c := range map[string]struct {
		server  *config.SMTPServer
		timeout time.Duration
		want    [3]value
	}{
		"none":               {nil, config.DefaultSMTPTimeout, [3]value{integer(2), octets(make([]byte, 4)), gauge(0)}},
		"none but a timeout": {nil, 5 * time.Second, [3]value{integer(2), octets(make([]byte, 4)), gauge(5)}},
		"one":                {&config.SMTPServer{Host: "127.0.0.1"}, config.DefaultSMTPTimeout, [3]value{integer(1), octets([]byte{127, 0, 0, 1}), gauge(30)}},
	} {
		v := View{Model: &config.Config{Global: config.Global{SMTPServer: c.server, SMTPConnectTimeout: c.timeout}}, Snapshot: &ipc.Snapshot{}}
		v.Serves.VRRP = true
		tree := build(v)
		for n, want := range c.want {
			if got := tree.Get(keepalived.Add(1, 3, uint32(n+1), 0)); !reflect.DeepEqual(got, want) {
				t.Errorf("%s: object %d is %+v, want %+v", name, n+1, got, want)
			}
		}
	}
}

func TestPreviousMasterIsRemembered(t *testing.T) {
	heard := []ipc.Heard{{Wire: "lan", Source: "10.0.0.2", AgeMS: 9000}, {Wire: "lan", Source: "10.0.0.3", AgeMS: 4000}, {Wire: "mesh", Source: "10.0.0.4", AgeMS: 10}}
	for _, c := range []struct {
		now  ipc.InstanceStatus
		want string
	}{
		{ipc.InstanceStatus{State: "MASTER"}, "invalid IP"},
		{ipc.InstanceStatus{State: "MASTER", Heard: heard}, "10.0.0.3"},
		{ipc.InstanceStatus{State: "BACKUP", Heard: heard, Master: "10.0.0.2"}, "10.0.0.2"},
	} {
		r := router{now: &c.now}
		if got := r.master().String(); got != c.want {
			t.Errorf("%+v: %s, want %s", c.now, got, c.want)
		}
	}
}
