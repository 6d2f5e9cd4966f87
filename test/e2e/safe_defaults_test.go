package e2e

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/lab"
)

// commandsThatOnlyRead change nothing in a daemon or a cluster.
var commandsThatOnlyRead = []string{
	"check", "cluster get", "cluster keys generate", "cluster members", "config diff", "config fmt", "config history", "config keywords",
	"config pending", "config plan", "config show", "demo", "events", "explain", "genhash", "lvs", "maintenance", "man", "moves", "preflight",
	"simulate", "status", "version", "vrids",
}

// commandsThatChange has every other command. The state is that of TestNoCommandEndsTheServiceByDefault.
var commandsThatChange = []struct {
	name, args string
	on         int    // the node that runs it
	refusal    string // matches its output
	exemption  string // why it is not run
}{
	{name: "maintenance on", on: 2, refusal: "would stop being served if n2 stops.*--yes"},
	{name: "cluster remove", args: "n2", on: 1, refusal: "would stop being served without n2.*--yes"},
	{name: "cluster leave", on: 2, refusal: "--yes|--force"},
	{name: "cluster reset", on: 2, refusal: "--force"},
	{name: "cluster recover", on: 2, refusal: "has a quorum"},
	{name: "cluster standalone", on: 2, refusal: "--yes|majority"},
	{name: "cluster init", on: 2, refusal: "already"},
	{name: "cluster keys rotate", on: 1, refusal: "n3 would not get the new key"},
	{name: "config push", args: pushFile, on: 1, refusal: "--yes"},
	{name: "config rollback", args: "1", on: 1, refusal: "--yes"},
	{name: "config detach", on: 1, refusal: "no node would hold " + second + ".*--yes"},
	{name: "config detach", on: 2, refusal: "last check.*--yes"},
	{name: "config release", on: 1, refusal: "not detached.*--all"},
	{name: "config release", args: "--all", on: 1, refusal: "no node would hold " + second + ".*--yes"},
	{name: "lvs drain", args: "10.7.0.50", on: 1, refusal: "--force"},
	{name: "purge", on: 1, refusal: "running"},
	{name: "failover", args: fleetName, on: 1, refusal: "does not reply on the LAN at its new holder n2.*was undone"},
	{name: "drill", args: fleetName, on: 2, refusal: "does not reply on the LAN at its new holder n2.*was undone"},

	{name: "cluster put", exemption: "no address depends on a user's value"},
	{name: "cluster delete", exemption: "no address depends on a user's value"},
	{name: "cluster invite", exemption: "it only permits a join"},
	{name: "cluster join", exemption: "it needs a host outside the cluster; see TestCommandsAskBeforeDroppingAnAddress"},
	{name: "cluster vouch", exemption: "the command is itself the answer to a question, and only adds a vote"},
	{name: "config edit", exemption: "it needs an editor, and then asks like config push"},
	{name: "config abort", exemption: "it restores the version that ran before the push"},
	{name: "config confirm", exemption: "it keeps the version that already runs"},
	{name: "maintenance off", exemption: "it restores the configured priorities"},
	{name: "lvs undrain", exemption: "it restores the configured weight"},
	{name: "rebalance", exemption: "it moves units only to nodes that are ready, as the daemon does by itself"},
	{name: "reload", exemption: "it applies the operator's file as keepalived does, and an error in it removes nothing"},
	{name: "restart", exemption: "it moves no address"},
	{name: "run", exemption: "it starts the service"},
	{name: "keepalived", exemption: "it starts the service"},
	{name: "takeover", exemption: "it needs systemd; deploy/recipes tests its refusals"},
}

func TestEveryCommandIsClassified(t *testing.T) {
	t.Parallel()
	reference, err := os.ReadFile("../../docs/reference/commands.md")
	if err != nil {
		t.Fatal(err)
	}
	var documented []string
	for _, heading := range regexp.MustCompile(`(?m)^## ([a-z]+(?: [a-z]+)*)`).FindAllSubmatch(reference, -1) {
		documented = append(documented, string(heading[1]))
	}
	classified := slices.Clone(commandsThatOnlyRead)
	for _, c := range commandsThatChange {
		classified = append(classified, c.name)
	}
	slices.Sort(documented)
	slices.Sort(classified)
	if classified = slices.Compact(classified); !slices.Equal(classified, documented) {
		t.Errorf("the tables have\n%q\nand the reference has\n%q", classified, documented)
	}
}

