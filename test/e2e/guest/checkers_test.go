package guest

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/md5"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"math/big"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

// verdict is one way to check a server: the lines of a real server that passes, and those of one
// that fails.
type verdict struct {
	name       string
	port       int
	good, bad  string
	goodWeight int // 1 if not given
}

const greeting = "hello world"

// verdicts are run against the servers of checkedServers.
var verdicts = []verdict{
	{"TCP", 80, tcp(""), tcp("connect_port 9"), 0},
	{"TCP connect_ip", 80, tcp("connect_ip 10.2.0.11"), tcp("connect_ip 10.2.0.99"), 0},
	{"TCP connect_port", 9, tcp("connect_port 80"), tcp(""), 0},
	{"TCP bindto", 81, tcp("bindto 10.2.0.2"), tcp(""), 0},
	{"TCP fwmark", 83, tcp("fwmark 5"), tcp("fwmark 6"), 0},
	{"TCP bind_if", 80, tcp("connect_ip fe80::11 bind_if eth1"), tcp("connect_ip fe80::11 bind_if eth0"), 0},
	{"two checkers", 80, tcp("") + web("path /ok"), tcp("") + web("path /503"), 0},
	{"HTTP", 80, web("path /ok"), web("path /503"), 0},
	{"HTTP status_code", 80, web("path /503 status_code 200-299 503"), web("path /ok status_code 201-299 503"), 0},
	{"HTTP redirect", 80, web("path /302 status_code 302"), web("path /302"), 0},
	{"HTTP digest", 80, web("path /ok digest " + digest(greeting)), web("path /ok digest " + digest("another")), 0},
	{"HTTP digest and status", 80, web("path /503 status_code 503 digest " + digest(greeting)), web("path /503 digest " + digest(greeting)), 0},
	{"HTTP regex", 80, web(`path /ok regex "h.l+o w"`), web(`path /ok regex "hallo"`), 0},
	{"HTTP regex_no_match", 80, web(`path /ok regex "hallo" regex_no_match`), web(`path /ok regex "hello" regex_no_match`), 0},
	{"HTTP regex_options", 80, web(`path /ok regex "HELLO" regex_options caseless`), web(`path /ok regex "HELLO"`), 0},
	{"HTTP regex_min_offset", 80, web(`path /ok regex "world" regex_min_offset 6`), web(`path /ok regex "hello" regex_min_offset 1000`), 0},
	{"HTTP regex_max_offset", 80, web(`path /ok regex "world" regex_max_offset 1000`), web(`path /ok regex "world" regex_max_offset 3`), 0},
	{"HTTP virtualhost of the url", 80, web("path /host virtualhost www.example.org"), web("path /host virtualhost other.example.org"), 0},
	{"HTTP virtualhost of the checker", 80, get("HTTP_GET", "virtualhost www.example.org", "path /host"), web("path /host"), 0},
	{"HTTP virtualhost of the server", 80, "virtualhost www.example.org " + web("path /host"), "virtualhost other.example.org " + web("path /host"), 0},
	{"HTTP http_protocol", 80, get("HTTP_GET", "http_protocol 1.1", "path /proto"), web("path /proto"), 0},
	{"HTTP second url", 80, get("HTTP_GET", "fast_recovery", "path /ok", "path /ok"), get("HTTP_GET", "fast_recovery", "path /ok", "path /503"), 0},
	{"SSL", 443, get("SSL_GET", "", "path /ok"), get("SSL_GET", "", "path /503"), 0},
	{"SSL without TLS", 443, get("SSL_GET", "", "path /ok"), get("SSL_GET", "connect_port 80", "path /ok"), 0},
	{"SSL enable_sni", 443, get("SSL_GET", "enable_sni", "path /sni virtualhost www.example.org"), get("SSL_GET", "", "path /sni virtualhost www.example.org"), 0},
	{"SMTP", 25, kind("SMTP_CHECK", "helo_name good.example.org"), kind("SMTP_CHECK", "helo_name bad.example.org"), 0},
	{"SMTP of another protocol", 25, kind("SMTP_CHECK", "helo_name good.example.org"), kind("SMTP_CHECK", "connect_port 80"), 0},
	{"DNS", 53, kind("DNS_CHECK", "type A name good.example"), kind("DNS_CHECK", "type A name bad.example"), 0},
	{"UDP reply", 7, kind("UDP_CHECK", "payload 70696e67 require_reply 706f6eXX"), kind("UDP_CHECK", "payload 70696e67 require_reply 6e6f"), 0},
	{"UDP lengths", 7, kind("UDP_CHECK", "require_reply min_reply_length 4"), kind("UDP_CHECK", "require_reply min_reply_length 5"), 0},
	{"UDP silent", 8, kind("UDP_CHECK", ""), kind("UDP_CHECK", "require_reply"), 0},
	{"UDP refused", 8, kind("UDP_CHECK", ""), kind("UDP_CHECK", "connect_port 9"), 0},
	{"PING", 80, kind("PING_CHECK", ""), kind("PING_CHECK", "connect_ip 10.2.0.99"), 0},
	{"MISC", 80, kind("MISC_CHECK", "misc_path /usr/bin/true"), kind("MISC_CHECK", "misc_path /usr/bin/false"), 0},
	{"MISC arguments", 80, kind("MISC_CHECK", `misc_path "/etc/keepalived/code.sh 0"`), kind("MISC_CHECK", `misc_path "/etc/keepalived/code.sh 3"`), 0},
	{"MISC dynamic", 80, kind("MISC_CHECK", `misc_path "/etc/keepalived/code.sh 12" misc_dynamic`), kind("MISC_CHECK", `misc_path "/etc/keepalived/code.sh 1" misc_dynamic`), 10},
	{"MISC timeout", 80, kind("MISC_CHECK", `misc_path "/usr/bin/sleep 0.1" misc_timeout 5`), kind("MISC_CHECK", `misc_path "/usr/bin/sleep 100" misc_timeout 1`), 0},
	{"FILE", 80, file("track_file zero"), file("track_file five weight 0"), 0},
	{"FILE weight", 80, file("track_file five weight 2"), file("track_file five weight -1000000000"), 11},
}

