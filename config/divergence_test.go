package config

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"
)

// An operator who migrates sees only the divergences that affect this configuration.
func TestOnlyRelevantDivergencesAreReported(t *testing.T) {
	const web = "vrrp_instance A {\n    interface eth0\n    virtual_router_id 5\n    virtual_ipaddress {\n        10.0.0.1/24\n    }\n"
	const server = "virtual_server 10.0.0.1 80 {\n    real_server 10.0.0.2 80 {\n        SSL_GET {\n            url {\n                path /\n            }\n        }\n    }\n}\n"
	all := "global_defs {\n    vrrp_strict off\n    vrrp_skip_check_adv_addr off\n    notify_fifo_script /bin/true\n    reload_check_config\n}\nvrrp_script s {\n    script /srv/plain\n    init_fail\n}\n" + web + "    priority 255\n    no_accept\n}\n" + server
	for text, want := range map[string]string{
		web + "}\n": "",
		"vrrp_script s {\n    script /srv/plain\n}\nvrrp_script t {\n    script /srv/good\n}\n": "2 script",
		"vrrp_script t {\n    script /srv/good\n    init_fail\n}\n":                             "3 init_fail",
		web + "    priority 255\n}\n":                                                           "7 priority",
		server:                                                                                  "1 virtual_server, 1 SSL_GET",
		all:                                                                                     "8 script, 9 init_fail, 17 priority, 18 no_accept, 20 virtual_server",
	} {
		file := filepath.Join(t.TempDir(), "k.conf")
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		files := fstest.MapFS{"srv/plain": {Data: []byte("exit 1\n"), Mode: 0o755}, "srv/good": {Data: []byte("#!/bin/sh\n"), Mode: 0o755}}
		var got []string
		for _, p := range Divergences(file, Options{Scripts: files}) {
			got = append(got, fmt.Sprint(p.Pos.Line, " ", p.Keyword))
		}
		if strings.Join(got, ", ") != want {
			t.Errorf("%s\ngives %q, want %q", text, got, want)
		}
	}
}
