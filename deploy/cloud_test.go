package deploy

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// fakeCurl replaces curl. It records its arguments and input, and prints the response that the test
// has written. It never uses the network.
const fakeCurl = `#!/bin/sh
echo "$*" >>DIR/asked
case "$*" in *auth/time*) echo 1700000000; exit ;; esac
case "$*" in *203.0.113.9*) printf 'not yours\n403'; exit ;; esac
case "$*" in *--config\ -*) cat >>DIR/asked ;; esac
cat DIR/answer
`

// The example programs that move addresses are run against the responses that the providers
// document.
func TestCloudExamplePrograms(t *testing.T) {
	dir := t.TempDir()
	write := func(name, text string) {
		t.Helper()
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	write("curl", strings.ReplaceAll(fakeCurl, "DIR", dir))
	write("robot-ip", "192.0.2.1\n")
	write("ovh", "key=K secret=S consumer=C\nself=ns1.example\nblocks=\"192.0.2.0/24 203.0.113.16/29\"\n")
	const robot = `{"failover":{"ip":"203.0.113.7","server_ip":"192.0.2.1","active_server_ip":"192.0.2.2"}}`
	for _, c := range []struct {
		script, args, answer string
		code                 int
		prints, asks         string
	}{
		{"hetzner-robot", "self", "", 0, "192.0.2.1", ""},
		{"hetzner-robot", "read", "[]\n200", 0, "interval 300", "failover"},
		{"hetzner-robot", "read", `{"error":{"status":403,"code":"RATE_LIMIT_EXCEEDED"}}` + "\n403", 76, "retry-after 60", ""},
		{"hetzner-robot", "read 203.0.113.7", robot + "\n200", 0, "203.0.113.7 192.0.2.2", "failover/203.0.113.7"},
		{"hetzner-robot", "read 203.0.113.7", strings.Replace(robot, `"192.0.2.2"`, "null", 1) + "\n200", 0, "203.0.113.7 -", ""},
		{"hetzner-robot", "move 192.0.2.1 203.0.113.7", robot + "\n200", 0, "203.0.113.7 192.0.2.1", "active_server_ip=192.0.2.1"},
		{"hetzner-robot", "move 192.0.2.1 203.0.113.7", `{"error":{"status":409,"code":"FAILOVER_LOCKED"}}` + "\n409", 75, "FAILOVER_LOCKED", ""},
		{"hetzner-robot", "move 192.0.2.1 203.0.113.7", `{"error":{"status":409,"code":"FAILOVER_ALREADY_ROUTED"}}` + "\n409", 0, "203.0.113.7 192.0.2.1", ""},
		{"hetzner-robot", "move 192.0.2.1 203.0.113.7 203.0.113.8", `{"error":{"status":409,"code":"FAILOVER_ALREADY_ROUTED"}}` + "\n409", 0, "203.0.113.8 192.0.2.1", "failover/203.0.113.8"},
		{"hetzner-robot", "move 192.0.2.1 203.0.113.7 203.0.113.9", robot + "\n200", 77, "203.0.113.7 192.0.2.1", ""},
		{"hetzner-robot", "move 192.0.2.1 203.0.113.9 203.0.113.7", robot + "\n200", 77, "not yours", ""},
		{"hetzner-robot", "read 203.0.113.7", `{"error":{"status":401}}` + "\n401", 77, "retry-after 660", ""},
		{"ovh", "self", "", 0, "ns1.example", ""},
		{"ovh", "read 203.0.113.7", `{"ip":"203.0.113.7/32","routedTo":{"serviceName":"ns2.example"}}` + "\n200", 0, "203.0.113.7 ns2.example", "X-Ovh-Signature: $1$"},
		{"ovh", "read 203.0.113.7", `{"ip":"203.0.113.7/32","routedTo":null}` + "\n200", 0, "203.0.113.7 -", ""},
		{"ovh", "read 203.0.113.7", `{"routedTo":{"serviceName":null}}` + "\n200", 0, "203.0.113.7 -", ""},
		{"ovh", "read 203.0.113.23", `{"routedTo":{"serviceName":"ns2.example"}}` + "\n200", 0, "203.0.113.23 ns2.example", "/ip/203.0.113.16%2F29"},
		{"ovh", "move ns1.example 203.0.113.17 203.0.113.18", "{}\n200", 0, "", "/ip/203.0.113.16%2F29/move"},
		{"ovh", "move ns1.example 203.0.113.24", "{}\n200", 0, "", "/ip/203.0.113.24/move"},
		{"ovh", "read 203.0.113.7", "{}\n200", 0, "", ""},
		{"ovh", "move ns1.example 203.0.113.7 203.0.113.9", "{}\n200", 2, "not yours", ""},
		{"ovh", "move ns1.example 203.0.113.7", "{}\n200", 0, "", `{"to":"ns1.example"}`},
		{"ovh", "move ns1.example 203.0.113.7", `{"message":"This call has not been granted"}` + "\n403", 77, "not been granted", ""},
	} {
		text, err := os.ReadFile("examples/cloud/move-address." + c.script)
		if err != nil {
			t.Fatal(err)
		}
		write("script", strings.NewReplacer("$(curl ", "$("+dir+"/curl ", "/etc/keepmesh/", dir+"/").Replace(string(text)))
		write("answer", c.answer)
		write("asked", "")
		out, err := exec.Command("sh", append([]string{filepath.Join(dir, "script")}, strings.Fields(c.args)...)...).CombinedOutput()
		code := 0
		if exit, failed := errors.AsType[*exec.ExitError](err); failed {
			code = exit.ExitCode()
		} else if err != nil {
			t.Fatal(err)
		}
		asked, err := os.ReadFile(filepath.Join(dir, "asked"))
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.TrimSpace(string(out)); code != c.code || !strings.Contains(got, c.prints) || c.prints == "" && got != "" || !strings.Contains(string(asked), c.asks) {
			t.Errorf("%s %s: %d, %q, with the requests %q; want %d, %q, %q", c.script, c.args, code, got, asked, c.code, c.prints, c.asks)
		}
	}
}

// The examples that call a provider's CLI, with a stand-in for it.
func TestExamplesWithProviderTools(t *testing.T) {
	for _, c := range []struct {
		script, args, tool string
		code               int
		prints             string
	}{
		{"digitalocean", "read 203.0.113.7 203.0.113.8", `printf '203.0.113.7 42\n203.0.113.8 \n203.0.113.9 43\n'`, 0, "203.0.113.7 42\n203.0.113.8 -\n"},
		{"digitalocean", "move 42 203.0.113.7", `echo 'Error: POST x: 429 slow down' >&2; exit 1`, 76, "Error: POST x: 429 slow down\n"},
		{"digitalocean", "move 42 203.0.113.7", `echo timeout >&2; exit 1`, 2, "timeout\n"},
		{"oci", "read 10.0.0.100", `echo '  "vnic-id": "ocid1.vnic.b"'`, 0, "10.0.0.100 ocid1.vnic.b\n"},
		{"oci", "read 10.0.0.100", `true`, 0, "10.0.0.100 -\n"},
		{"oci", "move ocid1.vnic.b 10.0.0.100", `printf '"code": "NotAuthorizedOrNotFound"\n"message": "no"\n' >&2; exit 1`, 77, "\"message\": \"no\"\n"},
	} {
		text, err := os.ReadFile("examples/cloud/move-address." + c.script)
		if err != nil {
			t.Fatal(err)
		}
		dir := t.TempDir()
		fake := "$(sh " + dir + "/tool "
		script := strings.NewReplacer("$(doctl ", fake, "$(oci ", fake, "/etc/keepmesh/", dir+"/").Replace(string(text))
		if !strings.Contains(script, fake) {
			t.Fatalf("%s would run the real tool", c.script)
		}
		for name, text := range map[string]string{"script": script, "tool": c.tool, c.script: ""} {
			if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		cmd := exec.Command("sh", append([]string{filepath.Join(dir, "script")}, strings.Fields(c.args)...)...)
		out, err := cmd.Output()
		if cmd.ProcessState.ExitCode() != c.code || string(out) != c.prints {
			t.Errorf("%s %s: %v, %q; want %d, %q", c.script, c.args, err, out, c.code, c.prints)
		}
	}
}
