package e2e

import (
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/lab"
)

// PID 1 of a container inherits the processes that scripts leave running and must reap them.
// Otherwise a check that forks fills the process table.
func TestProcessOneReapsWhatScriptsLeave(t *testing.T) {
	t.Parallel()
	lab.Require(t, lab.Netns)
	w := newWorld(t)
	h := w.host("n1", "eth0", "10.9.0.1/24")
	w.write(h, "/etc/keepalived/leave.sh", 0o755, "#!/bin/sh\nsleep 0.1 &\necho run >>/etc/runs\n")
	w.write(h, "/etc/keepalived/keepalived.conf", 0o644, `
vrrp_script leaves {
    script /etc/keepalived/leave.sh
    interval 1
}
`+quick("VI_1", 51, 100, "track_script {\n        leaves\n    }", "10.9.0.100/24"))
	p, err := h.Start(lab.Cmd{Argv: []string{
		"unshare", "--pid", "--fork", "--kill-child", "--mount-proc", binary, "keepalived", "-n", "-l", "-D", "-f", "/etc/keepalived/keepalived.conf",
	}})
	w.started(h, p, err)
	w.holds("10.9.0.100", "n1")
	w.text(h, "/etc/runs", `(run\n){3}`)
	var zombies string
	w.eventually("no zombie", func() bool {
		_, zombies = w.code(h, "sh", "-c", "grep -ls '^State:.Z' /proc/[0-9]*/status")
		return strings.TrimSpace(zombies) == ""
	}, func() string { return zombies })
}

// The capabilities that docs/install.md lists for the image are enough for VRRP, the kernel gate, and
// a script of root.
func TestImageRunsWithItsCapabilities(t *testing.T) {
	t.Parallel()
	lab.Require(t, lab.Root) // the gate is refused in a user namespace
	dir := t.TempDir()
	script := `set -e
mkdir "$1/amd64" "$1/root"
cp "$0" "$1/amd64/keepmesh"
(cd ../../deploy/packages && go run . -arch amd64 -formats oci -dist "$1" -tool "$0")
tar xf "$1"/keepmesh_*_oci.tar -C "$1"
for blob in "$1"/blobs/sha256/*; do
	! gzip -t "$blob" 2>/dev/null || tar xzf "$blob" -C "$1/root"
done
mkdir "$1/root/proc" "$1/root/sys" "$1/root/dev"`
	if text, err := exec.Command("sh", "-c", script, binary, dir).CombinedOutput(); err != nil {
		t.Fatalf("unpacking the image: %v\n%s", err, text)
	}
	w := newWorld(t)
	h := w.host("n1", "eth0", "10.9.0.1/24")
	const check = "global_defs {\n script_user root\n}\nvrrp_script c {\n script \"/usr/bin/keepmesh version\"\n timeout 10\n}\n"
	w.write(h, "/etc/keepalived/keepalived.conf", 0o644, check+quick("VI_1", 51, 100, "track_script {\n c\n}", "10.9.0.100/24"))
	w.write(h, "/run/contain", 0o755, `#!/bin/sh
set -e
cd "$1"
mount -t proc proc proc
mount -t sysfs -o ro sys sys
mount --rbind /dev dev
mount --bind /etc/keepalived etc/keepalived
drop=
for n in $(seq 0 "$(cat /proc/sys/kernel/cap_last_cap)"); do
	name=$(capsh --decode="$(printf %x $((1 << n)))")
	case ,cap_net_admin,cap_net_raw,cap_bpf,cap_sys_admin,cap_sys_nice,cap_ipc_lock, in
	*,"${name#*=}",*) ;;
	*) drop=$drop,${name#*=} ;;
	esac
done
exec capsh --chroot="$1" --drop="${drop#,}" --shell=/usr/bin/keepmesh -- run
`)
	p, err := h.Start(lab.Cmd{Argv: []string{"/run/contain", dir + "/root"}})
	w.started(h, p, err)
	w.holds("10.9.0.100", "n1")
	client := w.host("client", "eth0", "10.9.0.200/24")
	answers := func() int { code, _ := w.code(client, "ping", "-n", "-c1", "-W1", "10.9.0.100"); return code }
	w.eventually("the address to answer", func() bool {
		return answers() == 0
	}, p.Output)
	w.awaitGate(h, "eth0")
	w.frozen(h, p, func() {
		if answers() == 0 {
			t.Error("the address of the frozen daemon answers")
		}
	})
	w.stop(p)
	w.holds("10.9.0.100")
}

