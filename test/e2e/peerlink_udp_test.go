package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lab"
)

// handoverDual is the overlap that a handover may have, in ms. The successor advertises first, and
// adds its addresses while the previous holder processes that advert.
const handoverDual = 20

// clouded gives every node advert_transport udp. On n1 it uses the comment form that keepalived
// ignores.
func clouded(port string) func(int, string) string {
	return func(n int, text string) string {
		line := "advert_transport udp" + port
		if n == 1 {
			line = "#keepmesh: " + line
		}
		return strings.Replace(text, "    state BACKUP", "    state BACKUP\n    "+line, 1)
	}
}

// startClouded starts a fleet whose adverts use only the mesh, on a network that drops protocol 112
// from the start.
func (f *fleet) startClouded() {
	f.t.Helper()
	f.run(f.Switch(), "nft", "table bridge cloud { chain c { type filter hook forward priority 0; ip protocol 112 counter drop; }; }")
	for _, m := range f.nodes {
		f.start(m)
	}
	f.holds(fleetVIP, "n1")
	for _, m := range f.nodes[1:] {
		f.cluster(m, "hear n1 by the mesh", hearsByMesh)
	}
}

func hearsByMesh(s *statusOf) bool {
	i := found(s)
	return i != nil && i.State == "BACKUP" && i.Owner == "n1" && len(i.Owners) == 0 && i.Fencing.Verdict == "" && !meshSilent(i, 2000e6)
}

// Protocol 112 never passes. One node holds the address, the next takes over when it dies, and it
// preempts when it returns. No packet of protocol 112 is sent.
func TestUDPCarriesAdvertsWhereProtocol112IsDropped(t *testing.T) {
	t.Parallel()
	for name, port := range map[string]string{"the peer link's port": "", "a port of its own": " 8112"} {
		t.Run(strings.ReplaceAll(name, " ", "-"), func(t *testing.T) {
			t.Parallel()
			f := newFleet(t, fleetOptions{conf: clouded(port)})
			f.startClouded()
			if port != "" {
				// All of the instance's traffic uses that port.
				f.run(f.Switch(), "nft", fmt.Sprintf("table bridge only { chain c { type filter hook forward priority 0; "+
					"udp dport 7947 drop; udp dport %s counter; }; }", strings.TrimSpace(port)))
			}
			err := lab.Repeat(4, t.Logf, func() error {
				p := f.prober()
				f.pass(f.down(3))
				f.powerOff(f.node(1))
				p.Mark("n1 lost")
				f.holds(fleetVIP, "n2")
				f.inState(f.node(3).Host, fleetName, "BACKUP")
				f.powerOn(f.node(1))
				p.Mark("n1 back")
				f.holds(fleetVIP, "n1")
				f.cluster(f.node(2), "hear n1 by the mesh", hearsByMesh)
				r, err := p.Stop()
				if err != nil {
					t.Fatal(err)
				}
				t.Logf("two holders %d ms, none %d ms", r.DualMS, r.NoneMS)
				return f.judge(r, lab.Bounds{MaxDualMS: handoverDual, MaxNoneMS: int(f.down(2).Milliseconds()) + 300})
			})
			if err != nil {
				t.Error(err)
			}
			if sent := f.between(0, 0, "", fleetVRID); len(sent) > 0 {
				t.Errorf("%d adverts left by protocol 112, the first from %s", len(sent), sent[0].Host)
			}
			if i := f.instance(f.node(2).Host, fleetName); i == nil || i.Stats.AdvertsReceived == 0 || i.Stats.AdvertsSent == 0 {
				t.Errorf("the counters of n2: %+v", i)
			}
		})
	}
}