// One of three fenced nodes is off, and the port of the backup filters the address. The second address, its
// check and a virtual server with one real server are only in version 2.
func TestNoCommandEndsTheServiceByDefault(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{ipvs: true, mesh: fences("release")})
	f.startAll()
	n1 := f.node(1)
	f.pushed(n1, pushText(""), "--now")
	f.pushed(n1, "vrrp_script ok {\n script /bin/true\n}\n"+pushText("track_script {\n ok\n}", second+"/24")+
		"virtual_server "+second+" 80 {\n lb_algo rr\n lb_kind DR\n protocol TCP\n real_server 10.7.0.50 80 {\n }\n}\n", "--now")
	f.write(n1.Host, pushFile, 0o600, pushText(""))
	f.powerOff(f.node(3))
	f.filterVIP(f.node(2))
	for _, c := range commandsThatChange {
		if c.exemption != "" {
			continue
		}
		f.cluster(f.node(c.on), "see n1 verified, without a spare", func(s *statusOf) bool {
			return isVerifiedAt(s, "n1") && memberStatus(s, "n3") == "dead" && s.Quorum.Have
		})
		argv := slices.Concat([]string{binary}, strings.Fields(c.name+" "+c.args), []string{"--run-dir", lab.RunDir})
		r, err := f.node(c.on).Run(deadline(t, 2*waitTimeout), argv...) // a reset first waits for the missing voter
		if text := strings.Join(strings.Fields(r.Stdout+r.Stderr), " "); r.Status.Code != 1 || !regexp.MustCompile(c.refusal).MatchString(text) {
			t.Errorf("%s %s on n%d (%v): got %q, want exit code 1 and %q", c.name, c.args, c.on, err, text, c.refusal)
		}
		f.holds(fleetVIP, "n1")
		f.holds(second, "n1")
	}
	f.version(n1, 2)
}

// With nopreempt, nothing but the command itself brings the address back.
func TestMovesToAFilteredPortGoBack(t *testing.T) {
	t.Parallel()
	for _, command := range []string{"maintenance on --wait 1m", "drill " + fleetName + " --way frozen", "drill VI_2 --way frozen"} {
		t.Run(command, func(t *testing.T) {
			t.Parallel()
			f := newFleet(t, fleetOptions{nodes: 2, advert: fast, conf: func(_ int, text string) string {
				return strings.ReplaceAll(text+edit(t, strings.NewReplacer(fleetName, "VI_2", fleetVIP, second).Replace(text), fmt.Sprint("virtual_router_id ", fleetVRID), "virtual_router_id 99"),
					"advert_int", "nopreempt\n    advert_int")
			}})
			n1, n2 := f.node(1), f.node(2)
			f.start(n1)
			f.holds(fleetVIP, "n1")
			f.start(n2)
			f.joined()
			f.cluster(n1, "see n1 verified", func(s *statusOf) bool { return isVerifiedAt(s, "n1") })
			f.filterVIP(n2)
			f.exits(n1, command, 1, "does not reply on the LAN at its new holder n2.*was undone")
			f.holds(fleetVIP, "n1")
			f.holds(second, "n1")
			f.exits(n1, "maintenance", 3)
		})
	}
}

func isVerifiedAt(s *statusOf, node string) bool {
	return len(s.Instances) > 0 && !slices.ContainsFunc(s.Instances, func(i status.Instance) bool {
		return i.Owner != node || i.Verified == nil || i.Verified.By == ""
	})
}

// filterVIP makes the switch drop what a member sends from the floating address, as port security does.
func (f *fleet) filterVIP(m *member) {
	f.t.Helper()
	port, err := m.Port("eth0")
	if err != nil {
		f.t.Fatal(err)
	}
	from := `iifname "` + port + `" `
	f.run(f.Switch(), "nft", "table bridge security { chain c { type filter hook forward priority 0; "+
		from+"arp saddr ip "+fleetVIP+" drop; "+from+"ip saddr "+fleetVIP+" drop; }; }")
}
