package probe

import (
	"bytes"
	"crypto/tls"
	"encoding/hex"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lab/slow"
)

// withoutIPVS answers keepalived's IPVS socket options with success, so that its
// checkers run on a kernel without IPVS.
const withoutIPVS = `
#define _GNU_SOURCE
#include <dlfcn.h>
#include <string.h>
#include <sys/socket.h>
#include <netinet/in.h>
static int ours(int level, int opt) { return level == IPPROTO_IP && opt >= 1152 && opt < 1200; }
int getsockopt(int fd, int level, int opt, void *value, socklen_t *len) {
	static int (*real)(int, int, int, void *, socklen_t *);
	if (!real) real = dlsym(RTLD_NEXT, "getsockopt");
	if (!ours(level, opt)) return real(fd, level, opt, value, len);
	memset(value, 0, *len);
	if (opt == 1153) { ((unsigned *)value)[0] = 0x010201; ((unsigned *)value)[1] = 4096; }
	return 0;
}
int setsockopt(int fd, int level, int opt, const void *value, socklen_t len) {
	static int (*real)(int, int, int, const void *, socklen_t);
	if (!real) real = dlsym(RTLD_NEXT, "setsockopt");
	return ours(level, opt) ? 0 : real(fd, level, opt, value, len);
}
`

// require skips the test if this machine lacks a prerequisite, or fails it if HA_REQUIRE is "all".
func require(t *testing.T, what string, err error) {
	t.Helper()
	if err == nil {
		return
	}
	if os.Getenv("HA_REQUIRE") == "all" {
		t.Fatalf("%s: %v", what, err)
	}
	t.Skipf("%s: %v", what, err)
}

// sideCase is one server that keepalived and the prober both check.
type sideCase struct {
	name   string
	block  string // keepalived's checker
	to     Conn
	target Target
	// differs is the reason why the verdicts are expected to differ, or empty.
	differs string
}

func TestVerdictsMatchKeepalived(t *testing.T) {
	slow.Test(t)
	_, err := exec.LookPath("keepalived")
	require(t, "needs the program keepalived", err)
	_, err = exec.LookPath("cc")
	require(t, "needs a C compiler", err)
	cases := sideCases(t)
	theirs := keepalivedVerdicts(t, cases)
	d := newHarness(t)
	for _, c := range cases {
		got := d.ask(c.target)
		if same := strings.HasPrefix(got, "up: ") == theirs[c.to.To]; same != (c.differs == "") {
			t.Errorf("%s: keepalived says up=%v, the prober %q; known difference: %q", c.name, theirs[c.to.To], got, c.differs)
		}
	}
}

