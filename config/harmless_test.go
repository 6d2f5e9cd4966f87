package config

import (
	"slices"
	"testing"
)

func TestNbGetRetryInATCPCheckIsAWarning(t *testing.T) {
	const text = "virtual_server 10.0.0.1 80 {\nlb_algo rr\nlb_kind DR\nprotocol TCP\nreal_server 10.0.0.2 80 {\nTCP_CHECK {\nnb_get_retry 3\n}\n}\n}\n"
	_, problems := Load(Bundle{Name: "k", Files: []BundleFile{{Path: "k", Text: text}}}, Options{})
	if len(problems) != 1 || problems[0].Severity != Warning || problems[0].Hint != "write retry instead" || KeepalivedCode(problems) != 5 {
		t.Errorf("keepalived's exit code would be %d:\n%s", KeepalivedCode(problems), problemLines(problems))
	}
}

func TestLinesThatChangeNothingAreWarnings(t *testing.T) {
	instance := func(line, address string) string {
		return "vrrp_instance VI {\ninterface eth0\nvirtual_router_id 5\n" + line + "\nvirtual_ipaddress {\n10.0.0.1\n" + address + "\n}\n}\n"
	}
	server := func(line string) string {
		return "virtual_server 10.0.0.1 80 {\nlb_algo rr\nlb_kind DR\nprotocol TCP\n" + line + "\nreal_server 10.0.0.2 80 {\n}\n}\n"
	}
	for text, want := range map[string]Severity{
		server("nat_mask 255.255.255.0"):                  Warning,
		server("net_mask 255.255.255.0"):                  Warning,
		"global_defs {\nlvs_id lb1\n}\n":                  Warning,
		instance("state SLAVE", ""):                       Warning,
		instance("", "10.0.0.2/24 // the second one"):     Warning,
		instance("", "10.0.0.2/24 dev eth0 //shop"):       Warning,
		"static_ipaddress {\n10.0.0.2 dev eth0 // a\n}\n": Warning,

		server("nat_maks 255.255.255.0"):        Error,
		server("nat_mask {\nweight 1\n}"):       Error,
		instance("state Master", ""):            Error,
		instance("", "10.0.0.2/24 dve eth0 //"): Error,
		instance("", "10.0.0.2/24 // new dev"):  Error,
		instance("", "// 10.0.0.2/24"):          Error,
	} {
		_, problems := Load(bundleOf(text), Options{})
		degrades := slices.ContainsFunc(problems, Problem.Degrades)
		if Worst(problems) != want || degrades != (want == Error) || KeepalivedCode(problems) != 5 {
			t.Errorf("want a %s and keepalived's exit code 5, got %d:\n%s\nfor\n%s", want, KeepalivedCode(problems), problemLines(problems), text)
		}
	}
	c, _ := Load(bundleOf(instance("", "10.0.0.2/24 // on dev eth1")), Options{})
	if got := c.Instances[0].VIPs[1].Dev; got != "eth1" {
		t.Errorf("the option after // gives the interface %q, want eth1 as in keepalived", got)
	}
}
