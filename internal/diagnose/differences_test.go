package diagnose

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestPoliciesThatDifferAreNamed(t *testing.T) {
	in := three()
	if text := strings.Join(Assemble(in).Warnings, "\n"); strings.Contains(text, "fencing_policy") {
		t.Errorf("with one policy: %s", text)
	}
	in.Others[1].Instances[0].Policy = "quorum"
	in.Others[0].Instances[0].Policy = "" // as known from gossip only
	want := "The fencing_policy of VI_1 is quorum on lb1 but availability on lb2."
	if text := strings.Join(Assemble(in).Warnings, "\n"); !strings.Contains(text, want) {
		t.Errorf("got %s", text)
	}
}

func TestMulticastBesideUnicastIsNamed(t *testing.T) {
	in := three()
	in.Self.Instances[0].Unicast = []string{"10.0.0.1", "10.0.0.3"}
	want := "VI_1 sends adverts by unicast on lb2 but by multicast on lb1, so neither hears the other"
	if text := strings.Join(Assemble(in).Warnings, "\n"); !strings.Contains(text, want) {
		t.Errorf("got %s", text)
	}
	in.Others[1].Instances[0].Unicast = []string{"10.0.0.2", "10.0.0.3"}
	if text := strings.Join(Assemble(in).Warnings, "\n"); strings.Contains(text, "unicast_peer") {
		t.Errorf("with the same on both: %s", text)
	}
}

func TestAddressOnOneNodeIsNamed(t *testing.T) {
	in := three()
	in.Others[0].Live = true
	in.Others[1].Instances[0].VIPs = []string{"10.0.0.100/24", "10.0.0.102/24"}
	s := Assemble(in)
	want := "10.0.0.102 of VI_1 is configured on lb1 but not on lb2 and lb3"
	if text := strings.Join(s.Warnings, "\n"); !strings.Contains(text, want) || s.Code() != 1 {
		t.Errorf("code %d, got %s", s.Code(), text)
	}
	// All addresses were changed on the holder, but it is still one virtual router.
	in.Others[1].Instances[0].VIPs = []string{"10.0.0.103/24"}
	s = Assemble(in)
	if text := strings.Join(s.Warnings, "\n"); !strings.Contains(text, "10.0.0.100 of VI_1 is configured on lb2 and lb3 but not on lb1, so it is unreachable while lb1 holds VI_1") {
		t.Errorf("for the previous address: %s", text)
	}
	if found := s.Meant("10.0.0.100"); len(found) != 1 || len(s.Named("10.0.0.100")) != 0 {
		t.Errorf("the previous address matches %d instances", len(found))
	}
	if len(s.Instances) != 1 || !cmp.Equal(s.Instances[0].VIPs, []string{"10.0.0.103/24"}) {
		t.Errorf("%d instances, held are %v", len(s.Instances), s.Instances[0].VIPs)
	}
	// An instance that no other node has.
	alone := inst("MASTER", 100, "10.0.0.1")
	alone.Name, alone.VRID, alone.VIPs = "VI_9", 9, []string{"10.0.0.9/24"}
	in.Others[1].Instances = append(in.Others[1].Instances, alone)
	want = "VI_9 (10.0.0.9) is configured only on lb1"
	if text := strings.Join(Assemble(in).Warnings, "\n"); !strings.Contains(text, want) {
		t.Errorf("got %s", text)
	}
}
