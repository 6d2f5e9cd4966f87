package dbus

import (
	"fmt"
	"testing"

	"github.com/godbus/dbus/v5"
)

func TestPropertiesAreReadOnly(t *testing.T) {
	p := properties{"a.b", func() map[string]dbus.Variant { return map[string]dbus.Variant{"Name": dbus.MakeVariant("x")} }}
	for _, row := range []struct {
		method, of, name, want string
	}{
		{"Get", "a.b", "Name", `["x"]`},
		{"Get", "a.c", "Name", "No such interface “a.c”"},
		{"Get", "a.b", "Size", "No such property “Size”"},
		{"GetAll", "a.b", "", `[map[Name:"x"]]`},
		{"GetAll", "a.c", "", "No such interface “a.c”"},
		{"Set", "a.b", "Name", "Property “Name” is not writable"},
		{"Set", "a.b", "Size", "No such property “Size”"},
		{"Set", "a.c", "Name", "No such interface “a.c”"},
	} {
		out, err := call{p.calls()[row.method]}.Call(row.of, row.name)
		got := fmt.Sprint(out)
		if err != nil {
			got = err.Error()
		}
		if got != row.want {
			t.Errorf("%s %s %s: %s, want %s", row.method, row.of, row.name, got, row.want)
		}
	}
}
