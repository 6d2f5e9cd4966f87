package config

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// A virtual server with invalid or incomplete settings ends up as in keepalived's dump of it.
func TestInvalidServersAreReadAsByKeepalived(t *testing.T) {
	group := func(lines string) string { return "virtual_server_group G {\n" + lines + "\n}\n" }
	for _, c := range []struct {
		name, before, head, lines string
		want                      func(v *VirtualServer) any
		is                        any
	}{
		{"persistence_timeout of 0", "", "10.1.0.1 80", "persistence_timeout 0", func(v *VirtualServer) any { return v.Persistence }, time.Duration(0)},
		{"granularity alone", "", "10.1.0.1 80", "persistence_granularity 255.255.255.0", func(v *VirtualServer) any { return v.Persistence }, 6 * time.Minute},
		{"granularity first", "", "10.1.0.1 80", "persistence_granularity 255.255.255.0\npersistence_timeout 50", func(v *VirtualServer) any { return v.Persistence }, 50 * time.Second},
		{"granularity 0 for IPv6", "", "fwmark 3", "persistence_granularity 0", func(v *VirtualServer) any { return v.Granularity }, ""},
		{"ip_family of another address", "", "10.1.0.1 80", "ip_family inet6", func(v *VirtualServer) any { return fmt.Sprint(v.Family, len(v.RealServers)) }, fmt.Sprint(IPv4, 1)},
		{"wrong tunnel", "", "10.1.0.1 80", "lvs_method TUN type xyz", func(v *VirtualServer) any { return v.Forward }, Forward{Method: "TUN", Tunnel: "ipip"}},
		{"protocol of marks", group("fwmark 3"), "group G", "", func(v *VirtualServer) any { return v.Protocol }, ""},
		{"sorry server of inhibited pool", "", "10.1.0.1 80", "inhibit_on_failure\nsorry_server 10.2.0.2 80", func(v *VirtualServer) any { return v.SorryInhibit }, true},
		{"half a number", "", "10.1.0.1 80", "weight 7;\nquorum 2.5", func(v *VirtualServer) any { return fmt.Sprint(v.Weight, v.Quorum) }, "7 2"},
		{"inhibited sorry server of a pool", "", "10.1.0.1 80", "sorry_server 10.2.0.2 80\nsorry_server_inhibit", func(v *VirtualServer) any { return v.SorryInhibit }, false},
	} {
		text := c.before + "virtual_server " + c.head + " {\nlvs_sched rr\nlvs_method NAT\nprotocol TCP\n" + c.lines + "\nreal_server 10.2.0.2 80 {\n}\n}\n"
		cfg, _ := Load(bundleOf(text), bench())
		if len(cfg.VirtualServers) != 1 {
			t.Errorf("%s: %d virtual servers", c.name, len(cfg.VirtualServers))
		} else if got := c.want(cfg.VirtualServers[0]); got != c.is {
			t.Errorf("%s: %v, want %v", c.name, got, c.is)
		}
	}
}

// Each host block of an SMTP_CHECK is a separate checker. Settings outside the host blocks, if
// there are any, form another one.
func TestHostsOfAnSMTPCheckAreCheckers(t *testing.T) {
	const a, b = "host {\nconnect_port 1001\n}\n", "host {\nconnect_port 1002\nconnect_timeout 2\nretry 3\n}\n"
	for text, want := range map[string]string{
		"":                                    "25/5s/1",
		a:                                     "1001/5s/1",
		a + b:                                 "1001/5s/3 1002/2s/3",
		b + "connect_timeout 4\n" + a:         "25/4s/3 1002/2s/3 1001/5s/3",
		a + "connect_port 7\n":                "7/5s/1 1001/5s/1",
		"host {\nconnect_ip fe80::1\n}\n":     "25/5s/1",
		"host {\nconnect_ip fe80::1\n}\n" + a: "1001/5s/1",
		"connect_ip fe80::1\n" + a:            "1001/5s/1",
	} {
		cfg, _ := Load(bundleOf("virtual_server 10.1.0.1 25 {\nlvs_sched rr\nlvs_method NAT\nprotocol TCP\nreal_server 10.2.0.2 25 {\nSMTP_CHECK {\n"+text+"}\n}\n}\n"), bench())
		var got []string
		for _, c := range cfg.VirtualServers[0].RealServers[0].Checkers {
			port := 25
			if c.Connect != nil && c.Connect.Port != 0 {
				port = c.Connect.Port
			}
			got = append(got, fmt.Sprintf("%d/%v/%d", port, *c.Timing.ConnectTimeout, *c.Timing.Retry))
		}
		if is := strings.Join(got, " "); is != want {
			t.Errorf("checkers %q, want %q for\n%s", is, want, text)
		}
	}
}

func TestAnExpressionOfTwoWordsIsIgnored(t *testing.T) {
	for text, want := range map[string]string{"up": "up", `"all up"`: "all up", "all up": ""} {
		cfg, _ := Load(bundleOf("virtual_server 10.1.0.1 80 {\nlvs_sched rr\nlvs_method NAT\nprotocol TCP\nreal_server 10.2.0.2 80 {\nHTTP_GET {\nurl {\npath /\nregex "+text+"\n}\n}\n}\n}\n"), bench())
		if got := cfg.VirtualServers[0].RealServers[0].Checkers[0].HTTP.URLs[0].Regex; got != want {
			t.Errorf("regex %s is read as %q, want %q", text, got, want)
		}
	}
}

// A blank ends a byte.
func TestBytesWithBlanks(t *testing.T) {
	for text, want := range map[string]string{"0102 03": "010203", `"01 02"`: "0102", "1 2": "0102", "1ff": "1f0f", "xy": ""} {
		cfg, _ := Load(bundleOf("virtual_server 10.1.0.1 80 {\nlvs_sched rr\nlvs_method NAT\nprotocol UDP\nreal_server 10.2.0.2 80 {\nUDP_CHECK {\npayload "+text+"\n}\n}\n}\n"), bench())
		if got := cfg.VirtualServers[0].RealServers[0].Checkers[0].UDP.Payload; got != want {
			t.Errorf("%s is read as %q, want %q", text, got, want)
		}
	}
}
