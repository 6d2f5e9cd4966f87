package e2e

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/lab"
)

// advised is the test case for a row of status.Ways: the fault that triggers the advice, and the
// expected result of the advised command.
type advised struct {
	about string
	on    int // the node on which status is read
	at    int // the node that the advice must name; 0 if the command must work where it was printed
	// injectFault injects the fault. It returns a function that undoes it, or nil if none is needed.
	injectFault func(f *fleet) (end func())
	fix         func(f *fleet) // the fix that the alarm requires before the command
	says        string         // the command's output
	fixes       bool           // the command clears the alarm
	slow        bool           // runs only in make soak
	answer      string         // input for the command's prompt
	goesOn      bool           // the command runs until it is interrupted

	// The rows of adviceInProse have these instead of a command.
	text    string                        // matches the message
	refused func(f *fleet) string         // provokes a refusal instead of an alarm, and returns it
	follow  func(f *fleet, advice string) // does what the message says, except for a reload
}

const trackedFile = "/etc/tracked"

// adviceConf adds an instance that a tracked file can put into FAULT.
func adviceConf(n int, text string) string {
	return text + "track_file maker {\n    file " + trackedFile + "\n}\n" +
		strings.Replace(strings.Replace(more("VI_2", 52, "10.7.0.102"), "    advert_int", "    track_file {\n        maker weight 0\n    }\n    advert_int", 1),
			"priority 120", "priority "+map[int]string{1: "250", 2: "200", 3: "150"}[n], 1)
}

func (f *fleet) track(value string, nodes ...int) {
	for _, n := range nodes {
		f.write(f.node(n).Host, trackedFile, 0o644, value+"\n")
	}
}

// awaitPreemption waits until n1 is the only holder of both instances again. A later case could otherwise
// mistake the brief overlap of the two holders for its own conflict.
func (f *fleet) awaitPreemption() {
	f.t.Helper()
	isElsewhere := func(i status.Instance) bool { return i.Owner != "n1" || len(i.Owners) > 1 }
	f.cluster(f.node(2), "see n1 hold both instances", func(s *statusOf) bool {
		return len(s.Instances) == 2 && !slices.ContainsFunc(s.Instances, isElsewhere)
	})
}

// advisedElsewhere lists the rows that have a test of their own.
var advisedElsewhere = map[string]string{
	status.OfCheck:       "TestAddressFollowsThePrimary",
	status.AboutDisk:     "TestQuorumCountsDisksThatTakeWrites",
	status.OfDaemon:      "TestStoppedDaemonGetsInspectionAdvice; TestUnit in deploy/vmtest runs it, since it needs systemd",
	status.AboutSeed:     "the same",
	status.AboutDirector: "TestStatusNamesTheDirectorThatCouldServe",
	status.AboutOwner:    "the same",
	status.AboutDelivery: "TestAlarmsReachTheChatAndMail",
}

