package e2e

import (
	"net/netip"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/lab"
	"github.com/keepmesh/keepmesh/lab/console"
)

// systemctl fakes systemd on a lab host. It starts the daemon as the package's unit does, under the
// unit's conditions. deploy/vmtest tests the real systemd.
const systemctl = `#!/bin/sh
case "$*" in
"enable --now keepmesh.service")
	[ -s /etc/keepalived/keepalived.conf ] || [ -e /etc/keepmesh/mesh.conf ] || exit 0
	setsid keepmesh run -f /etc/keepalived/keepalived.conf >/run/log 2>&1 </dev/null &
	until [ -S /run/keepmesh/api.sock ]; do sleep .02; done ;;
"is-active --quiet keepalived.service") exit 3 ;;
*) echo "no user says systemctl $*" >&2; exit 1 ;;
esac
`

// fakesFirst begins a shell command that finds the test's systemctl and keepmesh before the machine's.
const fakesFirst = "export PATH=/usr/local/bin:$PATH; "

// readme returns the first code block in README.md that has the given language and contains with.
func readme(t *testing.T, language, with string) string {
	t.Helper()
	text, err := os.ReadFile("../../README.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, block := range regexp.MustCompile("(?s)```"+language+"\n(.*?)```").FindAllStringSubmatch(string(text), -1) {
		if strings.Contains(block[1], with) {
			return block[1]
		}
	}
	t.Fatalf("README.md has no block of %s with %q", language, with)
	return ""
}

// The first commands and the configuration of README.md are enough for two hosts that have only the
// package.
func TestJoiningAsInTheREADME(t *testing.T) {
	t.Parallel()
	steps := console.Parse("```console\n" + readme(t, "console", "keepmesh cluster invite") + "```")
	conf := strings.Replace(readme(t, "conf", "chk_web"), "nopreempt", "nopreempt\n@lb1 priority 150\n@lb2 priority 100", 1)
	conf = strings.Replace(conf, "    fencing_policy quorum\n", "", 1) // as it tells a pair to
	for name, c := range map[string]struct {
		prefix, vip string
		conf        func(string) string // transforms the pushed configuration
		own         string              // the configuration that lb2 is already running
	}{
		"bare hosts": {"10.0.0.1%/24", "10.0.0.100", strings.Clone, ""},
		"IPv6 alone, and one runs": {"fd99::1%/64", "fd99::100", func(s string) string {
			return strings.ReplaceAll(s, "10.0.0.100/24", "fe80::100/64\n        fd99::100/64")
		}, "global_defs {\n    router_id lb2\n}\n"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t)
			hosts := map[string]*lab.Host{}
			for _, n := range []string{"1", "2"} {
				h := w.hostWith("lb"+n, lab.HostOptions{Private: []string{"/usr/local/bin"}, Interfaces: []lab.Iface{{Name: "eth0", Addr: netip.MustParsePrefix(strings.ReplaceAll(c.prefix, "%", n))}}})
				w.write(h, "/usr/local/bin/systemctl", 0o755, systemctl)
				w.write(h, "/usr/local/bin/keepmesh", 0o755, "#!/bin/sh\nexec "+binary+" \"$@\"\n")
				w.run(h, "mkdir", "-p", "/run/systemd/system")
				service, err := h.Listen("tcp", "127.0.0.1:80") // for the configuration's check
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(func() { service.Close() })
				hosts[h.Name()] = h
			}
			if c.own != "" {
				w.write(hosts["lb2"], lab.KeepalivedConf, 0o644, c.own)
				w.shell(hosts["lb2"], fakesFirst+"systemctl enable --now keepmesh.service")
			}
			w.write(hosts["lb1"], "/run/keepalived.conf", 0o644, c.conf(conf))
			token := ""
			for _, step := range steps {
				if hosts[step.Host] == nil || step.IsReadOnly() {
					continue
				}
				command, _, _ := strings.Cut(step.Command, " #")
				// Without --yes, the push asks for confirmation.
				command = strings.NewReplacer("km1.eyJh...", token, " --yes", "").Replace(command)
				said := w.shell(hosts[step.Host], fakesFirst+`cd /run && echo y | script -qec "`+command+`" /dev/null`)
				if found := joining.FindString(said); found != "" {
					token = strings.Fields(found)[3]
				}
			}
			w.holds(c.vip, "lb1")
			for n, want := range map[string]int{"lb1": 150, "lb2": 100} {
				w.reports(hosts[n], "VI_web", "have its priority", func(i *instanceOf) bool { return i.Priority == want })
			}
			if said := w.shell(hosts["lb1"], fakesFirst+`cd /run && sed 's/^@lb1//; /^@/d' keepalived.conf >own.conf && keepmesh config plan own.conf 2>&1`); !strings.Contains(said, "different priorities for VI_web") {
				t.Errorf("the plan of one node's own file does not warn: %s", said)
			}
		})
	}
}
