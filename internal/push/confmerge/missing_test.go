package confmerge

import (
	"fmt"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/config"
)

func TestMissingSettings(t *testing.T) {
	const notify = "@lb1 notify_master /a\n@lb2 notify_master /b\n"
	const found = "[{vrrp_instance VI notify_master 0}]"
	in := instanceWith
	for name, c := range map[string]struct{ text, want string }{
		"all have it":            {in(notify), found},
		"one has it":             {in("@lb1 notify_master /a\n@lb2 advert_int 2"), "[]"},
		"one host is named":      {in("@lb1 priority 150"), "[]"},
		"one host has it":        {in("@lb1 priority 150\n@lb1 notify_master /a"), found},
		"one host's instance":    {in("") + "@lb1 vrrp_instance X {\n@lb1 interface eth0\n@lb1 }\n", "[]"},
		"the other of a pair":    {in("@lb1 notify_master /a\n@lb3 priority 5"), "[]"},
		"a default":              {in("priority 9\n@lb1 priority 50\n@lb2 priority 40"), "[]"},
		"no default":             {in("@lb1 priority 50\n@lb2 priority 40"), "[{vrrp_instance VI priority 0}]"},
		"the line was added":     {in(notify + "@lb3 notify_master /c"), "[]"},
		"another line was added": {in(notify + "@lb3 priority 5"), found},
		"excluded on purpose":    {in("@lb1 priority 50\n@lb2 priority 40\n@lb3 priority 30\n@^lb3 nopreempt"), "[]"},
		"a witness has lines":    {in(notify + "@w advert_int 1"), found},
		"without effect":         {in("@lb1 state MASTER\n@lb2 state BACKUP\n@lb1 lvs_id a\n@lb2 lvs_id b"), "[]"},
		"a list":                 {in("unicast_peer {\n@lb1 10.0.0.2\n@lb2 10.0.0.1\n}"), "[{vrrp_instance VI unicast_peer 2}]"},
		"an entry was added":     {in("unicast_peer {\n@lb1 10.0.0.2\n@lb2 10.0.0.1\n@lb3 10.0.0.1\n}"), "[]"},
		"a block":                {in("@lb1 track_script {\n@lb2 track_script {\n@lb1 a\n@lb2 b\n@lb1 }\n@lb2 }"), "[{vrrp_instance VI track_script 1}]"},
		"a repeated block":       {"global_defs {\nrouter_id a\n}\n" + in("@lb1 priority 5\n@lb2 priority 4\n@lb3 priority 3") + "global_defs {\nsmtp_alert\n}\n", "[]"},
		"in repeated blocks":     {"global_defs {\n@lb1 router_id a\n}\nglobal_defs {\n@lb2 router_id b\n@lb1 router_id c\n}\n", "[{global_defs router_id 0}]"},
		"a definition":           {"@lb1 $P=50\n@lb2 $P=40\n" + in("priority $P"), "[{ $P 0}]"},
	} {
		if _, got := Missing(file("all", c.text).Bundle, "lb3", []string{"w"}); fmt.Sprint(got) != c.want {
			t.Errorf("%s: got %v, want %s", name, got, c.want)
		}
	}
}

func TestBraceOnItsOwnLineBelongsToItsBlock(t *testing.T) {
	in := func(lines string) string { return strings.ReplaceAll(instanceWith(lines), " {", "\n{") }
	files := filesOf(in("priority 50\nnotify_master /a"), in("priority 40\nnotify_master /b"), "")
	const want = "[{vrrp_instance VI notify_master 0}]"
	for _, b := range []*config.Bundle{
		mergeKeepingModels(t, files[:2]),
		file("all", in("@lb1 notify_master /a\n@lb2 notify_master /b")).Bundle,
	} {
		if _, got := Missing(b, "lb3", nil); fmt.Sprint(got) != want {
			t.Errorf("got %v, want %s, in\n%s", got, want, b.Files[0].Text)
		}
	}
	b, err := Merge(files, "lb3")
	if err != nil {
		t.Fatal(err)
	}
	if got := load(b, "lb3").instances["VI"].Priority; got >= 40 {
		t.Errorf("a guest has priority %d:\n%s", got, b.Files[0].Text)
	}
}
