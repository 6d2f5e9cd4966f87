package main

import (
	"io/fs"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestPurgeDeletesOnlyKeepmeshsFiles(t *testing.T) {
	own := map[string]string{
		"etc/keepmesh/mesh.conf": "mesh {\n    encrypt_key_file \"/etc/keepmesh/edge.key\"\n}\n", "etc/keepmesh/edge.key": "",
		"etc/keepmesh/mesh.conf.former.2": "", "etc/keepmesh/.mesh.conf.fencing": "", "etc/keepmesh/gossip.key.former": "",
		"etc/keepmesh/witness/db/mesh.conf": "", "etc/keepmesh/witness/db/gossip.key": "",
		"etc/keepmesh/witness/db/keepalived.conf": "# A witness runs no instance.\n",
		"var/lib/keepmesh/node.pem":               "", "var/lib/keepmesh/raft.former/raft.db": "", "var/lib/keepmesh/config/values.json": "",
		"var/lib/keepmesh/.seat.ABCDEFG234": "", "var/lib/keepmesh/witness/db/raft/raft.db": "",
	}
	for _, operators := range [][]string{nil, {
		"etc/keepmesh/chat-url", "etc/keepmesh/page.key", "etc/keepmesh/scripts/check.sh", "etc/keepmesh/witness/db/alarm.sh",
		"var/lib/keepmesh/config.yaml",
	}} {
		s := &system{t: t, root: t.TempDir()}
		for name, text := range own {
			s.write(name, text, 0o600)
		}
		for _, name := range operators {
			s.write(name, "", 0o600)
		}
		inRoot := strings.NewReplacer("/etc/", s.root+"/etc/", "/var/", s.root+"/var/", "/run/", s.root+"/run/")
		s.write("etc/keepmesh/mesh.conf", inRoot.Replace(own["etc/keepmesh/mesh.conf"]), 0o600)
		if out, err := exec.Command("sh", "-c", inRoot.Replace(s.read("scripts/postremove.sh")), "postrm", "purge").CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		var left []string
		_ = filepath.WalkDir(s.root, func(path string, d fs.DirEntry, _ error) error {
			if !d.IsDir() || (operators == nil && d.Name() == "keepmesh") {
				left = append(left, strings.TrimPrefix(path, s.root+"/"))
			}
			return nil
		})
		if !slices.Equal(left, operators) {
			t.Errorf("the purge leaves %v, want %v", left, operators)
		}
	}
}
