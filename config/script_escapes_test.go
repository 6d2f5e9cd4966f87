package config

import (
	"slices"
	"strings"
	"testing"
)

var debian12, debian13 = Release{2, 2, 7}, Release{2, 3, 3}

func loadScript(t *testing.T, text string, keepalived Release) (*Config, []Problem) {
	t.Helper()
	c, problems := Load(Bundle{Name: "k.conf", Files: []BundleFile{{Path: "k.conf", Text: text}}}, Options{Keepalived: keepalived})
	return c, slices.DeleteFunc(problems, func(p Problem) bool { return p.Kind != KindScriptEscapes })
}

func TestScriptEscapesFollowTheKeyword(t *testing.T) {
	for _, c := range []struct{ command, twice, once string }{
		{`"grep '\":80\\b\"'"`, "\":80\b\"", `":80\b"`},
		{`"grep a\\|b"`, `a|b`, `a\|b`},
		{`"grep a\\\\b"`, `a\b`, `a\\b`},
		{`"grep \'a\'"`, `a`, `'a'`},
		{`"grep \x2041"`, `A`, ` 41`},
		{`"grep '\"a\"'"`, `"a"`, `"a"`},
	} {
		block := "vrrp_script c {\n script " + c.command + "\n}\n"
		differs := c.once != c.twice
		for _, v := range []struct {
			head, want      string
			keepalived      Release
			warns, diverges bool
		}{
			{"", c.twice, Release{}, differs, false},
			{"", c.twice, debian12, differs, false},
			{"", c.twice, debian13, differs, differs},
			{"#keepmesh: script_escapes twice\n", c.twice, debian12, false, false},
			{"#keepmesh: script_escapes once\n", c.once, debian13, false, false},
			{"#keepmesh: script_escapes once\n", c.once, debian12, differs, differs},
		} {
			model, problems := loadScript(t, v.head+block, v.keepalived)
			if got := model.Scripts[0].Spec.Args[1]; got != v.want {
				t.Errorf("%s%s: got %q, want %q", v.head, c.command, got, v.want)
			}
			if (len(problems) > 0) != v.warns || v.warns && problems[0].Diverges != v.diverges {
				t.Errorf("%s%s beside %s: got %v, want a warning: %t, that diverges: %t", v.head, c.command, v.keepalived, problems, v.warns, v.diverges)
			}
			for _, target := range []Release{debian12, debian13} {
				var text strings.Builder
				if err := model.WriteEffectiveFor(&text, target); err != nil {
					t.Fatal(err)
				}
				again, problems := loadScript(t, text.String(), target)
				changes := slices.DeleteFunc(Diff(model, again), Change.IsRequoting)
				if got := again.Scripts[0].Spec.Args[1]; got != v.want || len(problems)+len(changes) > 0 {
					t.Errorf("%s%s exported for %s: got %q, %v and %v, want %q", v.head, c.command, target, got, problems, changes, v.want)
				}
			}
		}
	}
}

func TestOnlyTheInstalledKeepalivedDiverges(t *testing.T) {
	const text = "global_defs {\n vrrp_strict off\n}\nvrrp_script c {\n script /bin/true\n interval 0.5\n}\n"
	for banner, want := range map[string]int{"": 2, "Keepalived v2.2.7 (01/16,2022)": 2, "Keepalived v2.3.1 (05/24,2024)": 1, "Keepalived v2.3.3 (03/30,2025)\n": 0} {
		_, problems := Load(Bundle{Name: "k.conf", Files: []BundleFile{{Path: "k.conf", Text: text}}}, Options{Keepalived: ParseRelease(banner)})
		if got := slices.DeleteFunc(problems, func(p Problem) bool { return !p.Diverges }); len(got) != want {
			t.Errorf("%q: got %v, want %d divergences", banner, got, want)
		}
	}
}
