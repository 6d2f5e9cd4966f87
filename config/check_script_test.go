package config

import (
	"fmt"
	"io/fs"
	"strings"
	"testing"
	"testing/fstest"
)

// opened counts how often each file is opened.
type opened struct {
	fs.FS
	times map[string]int
}

func (o opened) Open(name string) (fs.File, error) {
	o.times[name]++
	return o.FS.Open(name)
}

// Thousands of scripts may run the same program with different arguments.
func TestProgramSharedByManyScriptsIsReadOnce(t *testing.T) {
	files := opened{fstest.MapFS{"bin/look": {Mode: 0o755, Data: []byte("[[ -f /x ]]\n")}}, map[string]int{}}
	var text strings.Builder
	for n := range 100 {
		fmt.Fprintf(&text, "vrrp_script s%d {\n script \"/bin/look %d\"\n}\n", n, n)
	}
	text.WriteString("vrrp_instance V {\n interface eth0\n virtual_router_id 1\n virtual_ipaddress {\n  192.0.2.1\n }\n}\n")
	_, problems := Load(bundleOf(text.String()), Options{NodeID: "x", Scripts: files})
	said := 0
	for _, p := range problems {
		if strings.Contains(p.Message, "bash syntax") {
			said++
		}
	}
	if said != 100 {
		t.Errorf("%d of 100 scripts are reported to need bash", said)
	}
	// A stat also opens the file.
	if n := files.times["bin/look"]; n > 3 {
		t.Errorf("it was opened %d times", n)
	}
}
