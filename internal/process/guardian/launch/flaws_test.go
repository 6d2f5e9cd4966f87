package launch

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestFlawsOfAConfiguration(t *testing.T) {
	stops := filepath.Join(t.TempDir(), "watch.sh")
	if err := os.WriteFile(stops, []byte("#!/bin/sh\npidof nginx || systemctl stop keepalived\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	const strict, tracked = "global_defs {\n vrrp_strict\n}\n", "track_script {\n chk\n }"
	script := func(lines string) string { return "vrrp_script chk {\n " + lines + "\n}\n" }
	with := func(lines string) string { return fmt.Sprintf(instance, lines) }
	group := func(lines string) string { return "vrrp_sync_group G {\n group {\n VI_1\n }\n " + lines + "\n}\n" }
	for name, c := range map[string]struct {
		text         string
		asKeepalived bool
		want         string
	}{
		"a check that works":      {text: script("script /bin/true") + with(tracked)},
		"a missing program":       {text: script("script /no/such") + with(tracked), want: "{check_ineffective [VI_1] chk false false}"},
		"the same, in a group":    {text: script("script /no/such") + group(tracked) + with(""), want: "{check_ineffective [VI_1] chk false false}"},
		"the same, not tracked":   {text: script("script /no/such") + with("")},
		"a weight in a group":     {text: script("script /bin/true\n weight -60") + group("") + with(tracked), want: "{check_ineffective [VI_1] chk false false}"},
		"it stops keepalived":     {text: script("script "+stops) + with(tracked), want: "{check_ineffective [VI_1] chk true false}"},
		"the same, as keepalived": {text: script("script "+stops) + with(tracked), asKeepalived: true},
		"it tests the holder":     {text: script("url tcp://192.0.2.7:80") + with(tracked+"\nvirtual_ipaddress_excluded {\n192.0.2.7\n}"), want: "{check_ineffective []  true false}"},
		"vrrp_strict":             {text: strict + with(""), want: "{traffic_dropped [VI_1]  true true}"},
		"the same, with a check":  {text: strict + script("script /bin/true") + with(tracked), want: "{traffic_dropped [VI_1]  true false}"},
		"the same, on purpose":    {text: strict + with("no_accept")},
		"the same, with accept":   {text: strict + with("version 3\n accept")},
		"the same, as the owner":  {text: strict + with("priority 255")},
	} {
		l := loaderFor(t, "global_defs {\n dynamic_interfaces\n}\n"+c.text, "")
		l.opt.OwnName = !c.asKeepalived
		v, err := l.load(nil)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		var got []string
		for _, d := range v.Control.Defects {
			if d.Flaw != nil {
				got = append(got, fmt.Sprint(*d.Flaw))
			}
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%s: flaws %q, want %q", name, got, c.want)
		}
	}
}
