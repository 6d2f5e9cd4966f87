package main

import "testing"

func TestEarlyKeywordsAreDetected(t *testing.T) {
	for text, want := range map[string]bool{
		"":                                  false,
		"vrrp_instance VI_1 {\n}":           false,
		"global_defs {\n instance one\n}":   true,
		"global_defs { use_pid_dir }":       true,
		"@lb1 net_namespace blue":           true,
		"includem /etc/keepalived/*.conf":   true,
		"vrrp_instance A {}\ninstance blue": true,
	} {
		if got := mentions([]byte(text), earlyWords); got != want {
			t.Errorf("%q: %t", text, got)
		}
	}
}