func sideCases(t *testing.T) []sideCase {
	var cases []sideCase
	add := func(name, block string, c Conn, target func(Conn) Target, differs string) {
		c.Timeout = time.Second
		cases = append(cases, sideCase{name, block, c, target(c), differs})
	}
	web := func(name string, c Conn, u URL, words, differs string) {
		add(name, "HTTP_GET {\n url {\n path /\n "+words+"\n }\n", c, func(c Conn) Target { return get(c, u) }, differs)
	}
	answer := func(name, header, body string, u URL, words, differs string) {
		web(name, says(t, "HTTP/1.1 "+header+"\r\n\r\n"+body), u, words, differs)
	}
	digest := func(s string) (URL, string) {
		return URL{Digest: sum(s)}, "digest " + hex.EncodeToString(sum(s))
	}
	expression := func(expr string, from, to int, words string) (URL, string) {
		p, err := Compile(expr, nil)
		if err != nil {
			t.Fatal(err)
		}
		p.MinOffset, p.MaxOffset, p.NoMatch = from, to, strings.Contains(words, "regex_no_match")
		return URL{Regex: p}, "regex \"" + expr + "\"\n " + words
	}

	answer("200", "200 OK", "hello", URL{}, "", "")
	answer("404", "404 Not Found", "", URL{}, "", "")
	answer("404 wanted", "404 Not Found", "", URL{Status: []StatusRange{{404, 404}}}, "status_code 404", "")
	answer("no reason", "200", "hello", URL{}, "", "keepalived wants a blank after the code")
	answer("two digits", "99 OK", "hello", URL{}, "", "")
	web("nothing", says(t, ""), URL{}, "", "")
	web("rubbish", says(t, "SSH-2.0-x\r\n"), URL{}, "", "")
	web("Unix lines", says(t, "HTTP/1.1 200 OK\n\nhello"), URL{}, "", "")
	web("other protocol", says(t, "ICY 200 OK\r\n\r\nhello"), URL{}, "", "")
	web("no end", serve(t, func(c net.Conn, _ string) { io.WriteString(c, "HTTP/1.1 200 OK\r\n\r\nhello"); hang(c) }), URL{}, "", "")
	answer("header of 6000 bytes", "200 OK\r\nX: "+strings.Repeat("x", 6000), "hello", URL{}, "", "keepalived reads 4095 bytes of header")

	u, words := digest("hello")
	answer("digest", "200 OK", "hello", u, words, "")
	answer("digest differs", "200 OK", "hallo", u, words, "")
	answer("digest with length", "200 OK\r\nContent-Length: 5", "hello, world", u, words, "")
	answer("digest with length of another spelling", "200 OK\r\ncontent-length: 5", "hello, world", u, words, "")
	answer("digest with length and rubbish", "200 OK\r\nContent-Length: 5 x", "hello, world", u, words, "")
	answer("digest with a length in another header", "200 OK\r\nX-Content-Length: 5", "hello, world", u, words, "")
	answer("digest of too little", "200 OK\r\nContent-Length: 500", "hello", u, words, "")
	answer("digest and status", "500 Oops", "hello", u, words, "")

	const at = 31 // the offset of "world" in the responses below, including the header
	u, words = expression("w.rld", 0, 0, "")
	answer("regex", "200 OK\r\nA: b", "hello, world", u, words, "")
	answer("regex without a match", "200 OK\r\nA: b", "hello", u, words, "")
	u, words = expression("w.rld", 0, 0, "regex_no_match")
	answer("regex unwanted", "200 OK\r\nA: b", "hello, world", u, words, "")
	for _, shift := range []int{-1, 0, 1} {
		u, words = expression("world", at+shift, 0, fmt.Sprintf("regex_min_offset %d", at+shift))
		answer(fmt.Sprintf("regex from %+d", shift), "200 OK\r\nA: b", "hello, world", u, words, "")
		u, words = expression("world", 0, at+shift, fmt.Sprintf("regex_max_offset %d", at+shift))
		answer(fmt.Sprintf("regex up to %+d", shift), "200 OK\r\nA: b", "hello, world", u, words, "")
	}
	u, words = expression("^HTTP/1.1 200", 0, 0, "")
	answer("regex of the header", "200 OK", "hello", u, words, "")
	answer("regex of a header alone", "200 OK", "", u, words, "")
	u, words = expression("hello(?=, w)", 0, 0, "")
	answer("regex that looks ahead", "200 OK", "hello, world", u, words, "")
	u, words = expression("world$", 0, 0, "")
	answer("regex at the very end", "200 OK", "hello, world", u, words, "keepalived always waits for more")

	secure := serveTLS(t, &tls.Config{}, func(c net.Conn, _ string) { io.WriteString(c, "HTTP/1.1 200 OK\r\n\r\nhello") })
	add("SSL", "SSL_GET {\n url {\n path /\n digest "+hex.EncodeToString(sum("hello"))+"\n }\n", secure,
		func(c Conn) Target { h := get(c, URL{Digest: sum("hello")}); h.TLS = &TLS{}; return h }, "")
	add("SSL of a server without", "SSL_GET {\n url {\n path /\n }\n", says(t, ""),
		func(c Conn) Target { h := get(c, URL{}); h.TLS = &TLS{}; return h }, "")

	add("TCP", "TCP_CHECK {\n", says(t, ""), func(c Conn) Target { return &TCP{c} }, "")
	add("TCP refused", "TCP_CHECK {\n", to("127.0.0.1:1", 0), func(c Conn) Target { return &TCP{c} }, "")
	add("PING", "PING_CHECK {\n", to("127.0.0.1:2", 0), func(c Conn) Target { return &Ping{c} }, "")
	return append(append(cases, mailCases(t)...), datagramCases(t)...)
}

