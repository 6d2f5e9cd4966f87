package probe

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/miekg/dns"
	"golang.org/x/net/ipv4"

	"github.com/keepmesh/keepmesh/checks"
	"github.com/keepmesh/keepmesh/lab/slow"
	"github.com/keepmesh/keepmesh/lab/testnet"
)

// datagrams starts a UDP server that replies with the datagrams that fn returns.
func datagrams(t *testing.T, addr string, fn func(b []byte) [][]byte) Conn {
	t.Helper()
	pc, err := net.ListenPacket("udp", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { pc.Close() })
	go func() {
		for b := make([]byte, 65536); ; {
			n, from, err := pc.ReadFrom(b)
			if err != nil {
				return
			}
			for _, a := range fn(b[:n]) {
				pc.WriteTo(a, from)
			}
		}
	}()
	return Conn{To: pc.LocalAddr().(*net.UDPAddr).AddrPort(), Timeout: longTimeout}
}

// shortTimeout returns c with a timeout of 0.3 s, for a check that gets no valid reply.
func shortTimeout(c Conn) Conn {
	c.Timeout = 300 * time.Millisecond
	return c
}

func echoes(b []byte) [][]byte { return [][]byte{b} }

func silent([]byte) [][]byte { return nil }

func TestUDP(t *testing.T) {
	d := newHarness(t)
	for _, addr := range []string{"127.0.0.1:0", "[::1]:0"} {
		d.want(&UDP{Conn: shortTimeout(datagrams(t, addr, silent))}, "up: no ICMP error was returned")
		d.want(&UDP{Conn: datagrams(t, addr, echoes)}, "up: reply received")
		d.want(&UDP{Conn: datagrams(t, addr, echoes), RequireReply: true}, "up: the reply is as expected")
		d.want(&UDP{Conn: datagrams(t, addr, func([]byte) [][]byte { return [][]byte{nil} })}, "up: reply received")
		d.want(&UDP{Conn: shortTimeout(datagrams(t, addr, silent)), RequireReply: true}, "down: no reply: timed out after 0.3 s")
	}
	d.want(&UDP{Conn: to("127.0.0.1:1", longTimeout)}, "down: refused")
	d.want(&UDP{Conn: to("[::1]:1", longTimeout), RequireReply: true}, "down: refused")
	d.want(&UDP{Conn: to("192.0.2.1:1", longTimeout)}, "down: no route")
	d.want(&UDP{Conn: to("10.9.0.79:1", longTimeout)}, "down: host unreachable")
}

func TestUDPPayload(t *testing.T) {
	d := newHarness(t)
	got := make(chan string, 1)
	c := datagrams(t, "127.0.0.1:0", func(b []byte) [][]byte {
		got <- string(b)
		return [][]byte{{1}}
	})
	d.want(&UDP{Conn: c}, "up: reply received")
	if s := <-got; s != "keepalived check - keepalived ch" {
		t.Errorf("sent %q", s)
	}
	d.want(&UDP{Conn: c, Payload: []byte("\x00\xff")}, "up: reply received")
	if s := <-got; s != "\x00\xff" {
		t.Errorf("sent %q", s)
	}
}

func TestUDPReply(t *testing.T) {
	d := newHarness(t)
	for _, row := range []struct {
		reply string
		udp   UDP
		want  string
	}{
		{"abc", UDP{Reply: []byte("abc")}, "up: the reply is as expected"},
		{"abcdef", UDP{Reply: []byte("abc")}, "up: the reply is as expected"},
		{"ab", UDP{Reply: []byte("abc")}, "up: the reply is as expected"}, // only the received bytes are compared
		{"abx", UDP{Reply: []byte("abc")}, "down: reply differs at byte 3: 0x78, 0x63 expected"},
		{"abx", UDP{Reply: []byte("abc"), Mask: []byte{0, 0, 0xff}}, "up: the reply is as expected"},
		{"abx", UDP{Reply: []byte("abc"), Mask: []byte{0, 0, 0xf0}}, "down: reply differs at byte 3: 0x78, 0x63 expected"},
		{"ab", UDP{Reply: []byte("abc"), MinLength: 3}, "down: reply of 2 bytes, at least 3 expected"},
		{"abcd", UDP{MaxLength: 3}, "down: reply of more than 3 bytes"},
		{strings.Repeat("a", 300), UDP{Reply: []byte("a")}, "down: reply of more than 255 bytes"},
		{strings.Repeat("a", 300), UDP{}, "up: the reply is as expected"},
		{strings.Repeat("a", 300), UDP{MaxLength: 255}, "up: the reply is as expected"},
		{strings.Repeat("a", 300), UDP{Reply: []byte("a"), MaxLength: 300}, "up: the reply is as expected"},
		{strings.Repeat("a", 60000), UDP{MaxLength: 300}, "down: reply of more than 300 bytes"},
	} {
		u := row.udp
		u.RequireReply = true
		u.Conn = datagrams(t, "127.0.0.1:0", func([]byte) [][]byte { return [][]byte{[]byte(row.reply)} })
		if got := d.ask(&u); got != row.want {
			t.Errorf("reply %.10q to %+v: %q, want %q", row.reply, row.udp, got, row.want)
		}
	}
}

