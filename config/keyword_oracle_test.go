package config

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// surroundings gives, for each section of the language, a text in which %s is
// replaced by statements.
var surroundings = func() map[string]string {
	const (
		inst   = "vrrp_instance A {\ninterface eth0\nvirtual_router_id 3\n%s\nvirtual_ipaddress {\n10.0.0.1\n}\n}\n"
		server = "virtual_server 10.1.0.1 80 {\nlvs_sched rr\nlvs_method NAT\nprotocol TCP\n%s\nreal_server 10.1.0.2 80 {\n}\n}\n"
		real   = "virtual_server 10.1.0.1 80 {\nlvs_sched rr\nlvs_method NAT\nprotocol TCP\nreal_server 10.1.0.2 80 {\n%s\n}\n}\n"
	)
	m := map[string]string{
		"root":                         "%s\n",
		"global_defs":                  "global_defs {\n%s\n}\n" + fmt.Sprintf(inst, ""),
		"vrrp_instance":                inst,
		"vrrp_instance/authentication": fmt.Sprintf(inst, "authentication {\n%s\n}"),
		"vrrp_sync_group":              "vrrp_sync_group G {\ngroup {\nA\nB\n}\n%s\n}\n" + fmt.Sprintf(inst, "") + strings.NewReplacer(" A ", " B ", "_id 3", "_id 4", "10.0.0.1", "10.0.0.2").Replace(fmt.Sprintf(inst, "")),
		"vrrp_script":                  "vrrp_script S {\nscript /bin/true\n%s\n}\n" + fmt.Sprintf(inst, ""),
		"vrrp_track_process":           "vrrp_track_process P {\nprocess foo\n%s\n}\n" + fmt.Sprintf(inst, ""),
		"track_file":                   "track_file F {\nfile /tmp/f\n%s\n}\n" + fmt.Sprintf(inst, ""),
		"vrrp_track_file":              "vrrp_track_file F {\nfile /tmp/f\n%s\n}\n" + fmt.Sprintf(inst, ""),
		"bfd_instance":                 "bfd_instance F {\nneighbor_ip 10.0.0.9\n%s\n}\n" + fmt.Sprintf(inst, ""),
		"garp_group":                   "garp_group {\ngarp_interval 1\ninterface eth0\n%s\n}\n" + fmt.Sprintf(inst, ""),
		"track_group":                  "track_group T {\ngroup {\nA\n}\n%s\n}\n" + fmt.Sprintf(inst, ""),
		"SSL":                          "SSL {\n%s\n}\n" + fmt.Sprintf(server, ""),
		"virtual_server":               server,
		"virtual_server/real_server":   real,
	}
	for _, c := range []string{"TCP_CHECK", "HTTP_GET", "SSL_GET", "SMTP_CHECK", "DNS_CHECK", "UDP_CHECK", "PING_CHECK", "MISC_CHECK", "FILE_CHECK", "BFD_CHECK"} {
		body := c + " {\n%s\n}"
		switch c {
		case "HTTP_GET", "SSL_GET":
			m["virtual_server/real_server/"+c+"/url"] = fmt.Sprintf(real, c+" {\nurl {\npath /\n%s\n}\n}")
			body = c + " {\nurl {\npath /\nstatus_code 200\n}\n%s\n}"
		case "MISC_CHECK":
			body = c + " {\nmisc_path /bin/true\n%s\n}"
		case "SMTP_CHECK":
			m["virtual_server/real_server/"+c+"/host"] = fmt.Sprintf(real, c+" {\nhost {\n%s\n}\n}")
		}
		m["virtual_server/real_server/"+c] = fmt.Sprintf(real, body)
	}
	return m
}()

// probes are the values that each keyword is given. A value with a newline is
// two statements of the keyword.
var probes = []string{"", "abc", "-1", "0", "1", "2", "255", "256", "65535", "65536", "70000000000", "0.5", "1.5", "0x10", "+5", "on", "off", "yes", "false", `""`, `"a b"`, "a b c", "1 2", "eth0", "eth9", "10.0.0.7", "10.0.0.0/24", "::1", "1\n2", "abc\ndef", "on\noff", "10.0.0.7\n10.0.0.8", "10.0.0.300", "/bin/true", "/nonexistent", "MASTER\nBACKUP", "rr", "TCP", "NAT", "{", "{\n}", "x {\n}"}