// Containers on one host have the same run directory, and lose it when they are recreated. Each keeps
// its own gate, also when it replaces a container of the previous release.
func TestContainersOnOneHostHaveTheirOwnGates(t *testing.T) {
	previous := previousRelease(t)
	t.Parallel()
	lab.Require(t, lab.Root)
	w := newWorld(t)
	h, client := w.host("n1", "eth0", "10.9.0.1/24"), w.host("client", "eth0", "10.9.0.200/24")
	address := func(n int) string { return fmt.Sprint("10.9.0.10", n) }
	answers := func(n int) bool {
		code, _ := w.code(client, "ping", "-n", "-c1", "-W1", address(n))
		return code == 0
	}
	start := func(n int, program string) *lab.Proc {
		file := fmt.Sprintf("/etc/keepalived/%d.conf", n)
		w.write(h, file, 0o644, quick("VI", 50+n, 100, "", address(n)+"/24"))
		p, err := h.Start(lab.Cmd{Argv: []string{
			"unshare", "--mount", "sh", "-c", `mount -t tmpfs run /run && exec "$0" run --run-dir /run/keepmesh -f "$1"`, program, file,
		}})
		w.says(w.started(h, p, err), "Entering MASTER STATE")
		w.eventually(address(n)+" to answer", func() bool { return answers(n) }, p.Output)
		return p
	}
	isGated := func(n int, p *lab.Proc) {
		t.Helper()
		w.frozen(h, p, func() {
			if answers(n) {
				t.Errorf("%s answers while its daemon is frozen", address(n))
			}
		})
	}
	kill := func(p *lab.Proc) {
		tree, err := p.Tree()
		if err == nil {
			err = h.Freeze(deadline(t, waitTimeout), tree...) // so that no process cleans up after another
		}
		if err != nil {
			t.Fatal(err)
		}
		for _, pid := range slices.Backward(tree) {
			w.run(h, "kill", "-KILL", fmt.Sprint(pid))
		}
	}
	one, two := start(1, previous), start(2, binary)
	isGated(1, one)
	kill(one)
	three := start(3, binary)
	if answers(1) {
		t.Error("a new container has opened the gate of a killed one")
	}
	kill(three)
	w.stop(two)
	three, one = start(3, binary), start(1, binary)
	isGated(1, one)
	isGated(3, three)
}

// The binary replaces /usr/sbin/keepalived in an image, as docs/install.md describes, under the kind of
// entry point that such images have.
func TestBinaryReplacesKeepalivedInAnImage(t *testing.T) {
	t.Parallel()
	lab.Require(t, lab.Netns)
	w := newWorld(t)
	h := w.host("n1", "eth0", "10.9.0.1/24")
	w.write(h, "/etc/keepalived/keepalived.conf", 0o644, quick("VI_1", 51, 100, "", "10.9.0.100/24"))
	w.run(h, "sh", "-c", `mkdir /etc/image && cp "$0" /etc/image/keepalived && ln -s /etc/image/keepalived /etc/image/keepmesh`, binary)
	const entryPoint = "/etc/image/keepalived -t && exec /etc/image/keepalived -f /etc/keepalived/keepalived.conf --dont-fork --log-console --log-detail --dump-conf"
	p, err := h.Start(lab.Cmd{Argv: []string{"sh", "-c", entryPoint}})
	w.started(h, p, err)
	w.holds("10.9.0.100", "n1")
	w.eventually("the status", func() bool {
		_, out := w.code(h, "/etc/image/keepmesh", "status")
		return strings.Contains(out, "10.9.0.100")
	}, p.Output)
	w.stop(p)
	w.holds("10.9.0.100")
}

// A container without CAP_BPF has no gate, and status reports that. --check still passes, since
// keepalived has no gate either.
func TestStatusNamesAGateThatIsMissing(t *testing.T) {
	t.Parallel()
	lab.Require(t, lab.Root)
	w := newWorld(t)
	h := w.host("n1", "eth0", "10.9.0.1/24")
	w.write(h, "/etc/keepalived/keepalived.conf", 0o644, quick("VI_1", 51, 100, "", "10.9.0.100/24"))
	p, err := h.Start(lab.Cmd{Argv: []string{"capsh", "--drop=cap_bpf,cap_sys_admin", "--", "-c", "exec " + binary + " run"}})
	w.started(h, p, err)
	w.holds("10.9.0.100", "n1")
	w.eventually("the advice", func() bool {
		code, out := w.code(h, binary, "status", "--check")
		_, whole := w.code(h, binary, "status")
		return code == 0 && strings.Contains(whole, "no CAP_BPF") && strings.Contains(whole, "--cap-add") && !strings.Contains(out+whole, "MEMLOCK")
	}, func() string { _, out := w.code(h, binary, "status"); return out })
}

// Without CAP_SYS_ADMIN the gate is a tc filter, which a tcx program bypasses. Status reports that.
func TestStatusNamesAGateBehindATCXProgram(t *testing.T) {
	t.Parallel()
	lab.Require(t, lab.Root)
	w := newWorld(t)
	h := w.host("n1", "eth0", "10.9.0.1/24")
	w.write(h, "/etc/keepalived/keepalived.conf", 0o644, quick("VI_1", 51, 100, "", "10.9.0.100/24"))
	p, err := h.Start(lab.Cmd{Argv: []string{"capsh", "--drop=cap_sys_admin", "--", "-c", "exec " + binary + " run"}})
	w.started(h, p, err)
	w.holds("10.9.0.100", "n1")
	var out string
	checks := func(healthy bool) func() bool {
		return func() bool {
			code, _ := w.code(h, binary, "status", "--check")
			_, out = w.code(h, binary, "status")
			return (code == 0) == healthy
		}
	}
	w.eventually("a healthy status", checks(true), func() string { return out })
	w.harmGate(h, true)
	w.eventually("the alarm", checks(false), func() string { return out })
	if !strings.Contains(out, "not fenced") || !strings.Contains(out, "SYS_ADMIN") {
		t.Errorf("status does not name the problem and its fix:\n%s", out)
	}
}