// nameServer starts a real DNS server with a zone of a few records.
func nameServer(t *testing.T, addr string) Conn {
	t.Helper()
	pc, err := net.ListenPacket("udp", addr)
	if err != nil {
		t.Fatal(err)
	}
	s := &dns.Server{PacketConn: pc, Handler: dns.HandlerFunc(func(w dns.ResponseWriter, q *dns.Msg) {
		m := new(dns.Msg).SetReply(q)
		switch {
		case !q.RecursionDesired || len(q.Question) != 1 || q.Question[0].Qclass != dns.ClassINET:
			m.Rcode = dns.RcodeFormatError
		case q.Question[0].Name == ".":
			rr, _ := dns.NewRR(". 60 IN SOA a.root. nstld.root. 1 1800 900 604800 86400")
			m.Answer = append(m.Answer, rr)
		case q.Question[0].Name == "www.example.org." && q.Question[0].Qtype == dns.TypeAAAA:
			rr, _ := dns.NewRR("www.example.org. 60 IN AAAA 2001:db8::1")
			m.Answer = append(m.Answer, rr)
		case q.Question[0].Name == "refused.example.org.":
			m.Rcode = dns.RcodeRefused
		case q.Question[0].Name == "odd.example.org.":
			m.Rcode = 15
		default:
			m.Rcode = dns.RcodeNameError
		}
		w.WriteMsg(m)
	})}
	go s.ActivateAndServe()
	t.Cleanup(func() { s.Shutdown() })
	return Conn{To: pc.LocalAddr().(*net.UDPAddr).AddrPort(), Timeout: longTimeout}
}

func TestDNS(t *testing.T) {
	d := newHarness(t)
	for _, addr := range []string{"127.0.0.1:0", "[::1]:0"} {
		c := nameServer(t, addr)
		d.want(&DNS{Conn: c, Type: dns.TypeSOA}, "up: answered")
		d.want(&DNS{Conn: c, Type: dns.TypeSOA, Name: "."}, "up: answered")
		d.want(&DNS{Conn: c, Type: dns.TypeAAAA, Name: "www.example.org"}, "up: answered")
		d.want(&DNS{Conn: c, Type: dns.TypeAAAA, Name: "www.example.org."}, "up: answered")
		d.want(&DNS{Conn: c, Type: dns.TypeA, Name: "nosuch.example.org"}, "down: the reply is NXDOMAIN")
		d.want(&DNS{Conn: c, Type: dns.TypeA, Name: "refused.example.org"}, "down: the reply is REFUSED")
		d.want(&DNS{Conn: c, Type: dns.TypeA, Name: "odd.example.org"}, "down: the reply has error code 15")
	}
	d.want(&DNS{Conn: to("127.0.0.1:1", longTimeout)}, "down: refused")
}

func TestDNSEndpoint(t *testing.T) {
	for _, addr := range []string{"127.0.0.1:0", "[::1]:0"} {
		c := EndpointConfig{URL: "dns://" + nameServer(t, addr).To.String(), DNSName: "www.example.org", DNSType: dns.TypeAAAA}
		wantCheck(t, endpoint(t, c), true, "answered")
		c.DNSType = dns.TypeA
		wantCheck(t, endpoint(t, c), false, "the reply is NXDOMAIN")
	}
	hung := endpoint(t, EndpointConfig{URL: "dns://" + datagrams(t, "127.0.0.1:0", silent).To.String()})
	wantCheck(t, hung, false, "timed out after 0.5 s")
}

func TestInvalidDNSNameIsRejected(t *testing.T) {
	for _, name := range []string{"a..b", "..", ".a", strings.Repeat("x", 64) + ".org", strings.Repeat("abcdefg.", 40)} {
		if q, err := dnsQuestion(1, name, 1); err == nil {
			t.Errorf("%q became %q", name, q)
		}
		if got := newHarness(t).ask(&DNS{Conn: nameServer(t, "127.0.0.1:0"), Type: 1, Name: name}); !strings.HasPrefix(got, "down: DNS name") {
			t.Errorf("query for %q: %s", name, got)
		}
	}
}