// A backup whose vrrp process restarts under a healthy holder waits to hear from the members before
// it may take over, however short its timer is.
func TestUDPBackupThatRestartsDoesNotTakeOver(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{advert: "0.1", conf: clouded("")})
	f.startClouded()
	p := f.prober()
	f.stop(f.node(2).proc)
	f.start(f.node(2))
	f.cluster(f.node(2), "hear n1 by the mesh", hearsByMesh)
	f.killPID(f.node(3), f.pid(f.node(3), pidVRRP))
	f.cluster(f.node(3), "hear n1 by the mesh", hearsByMesh)
	r, err := p.Stop()
	if err != nil {
		t.Fatal(err)
	}
	f.singleHolder(r, slackDual)
	atMost(t, unheld(r), slackDual*time.Millisecond, "the address had no holder:\n%s", r)
	f.still(fleetVIP, "n1")
}

// Without a mesh there are no peers to send to, so the instance is in FAULT with a reason.
func TestUDPWithoutAMeshSaysWhatIsMissing(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{plain: true, conf: clouded("")})
	f.start(f.node(1))
	i := f.inState(f.node(1).Host, fleetName, "FAULT")
	if !strings.Contains(i.Reason, "mesh.conf") {
		t.Errorf("the reason is %q", i.Reason)
	}
}

// advert_transport lan keeps an instance on plain VRRP, while others use the peer link. With
// protocol 112 blocked, only its backup takes over.
func TestAdvertTransportLANIsPlainVRRP(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{unfenced: true, advert: fast, conf: func(_ int, text string) string {
		plain := text[strings.Index(text, "vrrp_instance"):]
		plain = edit(t, plain, fleetName, "VI_lan", "virtual_router_id 51", "virtual_router_id 52", fleetVIP, "10.7.0.101",
			"    state BACKUP", "    state BACKUP\n    advert_transport lan")
		return text + plain
	}})
	f.startAll()
	block := f.drop(lab.ProtoVRRP)
	f.inState(f.node(2).Host, "VI_lan", "MASTER")
	f.verdict(f.node(2), "vetoed")
	f.still(fleetVIP, "n1")
	f.heal(block)
	f.inState(f.node(2).Host, "VI_lan", "BACKUP")
}

// The datagrams go over the mesh's addresses, whatever the instance's family.
func TestUDPCarriesIPv6InstancesOverAnIPv4Mesh(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{advert: fast, apart: true, conf: func(n int, text string) string { return clouded("")(n, six(n, text)) }})
	for _, m := range f.nodes {
		f.start(m)
	}
	f.holds(fleetVIP6, "n1")
	for _, m := range f.nodes[1:] {
		f.cluster(m, "hear n1 by the mesh", hearsByMesh)
	}
	f.powerOff(f.node(1))
	f.holds(fleetVIP6, "n2")
	f.inState(f.node(3).Host, fleetName, "BACKUP")
	f.powerOn(f.node(1))
	f.holds(fleetVIP6, "n1")
	if sent := f.between(0, 0, "", fleetVRID); len(sent) > 0 {
		t.Errorf("%d adverts left by protocol 112", len(sent))
	}
}

// A node-by-node reload from the default transport to UDP moves nothing.
func TestTransportChangesNodeByNode(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{advert: fast})
	f.startAll()
	p := f.prober()
	for n, m := range f.nodes {
		f.write(m.Host, lab.KeepalivedConf, 0o644, clouded("")(n+1, m.conf))
		f.signal(m.proc, sigHUP)
		f.says(m.proc, `configuration reloaded`)
		f.pass(f.down(3))
	}
	f.cluster(f.node(3), "hear n1 by the mesh", hearsByMesh)
	r, err := p.Stop()
	if err != nil {
		t.Fatal(err)
	}
	f.singleHolder(r, slackDual)
	atMost(t, unheld(r), slackDual*time.Millisecond, "the address had no holder:\n%s", r)
	f.still(fleetVIP, "n1")
	last := f.between(0, 0, "", fleetVRID)
	at := lab.Now()
	f.pass(f.down(3))
	if more := f.between(at, 0, "", fleetVRID); len(more) > 0 || len(last) == 0 {
		t.Errorf("after the change %d adverts left by protocol 112", len(more))
	}
}
