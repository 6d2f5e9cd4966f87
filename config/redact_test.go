package config

import (
	"strings"
	"testing"
)

func TestCommandLabel(t *testing.T) {
	for line, want := range map[string]string{
		"":                      "",
		"/bin/check":            "/bin/check",
		"/bin/check -p secret":  "/bin/check ...",
		"/bin/check 'secret":    "/bin/check ...",
		"'/bin/check secret'":   "/bin/check ...",
		"PASS=secret /bin/true": "PASS=...",
	} {
		if got := (&ScriptSpec{Line: line}).Label(); got != want {
			t.Errorf("%q is labelled %q, not %q", line, got, want)
		}
	}
}

func TestChangesHideTheArgumentsOfEveryCommand(t *testing.T) {
	changes := []Change{
		{Keyword: "#keepmesh: cloud_address", New: `exec "/bin/x secret" nobody`},
		{Keyword: "process", New: "/bin/x secret"},
		{Keyword: "#keepmesh: url", New: "http://h/bin/x?token=secret"},
		{Keyword: "path", New: `"/bin/x?token=secret"`},
	}
	for _, k := range Keywords() {
		if k.value.secret == secretCommand {
			changes = append(changes, Change{Keyword: k.Name, New: `"/bin/x \"secret\"" nobody`})
		}
	}
	for _, c := range changes {
		c.Old = c.New
		if got := c.WithoutArguments(); got.Old != got.New || strings.Contains(got.New, "secret") || !strings.Contains(got.New, "/bin/x") {
			t.Errorf("%s becomes %s", c, got)
		}
	}
	if c := (Change{Keyword: "priority", Old: "100", New: "90"}); c.WithoutArguments() != c {
		t.Errorf("%s is changed", c)
	}
}
