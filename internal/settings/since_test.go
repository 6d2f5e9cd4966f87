package settings

import (
	"net/netip"
	"reflect"
	"slices"
	"testing"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/netif"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
)

func generation(gen int, names ...string) *VRRP {
	v := &VRRP{Gen: gen}
	for _, name := range names {
		v.Router.Instances = append(v.Router.Instances, vrrp.InstanceConfig{Name: name, Priority: 100})
		v.Instances = append(v.Instances, &Instance{TTL: 255, VIPs: []netif.Address{netif.VIP(netip.MustParsePrefix("10.0.0.100/32"), name)}})
	}
	return v
}

func TestOnlyChangedInstancesAreSent(t *testing.T) {
	old := generation(4, "a", "b", "c", "d")
	for _, c := range []struct {
		name string
		next *VRRP
		edit func(*VRRP)
		sent []string
	}{
		{"nothing changed", generation(5, "a", "b", "c", "d"), nil, nil},
		{"one is new, and moves the others", generation(5, "new", "a", "b", "c", "d"), nil, []string{"new"}},
		{"some are removed and the rest reordered", generation(5, "d", "a"), nil, nil},
		{"another priority", generation(5, "a", "b"), func(v *VRRP) { v.Router.Instances[1].Priority = 50 }, []string{"b"}},
		{"another address", generation(5, "a", "b"), func(v *VRRP) { v.Instances[0].VIPs[0].Prefix = netip.MustParsePrefix("10.0.0.101/32") }, []string{"a"}},
		{"none is left", generation(5), nil, nil},
	} {
		if c.edit != nil {
			c.edit(c.next)
		}
		short := c.next.Since(old)
		var sent []string
		for _, i := range short.Router.Instances {
			sent = append(sent, i.Name)
		}
		if !slices.Equal(sent, c.sent) || len(short.Instances) != len(sent) {
			t.Errorf("%s: %v are sent, want %v", c.name, sent, c.sent)
		}
		f, err := ipc.Memfile("test", short)
		if err != nil {
			t.Fatal(err)
		}
		var got VRRP
		if err := ipc.ReadMemfile(f, &got); err != nil {
			t.Fatal(err)
		}
		f.Close()
		if err := got.Complete(generation(3, "a")); err == nil && len(c.next.Instances) > 0 {
			t.Errorf("%s: the wrong generation was accepted as the base", c.name)
		}
		if err := got.Complete(old); err != nil {
			t.Fatal(err)
		}
		if len(got.Instances) != len(c.next.Instances) {
			t.Fatalf("%s: %d instances of %d", c.name, len(got.Instances), len(c.next.Instances))
		}
		for n := range got.Instances {
			if !reflect.DeepEqual(got.Instances[n], c.next.Instances[n]) || !reflect.DeepEqual(got.Router.Instances[n], c.next.Router.Instances[n]) {
				t.Errorf("%s: instance %d is %+v, want %+v", c.name, n, got.Instances[n], c.next.Instances[n])
			}
		}
	}
}

// A field that equal forgets would keep its old value over a reload.
func TestEqualComparesEveryField(t *testing.T) {
	everyFieldCounts(t, (*Instance).equal)
	everyFieldCounts(t, (*vrrp.InstanceConfig).Equal)
	everyFieldCounts(t, (*Places).equal)
	everyFieldCounts(t, (*speaker.PacketSettings).Same)
}

func everyFieldCounts[T any](t *testing.T, equal func(a, b *T) bool) {
	t.Helper()
	if !equal(new(T), new(T)) {
		t.Errorf("two empty %T differ", *new(T))
	}
	for n := range reflect.TypeFor[T]().NumField() {
		var a, b T
		set(reflect.ValueOf(&a).Elem().Field(n))
		if equal(&a, &b) {
			t.Errorf("%T.%s is not compared", a, reflect.TypeFor[T]().Field(n).Name)
		}
		set(reflect.ValueOf(&b).Elem().Field(n))
		if !equal(&a, &b) {
			t.Errorf("%T with the same %s differ", a, reflect.TypeFor[T]().Field(n).Name)
		}
	}
}

// set assigns a non-zero value.
func set(v reflect.Value) {
	switch v.Kind() {
	case reflect.Bool:
		v.SetBool(true)
	case reflect.Int, reflect.Int64:
		v.SetInt(1)
	case reflect.Uint8, reflect.Uint16, reflect.Uint32:
		v.SetUint(1)
	case reflect.String:
		v.SetString("x")
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
	case reflect.Struct:
		switch v.Addr().Interface().(type) {
		case *netip.Addr:
			v.Set(reflect.ValueOf(netip.MustParseAddr("10.0.0.1")))
		case *netip.Prefix:
			v.Set(reflect.ValueOf(netip.MustParsePrefix("10.0.0.0/8")))
		default:
			set(v.Field(0))
		}
	default:
		panic(v.Kind())
	}
}

func TestOnlyTheTextHasChanged(t *testing.T) {
	old := Control{Gen: 1, Bundle: config.Bundle{Dir: "/etc"}, Hooks: []Hooks{{Name: "VI_1"}}, Mesh: &config.Mesh{NodeName: "lb1"}}
	for name, change := range map[string]func(*Control){
		"":         func(c *Control) { c.Gen, c.Bundle.Dir = 2, "/srv" },
		"a hook":   func(c *Control) { c.Hooks = []Hooks{{Name: "VI_2"}} },
		"the mesh": func(c *Control) { c.Mesh = &config.Mesh{NodeName: "lb2"} },
		"servers":  func(c *Control) { c.LVS.Wanted = true },
	} {
		next := old
		next.Mesh = &config.Mesh{NodeName: "lb1"}
		change(&next)
		if got := next.SameButText(&old); got != (name == "") {
			t.Errorf("after a change of %q: %t", name, got)
		}
	}
}
