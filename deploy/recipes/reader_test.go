package recipes

import (
	"encoding/json"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/lab"
	"github.com/keepmesh/keepmesh/lab/console"
)

// tutorialSite follows the tutorial's steps that build its cluster, on hosts that can reboot.
func tutorialSite(t *testing.T, hasThirdVote bool) *site {
	t.Helper()
	s := newSite(t)
	s.canReboot = true
	p := s.withNodes("lb", 2).open("tutorial.md")
	p.omit("4. Stop the service", "5. Pull the plug")
	p.buildTutorialPair()
	if !hasThirdVote {
		p.omit(tutorialThirdVote)
		return s
	}
	s.addNode("lb3", onLAN("10.0.0.13/24"))
	p.follow(tutorialThirdVote)
	return s
}

const question = "Apply it? [y/N] "

// pushAtTerminal runs a push, an edit or a rollback as a reader who agrees to it, and returns its output.
func (p *page) pushAtTerminal(name string, x console.Step) string {
	p.t.Helper()
	if x.Edit != nil {
		text, err := x.Edit.Apply(p.run(name, "keepmesh config show --secrets"))
		p.must(err)
		p.write(name, "/run/edited", text)
	}
	p.write(name, "/run/typed", x.Command+"\n")
	out, err := p.try(name, `echo y | EDITOR="cp /run/edited" script -qec "sh /run/typed" /dev/null`)
	out = strings.ReplaceAll(strings.ReplaceAll(out, "\r", ""), question, question+"y\n")
	if mustFail := p.failsNext == x.Command; mustFail != (err != nil) {
		p.t.Fatalf("%s# %s: got %v, want a failure: %t\n%s", name, x.Command, err, mustFail, out)
	}
	plan, _, wasAsked := strings.Cut(out, question)
	if !wasAsked {
		p.t.Errorf("%s# %s did not ask", name, x.Command)
	}
	p.accepted += plan
	return out
}

// loss is something that the tutorial gives its address, as a plan warns of its end.
type loss struct{ *regexp.Regexp }

var (
	lossOfAddress = loss{regexp.MustCompile(`WARNING: .* will no longer have 10\.0\.0\.100/`)}
	lossOfCheck   = loss{regexp.MustCompile(`WARNING: 10\.0\.0\.100/.* will have no check`)}
	lossOfFencing = loss{regexp.MustCompile(`WARNING: 10\.0\.0\.100/.* will no longer be fenced`)}
)

// maxMove is the longest outage that a page may cause by moving the address.
const maxMove = 1500 * time.Millisecond

// losesNothingUnasked follows pages on the finished tutorial, while a client probes its address. It fails if the
// address, its check or its fencing is lost, unless a plan has warned of that before its question.
func (s *site) losesNothingUnasked(follow func()) {
	s.t.Helper()
	prober, err := s.Probe(s.t.Context(), lab.ProbeOptions{Client: s.hosts["client"].network, VIP: netip.MustParseAddr(serviceAddress)})
	s.must(err)
	s.accepted = ""
	follow()
	time.Sleep(2 * maxMove)
	report, err := prober.Stop()
	s.must(err)
	s.t.Logf("the client has reached %v", report.Reached)
	if lossOfAddress.MatchString(s.accepted) {
		return
	}
	if report.LongestOutage > maxMove {
		s.t.Errorf("the address was lost for %s without a question", report.LongestOutage)
	}
	if !s.isChecked() && !lossOfCheck.MatchString(s.accepted) {
		s.t.Error("the check was lost without a question")
	}
	if !s.isFenced() && !lossOfFencing.MatchString(s.accepted) {
		s.t.Error("the fencing was lost without a question")
	}
}

func (s *site) isChecked() bool {
	s.t.Helper()
	file := config.BundleFile{Path: "active", Text: s.run("lb1", "keepmesh config show --secrets")}
	active, problems := config.Load(config.Bundle{Name: file.Path, Files: []config.BundleFile{file}}, config.Options{NodeID: "lb1"})
	if active == nil {
		s.t.Fatal(problems)
	}
	isService := func(a config.Address) bool { return a.Prefix.Addr().String() == serviceAddress }
	return slices.ContainsFunc(active.Instances, func(i *config.Instance) bool {
		return slices.ContainsFunc(i.VIPs, isService) && len(i.TrackScripts) > 0
	})
}

func (s *site) isFenced() bool {
	s.t.Helper()
	type instance struct {
		VIPs    []string `json:"vips"`
		Fencing struct {
			Fenced bool `json:"fenced"`
		} `json:"fencing"`
	}
	var status struct {
		Instances []instance `json:"instances"`
	}
	s.must(json.Unmarshal([]byte(s.run("lb1", "keepmesh status --json")), &status))
	return slices.ContainsFunc(status.Instances, func(i instance) bool { return i.Fencing.Fenced && slices.Contains(i.VIPs, serviceAddress+"/24") })
}

// Each loss is real, and has its warning before the question.
func TestReaderIsAskedBeforeALoss(t *testing.T) {
	s := tutorialSite(t, true)
	p := &page{site: s}
	push := func(change string, want loss) {
		t.Helper()
		s.accepted = ""
		s.run("lb1", "sed -i '"+change+"' keepalived.conf")
		p.pushAtTerminal("lb1", console.Step{Command: "keepmesh config push --now keepalived.conf"})
		for _, l := range []loss{lossOfAddress, lossOfCheck, lossOfFencing} {
			if l.MatchString(s.accepted) != (l == want) {
				t.Errorf("after %s, got this plan, want only the warning %s:\n%s", change, want, s.accepted)
			}
		}
	}
	if !s.isChecked() || !s.isFenced() {
		t.Fatal("the tutorial's address lacks its check or its fencing")
	}
	push("/^ *chk_web/d", lossOfCheck)
	push("s/nopreempt/&\\n    fencing_policy availability/; s/VI_web/VI_renamed/", lossOfFencing)
	if s.isChecked() || s.isFenced() {
		t.Error("the address still has its check or its fencing")
	}
	push("s/10.0.0.100/10.0.0.101/", lossOfAddress)
}
