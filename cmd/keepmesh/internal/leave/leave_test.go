package leave

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/cluster"
	"github.com/keepmesh/keepmesh/internal/push/configstore"
	"github.com/keepmesh/keepmesh/internal/util/setaside"
)

func instance(vrid, address, more string) string {
	return "vrrp_instance VI {\n interface eth0\n virtual_router_id " + vrid + "\n" + more + " virtual_ipaddress {\n  " + address + "\n }\n}\n"
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// member writes the files of a stopped member. An empty text stands for none.
func member(t *testing.T, own, pushed string) Given {
	t.Helper()
	dir := t.TempDir()
	g := Given{RunDir: dir, MeshFile: dir + "/mesh.conf", OwnFile: dir + "/keepalived.conf"}
	must(t, os.MkdirAll(dir+"/data/raft", 0o700))
	must(t, os.WriteFile(dir+"/key", []byte("secret"), 0o600))
	must(t, os.WriteFile(g.MeshFile, []byte("mesh {\n cluster_name edge\n node_name member\n bind 10.0.0.1\n data_dir \""+dir+"/data\"\n encrypt_key_file \""+dir+"/key\"\n}\n"), 0o600))
	if own != "" {
		must(t, os.WriteFile(g.OwnFile, []byte(own), 0o600))
	}
	if pushed != "" {
		disk := configstore.In(dir + "/data")
		must(t, disk.Save(1, &config.Bundle{Name: "a.conf", Files: []config.BundleFile{{Path: "a.conf", Text: pushed}}}))
		must(t, disk.Update(func(j *configstore.Journal) error {
			j.Version = 1
			return nil
		}))
	}
	return g
}

func find(t *testing.T, g Given) *Host {
	t.Helper()
	h, err := Find(g)
	must(t, err)
	return h
}

// The first attempt fails at its last step, when the cluster's version is already set aside.
func TestRetire(t *testing.T) {
	pushed := instance("51", "10.0.0.100", "")
	for name, c := range map[string]struct {
		own, pushed string
		stays       bool
	}{
		"the same address": {instance("52", "10.0.0.100", ""), pushed, false},
		"the same VRID":    {instance("51", "10.0.0.200", ""), pushed, false},
		"a virtual server": {"virtual_server 10.0.0.100 80 {\n protocol TCP\n real_server 10.0.0.9 80 {\n }\n}\n", pushed, false},
		"other addresses":  {instance("52", "10.0.0.200", ""), pushed, true},
		"no push":          {instance("52", "10.0.0.200", ""), "", false},
	} {
		t.Run(name, func(t *testing.T) {
			g := member(t, c.own, c.pushed)
			obstacle := filepath.Join(g.RunDir, "fencing.json")
			must(t, os.MkdirAll(obstacle+"/x", 0o700))
			if find(t, g).Retire(io.Discard, false) == nil || !setaside.Exists(g.MeshFile) {
				t.Fatal("the first attempt has not failed")
			}
			must(t, os.RemoveAll(obstacle))
			must(t, find(t, g).Retire(io.Discard, false))
			for name, want := range map[string]bool{
				"keepalived.conf": c.stays, "keepalived.conf.former": !c.stays, "mesh.conf": false, "mesh.conf.former": true,
				"key": false, "key.former": true, "data/raft": false, "data/raft.former": true, "data/config": false,
			} {
				if setaside.Exists(filepath.Join(g.RunDir, name)) != want {
					t.Errorf("%s exists: %t", name, !want)
				}
			}
			if !cluster.WasRemoved(g.RunDir + "/data") {
				t.Error("the host would start as a member if its files were restored")
			}
		})
	}
}

func TestRetireKeepsEarlierFiles(t *testing.T) {
	g := member(t, instance("51", "10.0.0.100", ""), "")
	must(t, os.WriteFile(g.OwnFile+".former", []byte("earlier"), 0o600))
	must(t, find(t, g).Retire(io.Discard, true))
	for file, want := range map[string]string{g.OwnFile: "", g.OwnFile + ".former": "earlier", g.OwnFile + ".former.2": instance("51", "10.0.0.100", "")} {
		if got, err := os.ReadFile(file); err != nil || string(got) != want {
			t.Errorf("%s has %q, %v", file, got, err)
		}
	}
}

func TestWriteOwnFileFollowsALink(t *testing.T) {
	g := member(t, "", "")
	managed := filepath.Join(t.TempDir(), "managed.conf")
	must(t, os.WriteFile(managed, []byte("previous"), 0o600))
	must(t, os.Symlink(managed, g.OwnFile))
	must(t, find(t, g).WriteOwnFile(io.Discard, "exported"))
	for file, want := range map[string]string{managed: "exported", g.OwnFile: "exported", g.OwnFile + ".former": "previous"} {
		if got, err := os.ReadFile(file); err != nil || string(got) != want {
			t.Errorf("%s has %q, %v", file, got, err)
		}
	}
}

func TestExport(t *testing.T) {
	plain := "# a comment\n" + instance("51", "10.0.0.100", "")
	fenced := instance("51", "10.0.0.100", " fencing_policy quorum\n advert_transport udp\n")
	for name, c := range map[string]struct {
		own, pushed  string
		has, omitted string
		isIdle       bool
	}{
		"nothing":            {isIdle: true},
		"the own file":       {own: plain},
		"a plain version":    {pushed: plain, has: "# a comment"},
		"a fenced version":   {pushed: fenced, has: "10.0.0.100", omitted: "advert_transport udp,fencing_policy quorum"},
		"a fenced own file":  {own: fenced, has: "10.0.0.100", omitted: "advert_transport udp,fencing_policy quorum"},
		"lines for its name": {pushed: instance("51", "10.0.0.100", "@member priority 77\n"), has: "  priority 77"},
	} {
		got, err := find(t, member(t, c.own, c.pushed)).Export()
		must(t, err)
		hasText := strings.Contains(got.Text, c.has) && (got.Text == "") == (c.has == "")
		needsCluster := strings.Contains(got.Text, "fencing_policy quorum") || strings.Contains(got.Text, "advert_transport udp")
		if !hasText || needsCluster || got.IsIdle != c.isIdle || strings.Join(got.Omitted, ",") != c.omitted {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}

func TestFindRefusesADataDirOfAnotherUser(t *testing.T) {
	g := member(t, "", "")
	if err := os.Chown(g.MeshFile, 64123, 64123); err != nil {
		if os.Getenv("HA_REQUIRE") == "all" {
			t.Fatal(err)
		}
		t.Skip("it needs root:", err)
	}
	if _, err := Find(g); err == nil || !strings.Contains(err.Error(), "data_dir") {
		t.Errorf("root would rename files in a directory that an ordinary user has named: %v", err)
	}
}

func TestOrdinaryUserChoosesNoFileOfOthers(t *testing.T) {
	user, path := &syscall.Stat_t{Uid: 64123}, t.TempDir()
	if mayTouch(user, path, "/usual") || !mayTouch(user, "/usual", "/usual") || !mayTouch(nil, path, "/usual") {
		t.Error("root would follow an ordinary user to any path, or to none")
	}
}
