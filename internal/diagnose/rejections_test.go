package diagnose

import (
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/reasoncode"
	"github.com/keepmesh/keepmesh/vrrp/packet"
)

// Every node reports rejected adverts as such, and names the setting that must match. No node blames
// a firewall.
func TestRejectedAdvertsAreNotLostAdverts(t *testing.T) {
	for cause, advice := range map[string]string{
		"another authentication type":    "Use the same authentication on all nodes",
		"wrong password":                 "Use the same authentication on all nodes",
		"wrong VRRP version":             "Use the same vrrp_version",
		"another advertisement interval": "Use the same advert_int on all nodes",
		"wrong checksum":                 "the last came from lb1 (10.0.0.1)",
	} {
		in := three()
		deaf := in.Self
		i := &deaf.Instances[0]
		i.Refused, i.Refuser, i.RefusedAt = []ipc.Refusal{{Cause: cause, Count: 14}}, "10.0.0.1", deaf.AsOf
		i.Verdict, i.VerdictText = "vetoed", "vetoed: no advert on the LAN for 13.4s"
		i.VerdictCode = reasoncode.VerdictLANSilent
		in.Self, in.Others = in.Others[1], []status.Node{in.Others[0], deaf}
		for _, asked := range []Input{in, {Self: deaf, Others: []status.Node{in.Self}, Now: now}} {
			text := strings.Join(Assemble(asked).Warnings, "\n")
			if want := "VI_1 on lb2 rejected 14 adverts (" + cause; !strings.Contains(strings.ReplaceAll(text, phrase.NoBreak, " "), want) || !strings.Contains(text, advice) || strings.Contains(text, unheard) {
				t.Errorf("%s reports for %s:\n%s", asked.Self.Name, cause, text)
			}
		}
		i.Refused = append(i.Refused, ipc.Refusal{Cause: "wrong length", Count: 3, AgeMS: 20_000}) // fixed since
		if text := strings.Join(Assemble(in).Warnings, "\n"); !strings.Contains(text, advice) || strings.Contains(text, "length") {
			t.Errorf("after another cause was fixed:\n%s", text)
		}
		i.RefusedAt = now.Add(-time.Minute)
		if text := strings.Join(Assemble(in).Warnings, "\n"); strings.Contains(text, "rejected") || strings.Contains(text, advice) || !strings.Contains(text, unheard) {
			t.Errorf("a minute later:\n%s", text)
		}
	}
}

// A node without auth_type AH does not even see the adverts of a node that has it. That must not be
// blamed on a firewall.
func TestProtocolMismatchIsNotPacketLoss(t *testing.T) {
	for _, c := range []struct {
		own, holders int
		want         string
	}{
		{packet.ProtocolAH, packet.ProtocolVRRP, "VI_1 on lb2: vetoed: lb2 has auth_type AH and lb1 does not"},
		{packet.ProtocolVRRP, packet.ProtocolAH, "VI_1 on lb2: vetoed: lb1 has auth_type AH and lb2 does not"},
		{packet.ProtocolVRRP, packet.ProtocolVRRP, unheard},
	} {
		in := three()
		own, holder := &in.Self.Instances[0], &in.Others[1].Instances[0]
		own.Protocol, holder.Protocol = c.own, c.holders
		own.Verdict, own.VerdictText = "vetoed", "vetoed: no advert on the LAN for 13.4s, lb1 holds it"
		own.VerdictCode = reasoncode.VerdictLANSilent
		lb1 := Input{Self: in.Others[1], Others: []status.Node{in.Self}, Now: now}
		for _, asked := range []Input{in, lb1} {
			s := Assemble(asked)
			text := strings.Join(s.Warnings, "\n")
			if !strings.Contains(text, c.want) || strings.Contains(text, unheard) != (c.want == unheard) || strings.Contains(text, "preflight") != (c.want == unheard) {
				t.Errorf("%s reports for protocols %d and %d:\n%s", asked.Self.Name, c.own, c.holders, text)
			}
		}
		if text := Assemble(in).Instances[0].Fencing.Text; strings.Contains(text, "no advert on the LAN") != (c.want == unheard) {
			t.Errorf("explain would say %q", text)
		}
		own.State = "MASTER"
		if text := strings.Join(Assemble(in).Warnings, "\n"); strings.Contains(text, "at once: lb2 hears") != (c.want == unheard) {
			t.Errorf("for two holders with protocols %d and %d:\n%s", c.own, c.holders, text)
		}
	}
}

// The start time of an unreachable holder comes from gossip, and does not move as the report ages.
func TestSinceOfUnreachableHolderIsStable(t *testing.T) {
	in := three()
	in.Others[1].Live, in.Others[1].AsOf = false, now.Add(-30*time.Second)
	in.Others[1].Instances[0].Since = now.Add(-time.Minute)
	in.Self.Instances[0].Heard[0].Priority, in.Self.Instances[0].Heard[1].Priority = 150, 150
	for range 2 {
		if i := Assemble(in).Instances[0]; i.Owner != "lb1" || !i.OwnerSince.Equal(now.Add(-time.Minute)) {
			t.Errorf("%q has held since %s, now is %s", i.Owner, i.OwnerSince, in.Now)
		}
		in.Now = in.Now.Add(time.Minute)
		in.Self.AsOf = in.Now
	}
}

// unheard is how an alarm describes a silent LAN.
const unheard = "lb2 gets no adverts from lb1"