func TestDNSNameIsSentLiterally(t *testing.T) {
	const header, footer = "\x00\x07\x01\x00\x00\x01\x00\x00\x00\x00\x00\x00", "\x00\x00\x02\x00\x01"
	for name, labels := range map[string]string{
		"":       "",
		".":      "",
		"Ab.c.":  "\x02Ab\x01c",
		`a\.b\`:  "\x02a\\\x02b\\",
		`\065 é`: "\x07\\065 é",
	} {
		if got, err := dnsQuestion(7, name, dns.TypeNS); err != nil || string(got) != header+labels+footer {
			t.Errorf("%q became %q, %v", name, got, err)
		}
	}
}

func TestDNSServersThatMisbehave(t *testing.T) {
	d := newHarness(t)
	answer := func(change func(b []byte) []byte) func([]byte) [][]byte {
		return func(b []byte) [][]byte {
			b = append([]byte(nil), b...)
			b[2] |= 0x80
			return [][]byte{change(b)}
		}
	}
	for name, fn := range map[string]func([]byte) [][]byte{
		"another id":   answer(func(b []byte) []byte { b[0]++; return b }),
		"a question":   echoes,
		"too short":    answer(func(b []byte) []byte { return b[:11] }),
		"nothing":      answer(func([]byte) []byte { return nil }),
		"rubbish":      answer(func([]byte) []byte { return []byte("rubbish") }),
		"many at once": func([]byte) [][]byte { return [][]byte{{1}, {2}, {3}, make([]byte, 60000)} },
	} {
		refusal := answer(func(b []byte) []byte { b[3] |= dns.RcodeRefused; return b })
		thenRefuses := func(b []byte) [][]byte { return append(fn(b), refusal(b)...) }
		if got := d.ask(&DNS{Conn: datagrams(t, "127.0.0.1:0", thenRefuses), Type: 1}); got != "down: the reply is REFUSED" {
			t.Errorf("%s, then a valid reply: %q", name, got)
		}
		if !slow.Requested() {
			continue // the datagrams are counted only if they arrive within 0.3 s
		}
		got := d.ask(&DNS{Conn: shortTimeout(datagrams(t, "127.0.0.1:0", fn)), Type: 1})
		if !strings.HasPrefix(got, "down: timed out after 0.3 s: ") || !strings.HasSuffix(got, " unrelated datagrams") {
			t.Errorf("%s: %q", name, got)
		}
	}
	d.want(&DNS{Conn: shortTimeout(datagrams(t, "127.0.0.1:0", silent))}, "down: timed out after 0.3 s")
	// The right reply is found among unrelated datagrams.
	c := datagrams(t, "127.0.0.1:0", func(b []byte) [][]byte {
		good := append([]byte(nil), b...)
		good[2] |= 0x80
		return [][]byte{{1, 2, 3}, b, good}
	})
	d.want(&DNS{Conn: c}, "up: answered")
}

// setPingGroups sets the groups that may open ping sockets, until the test ends. In an ordinary
// user's namespace only group 0 exists, so the empty range "1 0" cannot be written.
func setPingGroups(t *testing.T, groups string) {
	t.Helper()
	const file = "/proc/sys/net/ipv4/ping_group_range"
	if err := os.WriteFile(file, []byte(groups), 0); err != nil {
		testnet.Missing(t, "the ping groups "+groups+" need root", err)
	}
	t.Cleanup(func() { _ = os.WriteFile(file, []byte("0 0"), 0) })
}

func TestPing(t *testing.T) {
	d := newHarness(t)
	for _, ranges := range []string{"0 0", "1 0"} { // an unprivileged ping socket, then a raw socket
		setPingGroups(t, ranges)
		d.want(&Ping{to("127.0.0.1:80", longTimeout)}, "up: echoed")
		d.want(&Ping{to("[::1]:0", longTimeout)}, "up: echoed")
		d.want(&Ping{to("192.0.2.1:0", longTimeout)}, "down: no route")
		d.want(&Ping{to("10.9.0.77:0", 200*time.Millisecond)}, "down: timed out after 0.2 s")
	}
	via := to("10.9.0.1:0", longTimeout)
	via.Via = &Via{Source: netip.MustParseAddrPort("127.0.0.1:0"), Interface: "lo"}
	d.want(&Ping{via}, "up: echoed")
}

// A host that replies to a ping with anything but the matching echo is not up.
func TestPingWithAWrongReply(t *testing.T) {
	setPingGroups(t, "1 0")
	const ignore = "/proc/sys/net/ipv4/icmp_echo_ignore_all"
	if err := os.WriteFile(ignore, []byte("1"), 0); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.WriteFile(ignore, []byte("0"), 0) })
	host, err := net.ListenPacket("ip4:icmp", "127.0.0.7")
	if err != nil {
		t.Fatal(err)
	}
	defer host.Close()
	answers := make(chan func(reply []byte) []byte, 1)
	go func() {
		b := make([]byte, 1500)
		for {
			n, from, err := host.ReadFrom(b)
			if err != nil {
				return
			}
			if b[0] != byte(ipv4.ICMPTypeEcho) {
				continue // the host's own reply
			}
			_, _ = host.WriteTo((<-answers)(append([]byte{0}, b[1:n]...)), from)
		}
	}()
	d := newHarness(t)
	for name, change := range map[string]func([]byte) []byte{
		"another number": func(b []byte) []byte { b[7]++; return b },
		"another id":     func(b []byte) []byte { b[5]++; return b },
		"another type":   func(b []byte) []byte { b[0] = byte(ipv4.ICMPTypeDestinationUnreachable); return b },
		"cut off":        func(b []byte) []byte { return b[:6] },
		"nothing":        func([]byte) []byte { return nil },
	} {
		answers <- change
		if got := d.ask(&Ping{to("127.0.0.7:0", 200*time.Millisecond)}); got != "down: timed out after 0.2 s" {
			t.Errorf("%s: %q", name, got)
		}
	}
	answers <- func(b []byte) []byte { return b }
	d.want(&Ping{to("127.0.0.7:0", longTimeout)}, "up: echoed")
}

func TestManyPingsAtOnce(t *testing.T) {
	d := newHarness(t)
	const n = 200
	var rs []Request
	for i := range n {
		rs = append(rs, Request{
			Checker: checks.Number(i), Run: 1,
			Target: &Ping{to(fmt.Sprintf("127.0.1.%d:0", i+1), longTimeout)},
		})
	}
	d.Start(rs)
	for range n {
		if ev, ok := d.next().(*checks.Finished); !ok || !ev.Result.OK {
			t.Errorf("answer %+v", ev)
		}
	}
}

type fakeScript struct {
	exit  Exit
	limit time.Duration
}

func (f *fakeScript) Start(limit time.Duration, done func(Exit)) {
	f.limit = limit
	go func() { done(f.exit); done(f.exit) }()
}

func TestMisc(t *testing.T) {
	d := newHarness(t)
	for _, row := range []struct {
		exit    Exit
		dynamic bool
		want    string
	}{
		{Exit{}, false, "up: exit 0"},
		{Exit{Code: 1}, false, "down: exit 1"},
		{Exit{Code: 2}, false, "down: exit 2"},
		{Exit{}, true, "up: exit 0"},
		{Exit{Code: 1}, true, "down: exit 1"},
		{Exit{Code: 255}, true, "up: exit 255"},
		{Exit{Signal: 11}, true, "down: killed by signal 11"},
		{Exit{TimedOut: true, Signal: 15}, false, "down: timed out after 3.0 s"},
		{Exit{Err: errors.New("no such file")}, false, "down: cannot run: no such file"},
		{Exit{Err: fmt.Errorf("fork: %w", syscall.EAGAIN)}, false, "skipped: fork: resource temporarily unavailable"},
		{Exit{Err: fmt.Errorf("pipe: %w", syscall.EMFILE)}, false, "skipped: pipe: too many open files"},
		{Exit{Stopped: true}, false, "skipped: the prober is closed"},
	} {
		script := &fakeScript{exit: row.exit}
		if got := d.ask(&Misc{Script: script, Timeout: 3 * time.Second, Dynamic: row.dynamic}); got != row.want {
			t.Errorf("%+v, dynamic %v: %q, want %q", row.exit, row.dynamic, got, row.want)
		}
		if script.limit != 3*time.Second {
			t.Errorf("limit %v", script.limit)
		}
	}
	if o := (&Misc{Dynamic: true}).judge(Exit{Code: 17}); o.Weight != (checks.Weight{Mode: checks.WeightSet, Value: 15}) {
		t.Errorf("weight %+v of exit 17", o.Weight)
	}
}

// Dumps and mails need a script's exit code and timeout without parsing the reason.
func TestScriptResultHasFields(t *testing.T) {
	misc := &Misc{Timeout: time.Second}
	if o := misc.judge(Exit{Code: 7}); o.ExitCode != 7 || o.ScriptTimedOut {
		t.Errorf("exit 7 gives %+v", o.Result)
	}
	if o := misc.judge(Exit{TimedOut: true}); !o.ScriptTimedOut {
		t.Errorf("a timeout gives %+v", o.Result)
	}
}
