package dump

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/ipc"
)

func TestWriteCreatesPrivateFile(t *testing.T) {
	c, dir := load(t, "group.conf"), t.TempDir()
	for _, kind := range []ipc.DumpKind{ipc.DumpData, ipc.DumpStats, ipc.DumpJSON} {
		if err := Write(kind, dir, "", c, goldenSnapshot(c), goldenEnv()); err != nil {
			t.Fatal(err)
		}
		st, err := os.Stat(filepath.Join(dir, "keepalived."+string(kind)))
		if err != nil {
			t.Fatal(err)
		}
		if st.Mode() != 0o600 || st.Size() == 0 {
			t.Errorf("%s: mode %v, %d bytes", kind, st.Mode(), st.Size())
		}
	}
	if left, _ := filepath.Glob(filepath.Join(dir, ".*")); len(left) > 0 {
		t.Errorf("left behind: %v", left)
	}
}

func TestWriteObeysTheUmaskKeyword(t *testing.T) {
	c, dir := load(t, "options.conf"), t.TempDir()
	if err := Write(ipc.DumpStats, dir, "other", c, nil, Env{}); err != nil {
		t.Fatal(err)
	}
	st, err := os.Stat(filepath.Join(dir, "other.stats"))
	if err != nil {
		t.Fatal(err)
	}
	if st.Mode() != 0o644 {
		t.Errorf("mode %v with umask 022", st.Mode())
	}
}

func TestWriteReplacesALinkAndSparesItsTarget(t *testing.T) {
	c, dir := load(t, "group.conf"), t.TempDir()
	target, path := filepath.Join(dir, "passwd"), filepath.Join(dir, "keepalived.data")
	if err := os.WriteFile(target, []byte("precious"), 0o644); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(target, path); err != nil {
		t.Fatal(err)
	}
	if err := Write(ipc.DumpData, dir, "", c, nil, Env{}); err != nil {
		t.Fatal(err)
	}
	if b, err := os.ReadFile(target); err != nil || string(b) != "precious" {
		t.Errorf("the link's target holds %q, %v", b, err)
	}
	st, err := os.Lstat(path)
	if err != nil || !st.Mode().IsRegular() {
		t.Errorf("%s is %v, %v", path, st, err)
	}
}

func TestWriteOverADirectorySaysWhatToDo(t *testing.T) {
	c, dir := load(t, "group.conf"), t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, "keepalived.json"), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := Write(ipc.DumpJSON, dir, "", c, nil, Env{}); err == nil || !strings.Contains(err.Error(), "move it away") {
		t.Errorf("got %v", err)
	}
}

func TestWriteWithoutInstancesLeavesTheJSONAlone(t *testing.T) {
	c, dir := loadText(t, "global_defs {\n router_id a\n}\n"), t.TempDir()
	path := filepath.Join(dir, "keepalived.json")
	if err := os.WriteFile(path, []byte("old"), 0o644); err != nil {
		t.Fatal(err)
	}
	if err := Write(ipc.DumpJSON, dir, "", c, nil, Env{}); err != nil {
		t.Fatal(err)
	}
	if b, err := os.ReadFile(path); err != nil || string(b) != "old" {
		t.Errorf("the file holds %q, %v", b, err)
	}
}

func TestAnUnknownKindIsRefused(t *testing.T) {
	if err := Write("xml", t.TempDir(), "", &config.Config{}, nil, Env{}); err == nil {
		t.Error("no error")
	}
}

func TestDataUseInstanceNamesTheDataFile(t *testing.T) {
	for _, x := range []struct {
		netns, instance, want string
	}{{"", "", ""}, {"red", "", ".red"}, {"", "one", ".one"}, {"red", "one", ".red_one"}} {
		top := ""
		if x.netns != "" {
			top += "net_namespace " + x.netns + "\n"
		}
		if x.instance != "" {
			top += "instance " + x.instance + "\n"
		}
		if got := suffix(&loadText(t, top).Global); got != "" {
			t.Errorf("without the keyword: %q", got)
		}
		if got := suffix(&loadText(t, top+"global_defs {\n data_use_instance\n}\n").Global); got != x.want {
			t.Errorf("%+v: got %q", x, got)
		}
	}
}

// The three keywords set the path of each dump. The parts of the data dump remain separate files.
func TestDumpsUseTheConfiguredPaths(t *testing.T) {
	dir := t.TempDir()
	for _, sub := range []string{"a", "b"} {
		if err := os.Mkdir(filepath.Join(dir, sub), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	c := loadText(t, `global_defs {
    state_dump_file `+dir+`/a/state.txt
    stats_dump_file `+dir+`/b/
    json_dump_file other.js
}
vrrp_instance VI_1 {
    interface eth0
    virtual_router_id 1
    virtual_ipaddress {
        10.0.0.1
    }
}
`)
	for _, kind := range []ipc.DumpKind{ipc.DumpData, ipc.DumpStats, ipc.DumpJSON} {
		if err := Write(kind, dir, "", c, goldenSnapshot(c), goldenEnv()); err != nil {
			t.Fatal(err)
		}
	}
	if err := WriteParent(dir, c, goldenEnv()); err != nil {
		t.Fatal(err)
	}
	for file, word := range map[string]string{
		"a/state.txt": "VRRP Topology", "a/state_parent.txt": "Global definitions", "b/keepalived.stats": "Advertisements", "other.js": `"iname"`,
	} {
		if b, err := os.ReadFile(filepath.Join(dir, file)); err != nil || !strings.Contains(string(b), word) {
			t.Errorf("%s: %v\n%.200s", file, err, b)
		}
	}
}

func TestJSONVersion2HasProcesses(t *testing.T) {
	const text = `global_defs {
    json_version %d
}
vrrp_track_process web {
    process /usr/sbin/nginx -g x
    quorum 2
    weight 3
}
vrrp_instance VI_1 {
    interface eth0
    virtual_router_id 1
    virtual_ipaddress {
        10.0.0.1
    }
    track_process {
        web
    }
}
`
	type object struct {
		Data struct {
			Name  string   `json:"iname"`
			Track []string `json:"track_process"`
		} `json:"data"`
	}
	var first []object
	var second struct {
		VRRP      []object         `json:"vrrp"`
		Processes []map[string]any `json:"track_process"`
	}
	for version, into := range map[int]any{1: &first, 2: &second} {
		c := loadText(t, fmt.Sprintf(text, version))
		var b bytes.Buffer
		if err := JSON(&b, c, goldenSnapshot(c), goldenEnv()); err != nil {
			t.Fatal(err)
		}
		if err := json.Unmarshal(b.Bytes(), into); err != nil {
			t.Fatalf("version %d: %v\n%s", version, err, &b)
		}
	}
	if len(first) != 1 || first[0].Data.Name != "VI_1" || first[0].Data.Track != nil {
		t.Errorf("version 1: %+v", first)
	}
	if len(second.VRRP) != 1 || second.VRRP[0].Data.Name != "VI_1" || !slices.Equal(second.VRRP[0].Data.Track, []string{"web"}) {
		t.Errorf("version 2: %+v", second.VRRP)
	}
	want := []map[string]any{{
		"process": "web", "parameters": "-g x", "param_match": "exact", "min_processes": 2.0, "current_processes": 2.0, "have_quorum": true,
		"weight": 3.0, "terminate_delay": 0.0, "fork_delay": 0.0, "fork_delay_timer_running": false, "terminate_delay_timer_running": true, "full_command": true,
	}}
	if diff := cmp.Diff(want, second.Processes); diff != "" {
		t.Errorf("processes (-want +got):\n%s", diff)
	}
}