func tcp(lines string) string  { return kind("TCP_CHECK", lines) }
func file(lines string) string { return "FILE_CHECK { " + lines + " }\n" }
func web(url string) string    { return get("HTTP_GET", "", url) }

// kind returns a checker with generous timings, because a guest runs few checks at once and slowly.
func kind(name, lines string) string {
	if name != "MISC_CHECK" {
		lines += " connect_timeout 5"
	}
	return name + " { " + lines + " delay_loop 15 retry 1 delay_before_retry 3 warmup 8 }\n"
}

func get(name, lines string, urls ...string) string {
	for _, url := range urls {
		lines += " url { " + url + " }"
	}
	return kind(name, lines)
}

func digest(text string) string { return fmt.Sprintf("%x", md5.Sum([]byte(text))) }

// lines puts each statement of a checker on its own line, as the syntax requires. A statement
// starts at each keepalived keyword.
func lines(text string) string {
	var out strings.Builder
	words := strings.Fields(text)
	for i, w := range words {
		switch {
		case w == "}" || i > 0 && (words[i-1] == "{" || words[i-1] == "}"), statements[w]:
			out.WriteByte('\n')
		}
		out.WriteString(w + " ")
	}
	return out.String() + "\n"
}

var statements = func() map[string]bool {
	set := map[string]bool{}
	for w := range strings.FieldsSeq(`connect_ip connect_port bindto bind_if fwmark connect_timeout delay_loop delay_before_retry retry warmup
		url path status_code digest regex regex_no_match regex_options regex_min_offset regex_max_offset virtualhost http_protocol fast_recovery enable_sni
		helo_name type name payload require_reply min_reply_length misc_path misc_timeout misc_dynamic track_file weight
		TCP_CHECK HTTP_GET SSL_GET SMTP_CHECK DNS_CHECK UDP_CHECK PING_CHECK MISC_CHECK FILE_CHECK`) {
		set[w] = true
	}
	return set
}()