func mailCases(t *testing.T) (cases []sideCase) {
	for _, m := range []struct {
		name, greeting, helo, quit, differs string
	}{
		{"SMTP", "220 hi\r\n", "250 ok\r\n", "221 bye\r\n", ""},
		{"SMTP 554", "554 no\r\n", "250 ok\r\n", "221 bye\r\n", ""},
		{"SMTP of two lines", "220-a\r\n220 b\r\n", "250 ok\r\n", "221 bye\r\n", "keepalived reads one line"},
		{"SMTP bare code", "220\r\n", "250 ok\r\n", "221 bye\r\n", "keepalived wants a blank after the code"},
		{"SMTP bare code, Unix lines", "220\n", "250 ok\n", "221\n", ""},
		{"SMTP HELO refused", "220 hi\r\n", "500 no\r\n", "221 bye\r\n", ""},
		{"SMTP QUIT refused", "220 hi\r\n", "250 ok\r\n", "500 no\r\n", ""},
		{"SMTP half a line", "22", "", "", ""},
	} {
		c := mailServer(t, m.greeting, map[string]string{"HELO": m.helo, "QUIT": m.quit}, nil)
		c.Timeout = time.Second
		cases = append(cases, sideCase{m.name, "SMTP_CHECK {\n", c, &SMTP{Conn: c}, m.differs})
	}
	return cases
}

// datagramCases use a separate address, because a UDP port may have the same number as another
// case's TCP port.
func datagramCases(t *testing.T) (cases []sideCase) {
	for _, m := range []struct {
		name, words, reply string
		udp                UDP
		differs            string
	}{
		{"UDP", "", "", UDP{}, ""},
		{"UDP silent", "require_reply", "", UDP{RequireReply: true}, ""},
		{"UDP any", "require_reply", "x", UDP{RequireReply: true}, ""},
		{"UDP long", "require_reply", strings.Repeat("x", 300), UDP{RequireReply: true, MaxLength: 255}, ""},
		{"UDP match", "require_reply 6162", "abc", UDP{RequireReply: true, Reply: []byte("ab")}, ""},
		{"UDP mismatch", "require_reply 6162", "ax", UDP{RequireReply: true, Reply: []byte("ab")}, ""},
		{"UDP masked", "require_reply 61XX", "ax", UDP{RequireReply: true, Reply: []byte("ab"), Mask: []byte{0, 0xff}}, ""},
		{"UDP short", "require_reply 6162", "a", UDP{RequireReply: true, Reply: []byte("ab")}, ""},
		{"UDP too short", "require_reply 61\n min_reply_length 2", "a", UDP{RequireReply: true, Reply: []byte("a"), MinLength: 2}, ""},
		{"UDP too long", "require_reply 61", strings.Repeat("a", 300), UDP{RequireReply: true, Reply: []byte("a")}, ""},
		{"UDP too short, no pattern", "require_reply\n min_reply_length 2", "a", UDP{RequireReply: true, MinLength: 2}, "keepalived checks no length"},
	} {
		c := datagrams(t, "127.0.0.2:0", func([]byte) [][]byte {
			if m.reply == "" {
				return nil
			}
			return [][]byte{[]byte(m.reply)}
		})
		c.Timeout = time.Second
		m.udp.Conn = c
		cases = append(cases, sideCase{m.name, "UDP_CHECK {\n " + m.words + "\n", c, &m.udp, m.differs})
	}
	for _, name := range []string{"www.example.org", "nosuch.example.org", "refused.example.org", ""} {
		c := nameServer(t, "127.0.0.2:0")
		c.Timeout = time.Second
		words := "type AAAA\n name " + name
		kind := uint16(28)
		if name == "" {
			words, kind = "", 6
		}
		cases = append(cases, sideCase{"DNS " + name, "DNS_CHECK {\n " + words + "\n", c, &DNS{Conn: c, Type: kind, Name: name}, ""})
	}
	return cases
}

