package balance

import (
	"slices"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/checks"
	"github.com/keepmesh/keepmesh/config"
)

// twice returns a real server with two checkers, one for each of the given servers.
func twice(alive, dead *server) string {
	check := func(s *server) string {
		host, port, _ := strings.Cut(s.addr, ":")
		return "TCP_CHECK {\n connect_ip " + host + "\n connect_port " + port + "\n connect_timeout 60\n warmup 0\n delay_loop 0.1\n retry 2\n delay_before_retry 0.05\n log_all_failures\n}\n"
	}
	return "real_server " + alive.words() + " {\n" + check(alive) + check(dead) + "}\n"
}

// Every state change of a checker is mailed. With no_checker_emails, only those that also change the
// state of the real server are.
func TestAlertsOfCheckersFollowTheirKeywords(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		globals string
		noMails bool
		down    int // mails when both checkers have failed
	}{{"", false, 2}, {"no_checker_emails", true, 1}, {"smtp_alert_checker false", false, 0}} {
		r := newRig(t)
		r.noMails = c.noMails
		a, b := newServer(t), newServer(t)
		r.load("global_defs {\n" + c.globals + "\n}\n" + service(twice(a, b)))
		ran := func() (n int) {
			for _, check := range r.status().RealServers[0].Checks {
				if check.State == "up" {
					n++
				}
			}
			return n
		}
		r.eventually("first results", func() bool { return ran() == 2 }, func() any { return ran() })
		a.end()
		b.end()
		failed := func() (n int) {
			for _, e := range r.heard(&r.events) {
				if strings.HasPrefix(e, "check ") && strings.Contains(e, "failed") {
					n++
				}
			}
			return n
		}
		r.eventually("both failures", func() bool { return failed() == 2 && ran() == 0 }, func() any { return failed() })
		r.says(&r.reported, "VS [10.0.0.1]:tcp:80 DOWN")
		r.do(func() {}) // a mail is sent in the step that failed the checker
		mails := slices.DeleteFunc(r.heard(&r.mails), func(m string) bool { return !strings.Contains(m, "TCP CHECK failed") })
		if len(mails) != c.down {
			t.Errorf("%q: %d mails: %q", c.globals, len(mails), mails)
		}
	}
}

func TestFailedAttemptsAreLoggedIfConfigured(t *testing.T) {
	t.Parallel()
	for _, logAll := range []bool{true, false} {
		r := newRig(t)
		a, b := newServer(t), newServer(t)
		text := service(twice(a, b))
		if !logAll {
			text = strings.ReplaceAll(text, "log_all_failures\n", "")
		}
		r.load(text)
		r.eventually("a passing check", func() bool {
			return r.status().RealServers[0].Checks[1].State == "up"
		}, func() any { return r.status() })
		b.end()
		r.says(&r.events, "failed: refused")
		want := 0
		if logAll {
			want = 3 // retry 2
		}
		if got := strings.Count(r.log.String(), "level=INFO msg=\"check failed\""); got != want {
			t.Errorf("log_all_failures %t: %d attempts are logged:\n%s", logAll, got, r.log)
		}
	}
}

func TestFailureTextMatchesKeepalived(t *testing.T) {
	const real = "[10.0.0.1]:tcp:80"
	for kind, want := range map[config.CheckerKind]string{
		config.CheckTCP: "TCP_CHECK on service [10.0.0.1]:tcp:80 failed: ", config.CheckSSL: "HTTP_CHECK on service [10.0.0.1]:tcp:80 failed: ",
	} {
		if got := changeText(kind, real, &checks.Changed{Was: true}); got != want {
			t.Errorf("%s: %q", kind, got)
		}
	}
	if got := changeText(config.CheckTCP, real, &checks.Changed{Up: true}); got != "" {
		t.Errorf("for a recovered server: %q", got)
	}
}
