package config

import (
	"slices"
	"testing"
)

func TestWitnessChecksOnlyItsOwnSettings(t *testing.T) {
	for text, want := range map[string]int{
		"vrrp_script chk {\n@lb1 script \"/bin/true 1\"\n@lb2 script \"/bin/true 2\"\n}\n": 0,
		"@lb1 $P=50\n@lb2 $P=40\nvrrp_instance VI {\npriority $P\n}\n":                     0,
		"@lb1 vrrp_instance A {\n@lb2 vrrp_instance B {\ninterface eth0\n}\n":              0,
		"vrrp_instance VI {\nunicast_peer {\n@lb1 10.0.0.2\n@lb2 10.0.0.1\n}\n}\n":         0,
		"includer only-on-${_INSTANCE}.conf\n":                                             0,
		"global_defs {\nnotification_email {\n@lb1 a@example.com\n}\n}\n":                  0,
		"global_defs {\n@witness notify_alarm\n}\n":                                        1,
		"global_defs {\n@witness notify_alrm /a\n}\n":                                      1,
	} {
		if problems := CheckForWitness(bundleOf(text), "witness"); len(problems) != want {
			t.Errorf("got\n%s\nwant %d problems for\n%s", problemLines(problems), want, text)
		}
	}
}

// The other nodes may have loaded such an error already, and then accept it.
func TestWitnessOnlyWarnsOfASharedLine(t *testing.T) {
	for _, line := range []string{"smtp_connect_timeout 30s", "notification_email_from", "notify_alarm", "@^lb1 notification_email a@example.com"} {
		problems := CheckForWitness(bundleOf("global_defs {\n"+line+"\n}\n"), "witness")
		isMoreThanAWarning := func(p Problem) bool { return p.Severity != Warning || p.Code != OursOnly }
		if len(problems) == 0 || slices.ContainsFunc(problems, isMoreThanAWarning) {
			t.Errorf("got\n%s\nwant only warnings for %s", problemLines(problems), line)
		}
	}
}
