package settings

import (
	"encoding"
	"net/netip"
	"reflect"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/netif"
	"github.com/keepmesh/keepmesh/vrrp"
)

// TestNothingIsLostInTheMemoryFile walks the whole type: gob would lose a
// pointer to a zero value, and skips fields that are not exported.
func TestNothingIsLostInTheMemoryFile(t *testing.T) {
	seen := map[reflect.Type]bool{}
	marshaler := reflect.TypeFor[encoding.BinaryMarshaler]()
	var walk func(path string, of reflect.Type)
	walk = func(path string, of reflect.Type) {
		if seen[of] || of.Implements(marshaler) {
			return
		}
		seen[of] = true
		switch of.Kind() {
		case reflect.Pointer:
			if of.Elem().Kind() != reflect.Struct {
				t.Errorf("%s is a %s: its zero would arrive as nil", path, of)
			}
			walk(path, of.Elem())
		case reflect.Slice, reflect.Array, reflect.Map:
			walk(path+"[]", of.Elem())
		case reflect.Interface, reflect.Func, reflect.Chan:
			t.Errorf("%s is a %s, which gob cannot encode", path, of)
		case reflect.Struct:
			for f := range of.Fields() {
				if !f.IsExported() {
					t.Errorf("%s.%s is not exported", path, f.Name)
				}
				walk(path+"."+f.Name, f.Type)
			}
		default: // encoded as it is
		}
	}
	walk("VRRP", reflect.TypeFor[VRRP]())
	walk("Control", reflect.TypeFor[Control]())
	if len(seen) < 10 {
		t.Errorf("only %d types were seen", len(seen))
	}
}

func TestSettingsRoundTrip(t *testing.T) {
	want := VRRP{
		Gen: 3,
		Router: vrrp.Config{Instances: []vrrp.InstanceConfig{{
			Name: "A", Key: vrrp.Key{Family: 4, VRID: 1, Interface: "eth0"}, Source: netip.MustParseAddr("10.0.0.1"),
			Trackers: []vrrp.Track{{ID: "link:eth0"}},
		}}},
		Instances: []*Instance{{
			AuthPass: []byte("12345678"), HMAC: &HMAC{},
			VIPs: []netif.Address{netif.VIP(netip.MustParsePrefix("10.0.0.100/32"), "eth0")},
		}},
	}
	f, err := ipc.Memfile("test", &want)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	var got VRRP
	if err := ipc.ReadMemfile(f, &got); err != nil {
		t.Fatal(err)
	}
	opts := cmp.Options{cmpopts.EquateComparable(netip.Addr{}, netip.Prefix{}), cmpopts.EquateEmpty()}
	if diff := cmp.Diff(want, got, opts); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
