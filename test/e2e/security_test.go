package e2e

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/config"
	apidoc "github.com/keepmesh/keepmesh/internal/api/web"
	"github.com/keepmesh/keepmesh/lab"
)

// marker is planted in every secret. It fits into the eight characters of auth_pass.
const marker = "S3CRET"

// secretsConf has a marker in each kind of secret, in lines that work, that fail and that are
// invalid. Its secrets differ with n, so that they appear among the differences of the nodes.
func secretsConf(n int) string {
	return strings.NewReplacer("MARK", fmt.Sprint(marker, n), "VRID", fmt.Sprint(60+n), "HOST", fmt.Sprint(110+n)).Replace(`
global_defs {
    script_user root
    startup_script "/bin/false --password=MARK"
    notify_fifo /run/fifo
    notify_fifo_script "/bin/false MARK"
    vrrp_notify_fifo /run/vrrp-fifo
    vrrp_notify_fifo_script "/bin/missing MARK"
    lvs_notify_fifo /run/lvs-fifo
    lvs_notify_fifo_script /bin/false MARK
    shutdown_script "/bin/true MARK"
    #keepmesh: notify_alarm "/bin/ls /MARK"
}
SSL {
    password MARK MARK
    password=MARK
}
vrrp_script repeats {
    script "/bin/ls /MARK"
    weight -1
    fall 1
}
vrrp_script assigns {
    script "PASSWORD=MARK /bin/true"
    weight -1
}
vrrp_script missing {
    script "/bin/missing MARK"
    weight -1
}
vrrp_script unquoted {
    script /bin/true -p MARK
    weight -1
}
vrrp_script unclosed {
    script "/bin/true 'MARK"
}
vrrp_script built_in {
    url http://127.0.0.1:9/health?token=MARK
    weight -1
}
vrrp_track_process daemon {
    process /bin/daemon MARK
    weight -1
}
vrrp_instance VI_pass {
    interface eth0
    virtual_router_id VRID
    priority 200
    version 2
    authentication {
        auth_type PASS
        auth_pass MARK-too-long
    }
    virtual_ipaddress {
        10.7.0.HOST/24
    }
    track_script {
        repeats
        assigns
        missing
        unquoted
        built_in
        notify "/bin/misplaced MARK"
    }
    track_process {
        daemon
    }
    notify "/bin/false MARK"
    notify_fault "/bin/missing MARK"
    notify_stop "PASSWORD=MARK /bin/true"
    $TOKEN=MARK
    @^other notify_master "/bin/ls /${TOKEN}" root MARK
    notify_backup /bin/false MARK
    notify_deleted https://127.0.0.1:9/MARK
    notify_master_rx_lower_pri "URL=/MARK /bin/true"
}
vrrp_instance VI_exec {
    interface eth0
    virtual_router_id 71
    cloud_address exec "/bin/echo MARK"
    virtual_ipaddress {
        10.7.2.1/24
    }
}
vrrp_instance VI_endpoint {
    interface eth0
    virtual_router_id 72
    cloud_address aws endpoint http://user:MARK@127.0.0.1:9 metadata http://127.0.0.1:9/?MARK
    virtual_ipaddress {
        10.7.2.2/24
    }
}
vrrp_instance VI_token {
    interface eth0
    virtual_router_id 73
    cloud_address hetzner token MARK endpoint http://127.0.0.1:9 metadata http://127.0.0.1:9
    virtual_ipaddress {
        10.7.2.3/24
    }
}
vrrp_instance VI_hmac {
    interface eth0
    virtual_router_id 1VRID
    auth_hmac {
        key 1 MARK-0123456789012345678901234567890
        key 2 MARK
        active_key 1
    }
    virtual_ipaddress {
        10.7.1.HOST/24
    }
}
virtual_server 10.7.0.100 80 {
    lvs_sched rr
    lvs_method NAT
    protocol TCP
    delay_loop 1
    quorum_up /bin/false MARK
    quorum_down "/bin/false MARK"
    real_server 10.7.0.200 8001 {
        notify_down "/bin/false MARK"
        notify_up "/bin/false MARK"
        UDP_CHECK {
            payload MARK
        }
        MISC_CHECK {
            misc_path "/bin/ls /MARK"
        }
        HTTP_GET {
            url {
                path /health?token=MARK
            }
        }
    }
}
`)
}

