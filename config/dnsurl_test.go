package config

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

var dnsURLs = map[string]string{ // the query, or the problem
	"dns://127.0.0.1/example.test":               "example.test A",
	"DNS://[::1]:5335/_ldap._tcp.test.?type=srv": "_ldap._tcp.test. SRV",
	"dns://localhost/.?type=NS":                  ". NS",
	"dns://127.0.0.1":                            "has no name to query",
	"dns:///a":                                   "has no host",
	"dns://127.0.0.1:0/a":                        "has an invalid host or port",
	"dns://127.0.0.1/a..b":                       "has an invalid name to query",
	"dns://127.0.0.1/a/b":                        "has an invalid name to query",
	"dns://127.0.0.1/" + strings.Repeat("a", 64): "has an invalid name to query",
	"dns://127.0.0.1/a?type=AA":                  "has an unknown record type",
	"dns://127.0.0.1/a?type=A&class=CH":          "has an invalid option",
}

func TestDNSURL(t *testing.T) {
	for text, want := range dnsURLs {
		got, _ := urlProblem(text)
		if query, _ := (&URLCheck{URL: text}).DNSQuery(); got == "" {
			got = query.Name + " " + query.Type
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
}

func FuzzDNSURL(f *testing.F) {
	for text := range dnsURLs {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		query, isDNS := (&URLCheck{URL: text}).DNSQuery()
		if problem, _ := urlProblem(text); problem != "" || !isDNS {
			return
		}
		if query.TypeNumber() == 0 || strings.Trim(query.Name, alphanumeric+"._-") != "" {
			t.Errorf("%q is accepted as %+v", text, query)
		}
	})
}

func TestExportedDNSCheckPassesOnlyOnNoError(t *testing.T) {
	dir := t.TempDir()
	const dig = "#!/bin/sh\ncase $* in *'@::1 -p 53 -q good -t A') echo 'status: NOERROR,';; *) echo 'status: SERVFAIL,';; esac\n"
	if err := os.WriteFile(filepath.Join(dir, "dig"), []byte(dig), 0o755); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	for name, want := range map[string]bool{"good": true, "bad": false} {
		args := (&URLCheck{URL: "dns://[::1]/" + name}).command()
		if err := exec.Command(args[0], args[1:]...).Run(); (err == nil) != want {
			t.Errorf("%q: got %v, want a pass: %t", args, err, want)
		}
	}
}
