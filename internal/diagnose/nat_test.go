package diagnose

import (
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/daemon/ipc"
)

func TestAnAdvertFromTheFloatingAddressIsTheHolders(t *testing.T) {
	for _, c := range []struct {
		source           string
		priority, owners int
	}{
		{"10.0.0.100", 150, 0},
		{"10.0.0.101", 150, 0}, // of another instance
		{"10.0.0.100", 120, 2}, // a router outside the mesh with the same rule
		{"10.0.0.77", 150, 2},
	} {
		in := three()
		other := inst("MASTER", 150, "10.0.0.1")
		other.Name, other.VRID, other.VIPs = "VI_2", 52, []string{"10.0.0.101/24"}
		in.Others[1].Instances = append(in.Others[1].Instances, other)
		in.Self.Instances[0].Heard = []ipc.Heard{{Source: c.source, Wire: "lan", Priority: c.priority, AgeMS: 400}}
		s := Assemble(in)
		if got := s.Instances[0].Owners; len(got) != c.owners {
			t.Errorf("%+v: held by %v", c, got)
		}
		var text strings.Builder
		if s.Write(&text); strings.Contains(text.String(), "NAT") != (c.owners == 0) {
			t.Errorf("%+v:\n%s", c, text.String())
		}
	}
}