// talkativeConf runs a script that fails and prints a secret: as a check, as a notify script and for a cloud.
const talkativeConf = `vrrp_script talkative {
    script /run/talkative
    weight -1
}
vrrp_instance VI_talkative {
    interface eth0
    virtual_router_id 77
    notify /run/talkative
    cloud_address exec /run/talkative
    track_script {
        talkative
    }
    virtual_ipaddress {
        10.7.0.177/24
    }
}
`

// expectEverySecretKeyword fails if secretsConf has no marker in a keyword that may have a secret.
func expectEverySecretKeyword(t *testing.T) {
	t.Helper()
	for _, k := range config.Keywords() {
		change := config.Change{Keyword: k.Name, New: "a b"}
		isSecret := change.IsPassword() || change.WithoutArguments() != change
		if isSecret && !regexp.MustCompile(" "+k.Name+" .*"+marker).MatchString(secretsConf(1)) {
			t.Errorf("secretsConf has no secret in %s", k.Name)
		}
	}
}

// Every route is requested with each right below write, while each node runs its own file and again
// after a push. The same cluster then shows what its witness and its local users can do.
func TestSecretsReachOnlyAuthorizedClients(t *testing.T) {
	t.Parallel()
	expectEverySecretKeyword(t)
	const read, operate, write = "r" + marker + "-0123456789", "o" + marker + "-0123456789", "w" + marker + "-0123456789"
	f := newFleet(t, fleetOptions{advert: fast, mesh: func(n int, text string) string {
		if n == 3 {
			return edit(t, text, "    data_dir", "    role witness\n    data_dir")
		}
		return strings.Replace(text, "mesh {", "mesh {\n    http_listen 0.0.0.0:9100", 1)
	}})
	first, witness := f.node(1), f.node(3)
	f.write(first.Host, "/var/lib/keepmesh/api_tokens", 0o600, "read "+read+" wall\noperate "+operate+" ops\nwrite "+write+" admin\n")
	plain := first.conf
	for n, m := range f.nodes {
		if m != witness {
			f.write(m.Host, "/run/talkative", 0o700, "#!/bin/sh\necho '\"db\" printed-"+marker+"'\nexit 7\n")
			m.conf += secretsConf(n+1) + talkativeConf
		}
		f.start(m)
	}
	hasAlarms := func(parts ...string) func(*statusOf) bool {
		return func(s *statusOf) bool {
			text, _ := json.Marshal(s.Alarms)
			for _, part := range parts {
				if !strings.Contains(string(text), part) {
					return false
				}
			}
			return s.Quorum.Have && s.Quorum.Alive == 3
		}
	}
	f.cluster(first, "report the scripts and the listeners", hasAlarms("cannot access", "must print only", "the URL must be", "/bin/false ...", "without TLS or tokens", "accepts tokens without TLS",
		`(exit 7) with the output \"\"db`, `self: exit 7 with the output`, `; \"\"db`))
	_, invited := f.cli(first, "cluster", "invite")
	secrets := []string{marker, strings.TrimSpace(keyText), strings.Fields(joining.FindString(invited))[3]}

	client := http.Client{Timeout: time.Minute, Transport: &http.Transport{DialContext: f.hostNamed("client").DialContext}}
	defer client.CloseIdleConnections()
	ask := func(method, path, token string) string {
		t.Helper()
		req, _ := http.NewRequestWithContext(t.Context(), method, "http://10.7.0.1:9100"+path, nil)
		req.Header.Set("Authorization", "Bearer "+token)
		res, err := client.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		defer res.Body.Close()
		body, _ := io.ReadAll(res.Body)
		return fmt.Sprint(res.StatusCode, res.Header, string(body))
	}
	var doc struct{ Paths map[string]map[string]any }
	if err := json.Unmarshal(apidoc.OpenAPI, &doc); err != nil {
		t.Fatal(err)
	}
	doc.Paths["/"] = map[string]any{"get": nil} // the page
	queries := map[string][]string{
		"/v1/explain": {"?what=VI_pass", "?what=VI_hmac", "?what=VI_exec", "?what=VI_endpoint", "?what=VI_token", "?what=VI_talkative"},
		"/v1/lvs":     {"?local=true"}, "/v1/config/text": {"?version=1"}, "/v1/kv": {"?key=config/head"},
		"/v1/events": {"?age=1h"}, "/v1/cluster/events": {"?age=1h"},
	}
	crawl := func() {
		t.Helper()
		for path, methods := range doc.Paths {
			for method := range methods {
				for _, query := range append(queries[path], "") {
					for _, token := range []string{"", read, operate} {
						text := ask(strings.ToUpper(method), strings.Replace(path, "{address}", fleetVIP, 1)+query, token)
						for _, secret := range secrets {
							if at := strings.Index(text, secret); at >= 0 {
								t.Errorf("%s %s%s with the token %.1q reveals ...%s", method, path, query, token, text[max(0, at-150):at+len(secret)])
							}
						}
					}
				}
			}
		}
	}
	for _, path := range []string{"/v1/config/differences", "/v1/lvs", "/v1/status", "/v1/node", "/v1/explain?what=VI_talkative"} {
		text := ""
		f.eventually(path+" shows the secrets to a writer", func() bool { text = ask("GET", path, write); return strings.Contains(text, marker) }, func() string { return text })
	}
	f.cli(first, "reload") // its errors become events
	crawl()

	// A witness pushes a script that runs as root on the others, and reads the pushed secrets.
	hook := "    notify \"/bin/sh -c 'id -u >/run/pushed' " + marker + "\"\n    virtual_ipaddress {"
	good := plain + edit(t, more("VI_2", 52, "10.7.0.102"), "    virtual_ipaddress {", hook) + "SSL {\n    password " + marker + "\n}\n"
	if code, text := f.push(witness, plain+secretsConf(1), "--now", "--force"); code == 0 {
		t.Errorf("a push with invalid lines succeeds: %s", text)
	}
	f.pushed(witness, good, "--now", "--force")
	f.text(first.Host, "/run/pushed", "^0\n$")
	if _, text := f.cli(witness, "config", "show", "--secrets"); !strings.Contains(text, "password "+marker) {
		t.Errorf("the witness shows %s", text)
	}
	crawl()
	if text := ask("GET", "/metrics", ""); strings.Contains(text, `keepmesh_api_rejections_total{reason="insufficient_right"} 0`) || !strings.Contains(text, "keepmesh_api_rejections_total{") {
		t.Errorf("the rejections are not counted: %s", text)
	}

	if ids, _ := os.ReadFile("/proc/self/uid_map"); !strings.Contains(string(ids), "4294967295") {
		return // a user namespace has no other users
	}
	as := func(group string, args ...string) (int, string) {
		return f.code(first.Host, append([]string{"setpriv", "--reuid=65534", "--regid=" + group, "--clear-groups", binary}, append(args, "--run-dir", lab.RunDir)...)...)
	}
	if code, text := as("65534", "config", "history"); code == 0 || !strings.Contains(text, "permission denied") {
		t.Errorf("an ordinary user gets %d: %s", code, text)
	}
	if code, text := as("0", "config", "show", "--secrets"); code == 0 || !strings.Contains(text, "may not read") {
		t.Errorf("a user in group 0 gets %s", text)
	}
	if code, text := as("0", "cluster", "invite"); code == 0 || !strings.Contains(text, "may only read") {
		t.Errorf("a user in group 0 invites with %d: %s", code, text)
	}
}
