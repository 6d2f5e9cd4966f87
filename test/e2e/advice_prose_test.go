package e2e

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/status"
)

const (
	adviceCheck  = "/etc/check.sh"
	adviceNotify = "/etc/notify.sh"
	adviceAlarm  = "/etc/alarm.sh"
	// adviceService stands for a running service. Only root can read it, as only root can signal a real one.
	adviceService = "/etc/service"
	quietScript   = "#!/bin/sh\nexit 0\n"
)

// proseConf returns the pushed configuration, with more lines for three of its blocks.
func proseConf(global, check, instance string) string {
	return "global_defs {\n notify_alarm " + adviceAlarm + "\n" + global + "\n}\n" +
		"vrrp_script chk {\n script " + adviceCheck + "\n interval 0.2\n" + check + "\n}\n" +
		strings.Replace(pushText(" notify "+adviceNotify+"\n track_script {\n chk\n }\n"+instance), "advert_int 1", "version 3\n advert_int 0.2", 1)
}

// loadsAfter returns a fault in which n2 loads its configuration after a command has damaged a file.
func loadsAfter(command ...string) func(*fleet) func() {
	return func(f *fleet) func() {
		f.run(f.node(2).Host, command...)
		f.cli(f.node(2), "reload") // it may report the error
		return nil
	}
}

func installs(file string) func(*fleet, string) {
	return func(f *fleet, _ string) { f.write(f.node(2).Host, file, 0o755, quietScript) }
}

var adviceInProse = []advised{
	{
		about: "a check that is not executable", text: `cannot run.*chmod \+x`, injectFault: loadsAfter("chmod", "-x", adviceCheck),
		follow: func(f *fleet, _ string) { f.run(f.node(2).Host, "chmod", "+x", adviceCheck) },
	},
	{about: "a missing notify script", text: adviceNotify, injectFault: loadsAfter("rm", adviceNotify), follow: installs(adviceNotify)},
	{about: "a missing notify_alarm", text: adviceAlarm, injectFault: loadsAfter("rm", adviceAlarm), follow: installs(adviceAlarm)},
	{about: "no user for the scripts", text: `no user to run it`, refused: func(f *fleet) string {
		_, out := f.push(f.node(1), proseConf("enable_script_security", "", ""), "--now")
		return out
	}, follow: func(f *fleet, advice string) {
		line := regexp.MustCompile("`(script_user [^`]+)`").FindStringSubmatch(advice)
		if line == nil || strings.Contains(advice, "create the user") {
			f.t.Fatalf("no rollback undoes this advice: %s", advice)
		}
		f.pushed(f.node(1), proseConf("enable_script_security\n"+line[1], "", ""), "--now")
	}},
	{about: status.OfFlapping, text: `is flapping`, slow: true, injectFault: func(f *fleet) func() {
		f.pushed(f.node(1), proseConf("", "weight -60", ""), "--now")
		for range 4 {
			f.failsOver()
		}
		return nil
	}, follow: func(f *fleet, advice string) {
		if strings.Contains(advice, "nopreempt") {
			f.pushed(f.node(1), proseConf("", "weight -60", "nopreempt"), "--now")
		}
	}},
}

// failsOver stops the service on the holder n1 until n2 has taken over.
func (f *fleet) failsOver() {
	f.t.Helper()
	f.pass(3 * time.Second) // an earlier failure would be damped
	f.run(f.node(1).Host, "rm", adviceService)
	f.holds(fleetVIP, "n2")
	f.write(f.node(1).Host, adviceService, 0o600, "")
	f.holds(fleetVIP, "n1")
}

// message provokes a row's message, and returns its text.
func (x *advised) message(f *fleet) (text string) {
	f.t.Helper()
	pattern := regexp.MustCompile(x.text)
	if x.refused != nil {
		text = x.refused(f)
		if !pattern.MatchString(text) {
			f.t.Fatalf("%s: the refusal is %s", x.about, text)
		}
		return text
	}
	x.injectFault(f)
	f.cluster(f.node(1), "report "+x.about, func(s *statusOf) bool {
		at := slices.IndexFunc(s.Alarms, func(a status.Alarm) bool { return pattern.MatchString(a.Text) })
		if at >= 0 {
			text = s.Alarms[at].Text
		}
		return at >= 0
	})
	return text
}

func followAdviceInProse(t *testing.T) {
	t.Parallel()
	for _, x := range adviceInProse {
		if !x.slow || os.Getenv("KEEPMESH_SOAK") != "" {
			t.Run(x.about, x.followLiterally)
		}
	}
}

// followLiterally does what a message says and nothing else, on a pair that has only a pushed version. The
// alarms must end, and the address must still leave a dead service.
func (x *advised) followLiterally(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{nodes: 2, conf: func(int, string) string { return "" }})
	for _, m := range f.nodes {
		f.write(m.Host, adviceCheck, 0o755, "#!/bin/sh\ntest -r "+adviceService+"\n")
		f.write(m.Host, adviceNotify, 0o755, quietScript)
		f.write(m.Host, adviceAlarm, 0o755, quietScript)
		f.write(m.Host, adviceService, 0o600, "")
		f.start(m)
	}
	f.cluster(f.node(1), "have two voters", func(s *statusOf) bool { return s.Quorum.Have && s.Quorum.Voters == 2 })
	f.pushed(f.node(1), proseConf("", "", ""), "--now")
	f.holds(fleetVIP, "n1")

	advice := x.message(f)
	x.follow(f, advice)
	if strings.Contains(advice, "keepmesh reload") {
		f.mustCLI(f.node(2), "reload")
	}
	f.cluster(f.node(1), "be healthy after following: "+advice, func(s *statusOf) bool {
		// The alarm about flapping ends only after ten minutes.
		isOpen := func(a status.Alarm) bool { return a.Severity != status.Advice && a.Kind != status.OfFlapping }
		return s.Service.State == status.Redundant && !slices.ContainsFunc(s.Alarms, isOpen)
	})
	f.failsOver()
}
