package config

import (
	"errors"
	"strings"
	"testing"
)

func TestDeepNestingEndsTheReading(t *testing.T) {
	const depth = 200_000
	for name, text := range map[string]string{
		"unknown blocks":   strings.Repeat("a {\n", depth) + strings.Repeat("}\n", depth),
		"in an instance":   "vrrp_instance A " + strings.Repeat("{\n", depth),
		"in a list":        "static_routes {\n" + strings.Repeat("x {\n", depth),
		"many on one line": strings.Repeat(strings.Repeat("{", depth/10)+"\n", 10),
	} {
		_, problems := Load(Bundle{Name: "k.conf", Files: []BundleFile{{Path: "k.conf", Text: text}}}, Options{})
		found := 0
		for _, p := range problems {
			if p.Kind == KindTooDeep && p.Code == Fatal {
				found++
			}
		}
		if found != 1 || len(problems) > maxBraces+10 {
			t.Errorf("%s: %d of %d problems name the limit", name, found, len(problems))
			continue // formatting it would take gigabytes
		}
		if _, err := Format(text); !errors.Is(err, errTooDeep) {
			t.Errorf("%s: Format returns %v", name, err)
		}
	}
}