var advices = []advised{
	{about: status.OfVerdict, on: 2, says: `n1 -> n2, VRRP by multicast`, injectFault: func(f *fleet) func() {
		x := f.drop(112, lab.From("n1")...)
		return func() { f.heal(x) }
	}},
	{about: status.OfPort, on: 2, says: `n2 -> n1, tcp: no reply from port 7946`, injectFault: func(f *fleet) func() {
		all := f.cutMesh()
		return func() {
			f.heal(all...)
			f.joined() // the next case is about a fault in a cluster that is otherwise healthy
		}
	}},
	{about: status.OfFault, on: 2, says: `n1 FAULT .*maker`, injectFault: func(f *fleet) func() { f.track("1", 1); return nil }},
	{about: status.OfHolder, on: 3, says: `(?s)nobody holds VI_2.*n\d FAULT .*maker.*n\d FAULT .*maker.*n\d FAULT .*maker`, injectFault: func(f *fleet) func() {
		f.track("1", 1, 2, 3)
		return func() { f.track("0", 1, 2, 3) }
	}},
	{about: status.OfMaintenance, on: 3, slow: true, says: `(?s)n1 holds VI_2.*n\d FAULT .*maker.*n\d FAULT .*maker`, injectFault: func(f *fleet) func() {
		f.track("1", 2, 3)
		if code, text := f.cli(f.node(1), "maintenance", "on", "--force"); code != 0 {
			f.t.Errorf("maintenance exits with %d: %s", code, text)
		}
		return func() {
			f.track("0", 1, 2, 3)
			f.cli(f.node(1), "maintenance", "off")
			f.awaitPreemption()
		}
	}},
	{about: status.AboutFile, on: 1, at: 3, says: `virtual_ipadress`, injectFault: func(f *fleet) func() {
		m := f.node(3)
		f.reload(m.Host, m.proc, edit(f.t, m.conf, "virtual_ipaddress", "virtual_ipadress"))
		return func() { f.reload(m.Host, m.proc, m.conf) }
	}},
	{about: status.AboutHTTPS, on: 2, at: 1, fixes: true, injectFault: func(f *fleet) func() {
		m := f.node(1)
		f.write(m.Host, "/etc/keepmesh/cert.pem", 0o644, "nothing\n")
		f.reload(m.Host, m.proc, m.conf)
		return nil
	}, fix: func(f *fleet) { f.give(f.node(1), newAuthority(f.t), time.Now().Add(time.Hour)) }},
	{about: status.OfConflict, on: 2, says: `virtual_router_id`, injectFault: func(f *fleet) func() {
		m := f.node(3)
		f.reload(m.Host, m.proc, edit(f.t, m.conf, "virtual_router_id 52", "virtual_router_id 62"))
		return func() { f.reload(m.Host, m.proc, m.conf) }
	}},
	{about: status.OfNumber, on: 2, slow: true, says: `(?s)51 .*10\.7\.0\.60`, injectFault: func(f *fleet) func() {
		h := f.host("outsider", "eth0", "10.7.0.60/24")
		p := f.keepmesh(h, more("VI_other", 51, "10.7.0.160"))
		return func() { f.stop(p) }
	}},
	{about: status.AboutDetached, on: 3, fixes: true, answer: "y\n", injectFault: func(f *fleet) func() {
		f.pushed(f.node(1), pushText("", second+"/24"), "--now")
		f.mustCLI(f.node(2), "config", "detach")
		return func() {
			for _, m := range f.nodes {
				f.version(m, 1)
			}
		}
	}},
	{about: status.OfPush, on: 2, goesOn: true, says: `version 2 `, injectFault: func(f *fleet) func() { f.confirming("10.7.0.103/24"); return nil }},
	{about: status.AboutConfirm, on: 2, fixes: true, injectFault: func(*fleet) func() { return nil }}, // the same push
	{about: status.AboutLeftOut, on: 3, fixes: true, slow: true, answer: "y\n", injectFault: func(f *fleet) func() {
		f.pushed(f.node(1), pushText("", second+"/24"), "--now", "--skip", "n3")
		return nil
	}},
	{about: status.AboutWrong, on: 3, says: "@n3 virtual_router_id 51", slow: true, injectFault: func(f *fleet) func() {
		// n3 is partitioned while the others accept a version that is invalid only on n3.
		strict := "global_defs {\n    reload_check_config\n}\n" + pushText("", second+"/24")
		f.pushed(f.node(1), strict, "--now")
		away := []*lab.Fault{f.cut(1, 3), f.cut(2, 3)}
		f.pushed(f.node(1), strict+strings.Replace(more("VI_3", 53, "10.7.0.104"), "virtual_router_id 53", "@n3 virtual_router_id 51\n@^n3 virtual_router_id 53", 1), "--now")
		f.heal(away...)
		return nil
	}},
}

// confirming starts a push that waits for confirmation.
func (f *fleet) confirming(vip string) {
	f.t.Helper()
	m := f.node(1)
	f.write(m.Host, pushFile, 0o600, pushText("", vip))
	p, err := m.Start(lab.Cmd{Argv: []string{binary, "config", "push", "--yes", "--allow-loss", "--now", "--confirm", "5m", "--run-dir", lab.RunDir, pushFile}})
	if err != nil {
		f.t.Fatal(err)
	}
	f.eventually("the push to wait", func() bool { return strings.Contains(p.Output(), "confirm") }, p.Output)
}

// advises waits until status on a node shows the advice, and returns its alarm.
func (f *fleet) advises(m *member, about string) (alarm status.Alarm) {
	f.t.Helper()
	kind, _, _ := strings.Cut(about, " ")
	form := regexp.QuoteMeta(status.Try(about))
	form = regexp.MustCompile(`[A-Z]{4,}`).ReplaceAllString(form, `\S+`)
	re := regexp.MustCompile("^" + form + "$")
	f.cluster(m, "advise "+form+" about "+kind, func(s *statusOf) bool {
		for _, a := range s.Alarms {
			if a.Kind == kind && re.MatchString(a.Try) {
				alarm = a
				return true
			}
		}
		return false
	})
	return alarm
}

