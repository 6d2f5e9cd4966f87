package config

import (
	"strings"
	"testing"
)

func TestFailoverSpeedRange(t *testing.T) {
	for lines, want := range map[string]string{
		"0.1": "", "2": "", "3.6": "", "quick": "", "7\nadvert_int 2": "",
		"0.09": "0.1 to 3.6 seconds", "0": "0.1 to 3.6 seconds", "4": "0.1 to 3.6 seconds",
		"1\nversion 3\nadvert_int 0.1": "0.1 to 0.36 seconds",
		"-1":                           "is unknown", "2s": "is unknown", "1m2": "is unknown", "NaN": "is unknown",
	} {
		text := "vrrp_instance VI {\ninterface eth0\nvirtual_router_id 1\nfailover_speed " + lines + "\nvirtual_ipaddress {\n10.0.0.1/24\n}\n}\n"
		_, problems := Load(Bundle{Name: "k.conf", Files: []BundleFile{{Path: "k.conf", Text: text}}}, Options{})
		got := ""
		for _, p := range problems {
			if p.Severity == Error {
				got += p.Message
			}
		}
		if !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%q: got the error %q, want %q", lines, got, want)
		}
	}
}