// verdictConf has a service for each verdict, in which real server 10.2.0.11 must come up and
// 10.2.0.12 must go down.
func verdictConf() string {
	conf := `global_defs {
    script_user root
}
track_file zero {
    file /etc/keepalived/zero
}
track_file five {
    file /etc/keepalived/five
}
`
	for i, v := range verdicts {
		conf += fmt.Sprintf(`virtual_server %s %d {
    lb_algo rr
    lb_kind NAT
    protocol TCP
    real_server 10.2.0.11 %d {
        alpha
        weight 1
        %s}
    real_server 10.2.0.12 %[3]d {
        weight 1
        %[5]s}
}
`, vip, 1000+i, v.port, lines(v.good), lines(v.bad))
	}
	return conf
}

// verdictTable returns the kernel's table once every checker has a result.
func verdictTable() []string {
	var blocks []string
	for i, v := range verdicts {
		blocks = append(blocks, fmt.Sprintf("TCP %s:%d rr\n-> 10.2.0.11:%d Masq %d\n", vip, 1000+i, v.port, max(v.goodWeight, 1)))
	}
	return blocks
}

// blocks splits a table into its services, sorted.
func blocks(table string) []string {
	var out []string
	for line := range strings.Lines(words(body(table))) {
		if strings.HasPrefix(line, "->") && len(out) > 0 {
			out[len(out)-1] += line
		} else {
			out = append(out, line)
		}
	}
	slices.Sort(out)
	return out
}

func TestCheckersDecideAsKeepalived(t *testing.T) {
	t.Parallel()
	f := newFarm(t)
	director := f.host(machine{name: "director", ports: []string{outside + " 10.1.0.1/24 " + vip + "/32", inside + " 10.2.0.1/24 10.2.0.2/24"}})
	f.checkedServers()
	for name, text := range map[string]string{"zero": "0\n", "five": "5\n", "code.sh": "#!/bin/sh\nexit $1\n"} {
		if err := director.WriteFile("/etc/keepalived/"+name, 0o755, []byte(text)); err != nil {
			t.Fatal(err)
		}
	}
	f.run(director, "nft", "add table ip guard; add chain ip guard out { type filter hook output priority 0; }; "+
		"add rule ip guard out tcp dport 83 meta mark != 5 drop")
	want := verdictTable()
	f.asKeepalived(func(f *farm, p program, tape *tape) {
		proc := f.start(p, director, verdictConf())
		var got []string
		f.eventually("every checker to have decided", func() bool {
			list, _ := f.rules(director)
			got = blocks(list)
			return slices.Equal(got, want)
		}, func() string {
			var out strings.Builder
			for i, v := range verdicts {
				if j := slices.IndexFunc(got, func(b string) bool { return strings.HasPrefix(b, fmt.Sprintf("TCP %s:%d ", vip, 1000+i)) }); j < 0 || got[j] != want[i] {
					found := "nothing"
					if j >= 0 {
						found = got[j]
					}
					fmt.Fprintf(&out, "%s: %s\n", v.name, cmp.Diff(want[i], found))
				}
			}
			return out.String()
		})
		*tape = append(*tape, strings.Join(got, ""))
		f.stop(proc)
	})
}

// checkedServers creates the host with all the servers that the verdicts check.
func (f *farm) checkedServers() {
	f.t.Helper()
	h := f.host(machine{name: "servers", ports: []string{inside + " 10.2.0.11/24 10.2.0.12/24 fe80::11/64"}})
	f.run(h, "nft", "add table ip guard; add chain ip guard in { type filter hook input priority 0; }; "+
		"add rule ip guard in tcp dport 81 ip saddr != 10.2.0.2 drop;")
	for _, port := range []string{"80", "81", "83"} {
		f.pages(h, "[::]:"+port, nil)
	}
	f.pages(h, "[::]:443", &tls.Config{Certificates: []tls.Certificate{certificate(f.t)}})
	f.greeter(h, "[::]:25")
	f.names(h, "0.0.0.0:53")
	f.replies(h, "0.0.0.0:7", func([]byte) []byte { return []byte("pong") })
	f.replies(h, "0.0.0.0:8", func([]byte) []byte { return nil })
}

func certificate(t *testing.T) tls.Certificate {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	form := &x509.Certificate{SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(time.Hour)}
	der, err := x509.CreateCertificate(rand.Reader, form, form, &key.PublicKey, key)
	if err != nil {
		t.Fatal(err)
	}
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}
}