// typed runs a command as an operator would, with keepmesh in the PATH. A command that follows
// output is ended after limit.
func (f *fleet) typed(m *member, limit, command, answer string) (int, string) {
	f.t.Helper()
	f.run(m.Host, "sh", "-c", "mkdir -p /run/bin && ln -sf "+binary+" /run/bin/keepmesh")
	if answer != "" { // it prompts only on a terminal, and is slow
		r, err := m.Run(deadline(f.t, 3*time.Minute), "sh", "-c", "(sleep 1; printf '"+answer+"') | PATH=/run/bin:$PATH script -qec '"+command+"' /dev/null")
		if r.Status.Code < 0 {
			f.t.Fatalf("%s: %v", command, err)
		}
		return r.Status.Code, r.Stdout + r.Stderr
	}
	return f.code(m.Host, "sh", "-c", "PATH=/run/bin:$PATH timeout "+limit+" "+command)
}

// For each command that status can advise, a fault triggers the advice and the command is run as
// printed. It must name the cause or fix the problem. Advice in prose is followed literally too.
func TestAdvisedCommandsHelp(t *testing.T) {
	t.Parallel()
	t.Run("commands", followAdvisedCommands)
	t.Run("prose", followAdviceInProse)
}

func followAdvisedCommands(t *testing.T) {
	t.Parallel()
	soak := os.Getenv("KEEPMESH_SOAK") != ""
	known := map[string]bool{}
	for about := range advisedElsewhere {
		known[about] = true
	}
	for _, x := range advices {
		known[x.about] = true
	}
	for _, way := range status.Ways {
		if !known[way.About] {
			t.Errorf("no test case triggers %q (%s): add one", way.Command, way.About)
		}
	}
	f := newFleet(t, fleetOptions{unfenced: true, conf: adviceConf, mesh: func(n int, text string) string {
		if n > 1 {
			return text
		}
		return strings.Replace(text, "mesh {", "mesh {\n    http_listen 0.0.0.0:9100\n    http_tls {\n        cert /etc/keepmesh/cert.pem\n        key /etc/keepmesh/key.pem\n    }", 1)
	}})
	f.give(f.node(1), newAuthority(t), time.Now().Add(time.Hour))
	f.track("0", 1, 2, 3)
	f.startAll()
	for _, x := range advices {
		if x.slow && !soak {
			continue
		}
		began := time.Now()
		end, m := x.injectFault(f), f.node(x.on)
		alarm := f.advises(m, x.about)
		if x.fix != nil {
			x.fix(f)
		}
		if x.about == status.OfNumber { // any node that hears the other cluster
			x.at = int(alarm.TryOn[1] - '0')
		}
		at, command := m, alarm.Try
		if x.at > 0 {
			at = f.node(x.at)
			command += "   # on " + at.Name()
		}
		if _, printed := f.cli(m, "status"); x.fix == nil && !strings.Contains(printed, "  Try: "+command+"\n") || (alarm.TryOn == at.Name()) != (x.at > 0) {
			t.Errorf("%s: %+v, want %q in\n%s", x.about, alarm, command, printed)
		}
		if x.goesOn {
			p, err := at.Start(lab.Cmd{Argv: append([]string{binary}, strings.Fields(alarm.Try)[1:]...)})
			f.says(f.started(at.Host, p, err), x.says)
			if _, err := p.Stop(deadline(t, waitTimeout)); err != nil {
				t.Fatal(err)
			}
		} else if code, text := f.typed(at, "20s", command, x.answer); !regexp.MustCompile(x.says).MatchString(flat(text)) || x.fixes && code != 0 {
			t.Errorf("%s: %s exits with %d and prints\n%s", x.about, command, code, text)
		}
		if x.fixes {
			f.cluster(m, "clear the alarm about "+x.about, func(s *statusOf) bool {
				for _, a := range s.Alarms {
					if a.Try == alarm.Try {
						return false
					}
				}
				return true
			})
		}
		if end != nil {
			end()
		}
		t.Logf("%s: %s", x.about, time.Since(began).Round(time.Second))
	}
}

// If a host is up but its daemon is not, the other nodes advise how to inspect it. The advice
// disappears once the daemon runs.
func TestStoppedDaemonGetsInspectionAdvice(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{})
	f.start(f.node(1))
	if a := f.advises(f.node(1), status.AboutSeed); a.TryOn != "10.7.0.2" && a.TryOn != "10.7.0.3" {
		t.Errorf("the advice about a seed is to be run on %q", a.TryOn)
	}
	f.start(f.node(2))
	f.start(f.node(3))
	f.joined()
	if err := f.node(3).proc.Crash(deadline(t, waitTimeout)); err != nil {
		t.Fatal(err)
	}
	if a := f.advises(f.node(1), status.OfDaemon); a.TryOn != "n3" {
		t.Errorf("the advice about n3 is to be run on %q", a.TryOn)
	}
	f.start(f.node(3))
	f.cluster(f.node(1), "have no alarms", func(s *statusOf) bool { return s.Code() == 0 })
}