// TestKeywordsAgreeWithKeepalived gives each keyword of 2.2.7 values of all kinds, and compares
// verdicts and reported lines. By default it uses a sample of the values; KEEPMESH_KEYWORDS=all
// uses all.
func TestKeywordsAgreeWithKeepalived(t *testing.T) {
	dir := os.Getenv("KEEPMESH_KEEP")
	if dir == "" {
		dir = t.TempDir()
	}
	n, every := 0, 29
	if os.Getenv("KEEPMESH_KEYWORDS") == "all" {
		every = 1
	}
	for _, k := range Keywords() {
		around := surroundings[k.Section]
		if k.word || k.Ours || k.Since != "" || around == "" {
			continue
		}
		for i, value := range probes {
			if n++; n%every != 0 || value == inTheRoot {
				continue
			}
			var b strings.Builder
			for v := range strings.SplitSeq(value, "\n") {
				if strings.HasSuffix(value, "}") {
					v = value
				}
				fmt.Fprintf(&b, "%s %s\n", k.Name, v)
				if strings.HasSuffix(value, "}") {
					break
				}
			}
			name := fmt.Sprintf("%s-%s-%02d.conf", strings.ReplaceAll(strings.ReplaceAll(k.Section, "virtual_server/real_server", "rs"), "/", "-"), k.Name, i)
			if err := os.WriteFile(filepath.Join(dir, name), []byte(fmt.Sprintf(around, b.String())), 0o644); err != nil {
				t.Fatal(err)
			}
		}
	}
	if n < 5000 {
		t.Fatalf("only %d texts", n)
	}
	compare(t, dir, knownKeywords)
}

// knownKeywords lists the keywords for which some values get different verdicts, with the reason.
var knownKeywords = map[string]string{
	"root-net_namespace":                  "2.2.7 gives up without an exit code when it cannot enter the namespace",
	"root-virtual_server_group":           "2.2.7 exits at a second name, which it misreads",
	"root-track_file":                     "keepmesh takes an empty string as a name",
	"root-vrrp_track_file":                "keepmesh takes an empty string as a name",
	"root-vrrp_script":                    "keepmesh takes an empty string as a name",
	"root-vrrp_track_process":             "keepmesh takes an empty string as a name",
	"root-bfd_instance":                   "keepmesh takes an empty string as a name",
	"garp_group-interface":                "one interface in two places",
	"garp_group-interfaces":               "without a brace the block is empty for 2.2.7, and what follows is its first line here",
	"global_defs-notification_email":      "without a brace the block is empty for 2.2.7, and what follows is its first line here",
	"global_defs-config_save_dir":         "created when it is needed, not when it is read",
	"global_defs-vmac_prefix":             "a slash is refused, because no interface can be named so",
	"global_defs-vmac_addr_prefix":        "a slash is refused, because no interface can be named so",
	"global_defs-umask":                   "an empty mask is 0 here",
	"global_defs-reload_time_file":        "everything after the first word is ignored",
	"global_defs-vrrp_rx_bufs_multiplier": "everything after the first word is ignored",
	"global_defs-startup_script":          "keepmesh treats an empty command as missing",
	"global_defs-shutdown_script":         "keepmesh treats an empty command as missing",
	"vrrp_instance-use_ipvlan":            "an address of the other family",
	"vrrp_script-script":                  "a relative path is judged where it is run",
	"vrrp_instance-mcast_dst_ip":          "the refused address sets the family of the instance in 2.2.7",
	"bfd_instance-source_ip":              "reported only once per configuration",
	"track_file-init_file":                "an empty value is 0 here",
	"vrrp_track_file-init_file":           "an empty value is 0 here",
	"rs-UDP_CHECK-payload":                "blanks between the digits, or none at all",
	"rs-UDP_CHECK-require_reply":          "blanks between the digits, or none at all",
	"rs-HTTP_GET-url-path":                "keepmesh treats an empty path as missing",
	"rs-SSL_GET-url-path":                 "keepmesh treats an empty path as missing",
	"rs-BFD_CHECK":                        "two blocks without braces",
	"rs-BFD_CHECK-name":                   "keepmesh treats an empty name as missing",
	"rs-BFD_CHECK-alpha":                  "a brace too many: the block ends later here",
	"rs-FILE_CHECK":                       "two blocks without braces",
	"rs-FILE_CHECK-track_file":            "several of them, or an empty name",
	"rs-FILE_CHECK-weight":                "a brace too many: the block ends later here",
	"rs-MISC_CHECK":                       "two blocks without braces",
	"rs-HTTP_GET-url":                     "two blocks without braces",
	"rs-SSL_GET-url":                      "two blocks without braces",
	"virtual_server-real_server":          "a block without braces",
	"virtual_server-sorry_server":         "judged before the forwarding method is known in 2.2.7",
	"vrrp_sync_group-group":               "a second list with a brace too many",
	"track_group-group":                   "a second list with a brace too many",
}

// inTheRoot is a path for which 2.2.7 reports a SECURITY VIOLATION although the file does not
// exist, because its directory is the root.
const inTheRoot = "/nonexistent"
