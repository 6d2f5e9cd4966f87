package main

import (
	"errors"
	"os"
	"testing"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/push/configstore"
)

func TestEarlyKeywordsAreDetected(t *testing.T) {
	for text, want := range map[string]bool{
		"":                                  false,
		"vrrp_instance VI_1 {\n}":           false,
		"global_defs {\n instance one\n}":   true,
		"global_defs { use_pid_dir }":       true,
		"@lb1 net_namespace blue":           true,
		"includem /etc/keepalived/*.conf":   true,
		"vrrp_instance A {}\ninstance blue": true,
	} {
		if got := mentions([]byte(text), earlyWords); got != want {
			t.Errorf("%q: %t", text, got)
		}
	}
}

func TestWitnessEntersNoPushedNamespace(t *testing.T) {
	pushed := &config.Bundle{Name: "k.conf", Files: []config.BundleFile{{Path: "k.conf", Text: "net_namespace blue\n"}}}
	activate := func(j *configstore.Journal) error {
		j.Version = 1
		return nil
	}
	for role, want := range map[string]string{"voter": "blue", "witness": ""} {
		dir := t.TempDir()
		disk := configstore.In(dir)
		mesh := "mesh {\n cluster_name web\n bind 192.0.2.1\n data_dir " + dir + "\n role " + role + "\n}\n"
		if err := errors.Join(os.WriteFile(dir+"/mesh.conf", []byte(mesh), 0o600), disk.Save(1, pushed), disk.Update(activate)); err != nil {
			t.Fatal(err)
		}
		if got := earlyGlobals(dir+"/mesh.conf", dir+"/keepalived.conf", "").NetNamespace; got != want {
			t.Errorf("a %s enters the namespace %q, want %q", role, got, want)
		}
	}
}