var (
	serverDown = regexp.MustCompile(`Removing service \[(127\.0\.0\.\d)\]:tcp:(\d+) from`)
	serverUp   = regexp.MustCompile(`\[(127\.0\.0\.\d)\]:tcp:(\d+) (?:success|succeed)`)
)

// keepalivedVerdicts runs keepalived's checkers once and returns whether each server is up, by
// address and port. keepalived does not log a successful DNS_CHECK, so it counts as up unless it is
// down by the time all other servers have been reported.
func keepalivedVerdicts(t *testing.T, cases []sideCase) map[netip.AddrPort]bool {
	t.Helper()
	dir := t.TempDir()
	hook := filepath.Join(dir, "hook.so")
	cc := exec.Command("cc", "-shared", "-fPIC", "-o", hook, "-x", "c", "-", "-ldl")
	cc.Stdin = strings.NewReader(withoutIPVS)
	if out, err := cc.CombinedOutput(); err != nil {
		t.Fatalf("compiling the hook: %v\n%s", err, out)
	}
	var conf strings.Builder
	conf.WriteString("virtual_server 10.50.0.1 80 {\n delay_loop 600\n warmup 0\n retry 1\n protocol TCP\n lvs_method NAT\n lvs_sched rr\n")
	for _, c := range cases {
		fmt.Fprintf(&conf, " real_server %s %d {\n weight 1\n %s connect_timeout 1\n delay_before_retry 1\n }\n }\n", c.to.To.Addr(), c.to.To.Port(), c.block)
	}
	conf.WriteString("}\n")
	file := filepath.Join(dir, "keepalived.conf")
	if err := os.WriteFile(file, []byte(conf.String()), 0o600); err != nil {
		t.Fatal(err)
	}
	log, err := os.Create(filepath.Join(dir, "log"))
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	cmd := exec.Command("keepalived", "-n", "-l", "-D", "-C", "-f", file, "-p", filepath.Join(dir, "parent"), "-c", filepath.Join(dir, "child"))
	cmd.Env = append(os.Environ(), "LD_PRELOAD="+hook)
	cmd.Stdout, cmd.Stderr = log, log
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() {
		cmd.Process.Signal(syscall.SIGTERM)
		cmd.Wait()
	}()
	return waitForVerdicts(t, log.Name(), cases)
}

func waitForVerdicts(t *testing.T, log string, cases []sideCase) map[netip.AddrPort]bool {
	t.Helper()
	var text []byte
	for end := time.Now().Add(60 * time.Second); time.Now().Before(end); time.Sleep(200 * time.Millisecond) {
		var err error
		if text, err = os.ReadFile(log); err != nil {
			t.Fatal(err)
		}
		told := map[string]bool{}
		for _, m := range serverUp.FindAllSubmatch(text, -1) {
			told[string(m[1])+":"+string(m[2])] = true
		}
		for _, m := range serverDown.FindAllSubmatch(text, -1) {
			told[string(m[1])+":"+string(m[2])] = false
		}
		verdicts, missing := map[netip.AddrPort]bool{}, 0
		for _, c := range cases {
			up, known := told[c.to.To.String()]
			_, isDNS := c.target.(*DNS)
			if !known && !isDNS {
				missing++
			}
			verdicts[c.to.To] = up || !known
		}
		if missing == 0 {
			return verdicts
		}
	}
	t.Fatalf("keepalived did not report the state of all servers; its log ends:\n%s", tail(text))
	return nil
}

func tail(b []byte) []byte {
	lines := bytes.Split(b, []byte("\n"))
	return bytes.Join(lines[max(0, len(lines)-30):], []byte("\n"))
}
