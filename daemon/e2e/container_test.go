package e2e

import (
	"os/exec"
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

// The capabilities that README.md lists for the image are enough for VRRP and the kernel gate.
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
	w.write(h, "/etc/keepalived/keepalived.conf", 0o644, quick("VI_1", 51, 100, "", "10.9.0.100/24"))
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
	case ,cap_net_admin,cap_net_raw,cap_bpf,cap_sys_admin, in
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
	w.frozen(h, p, func() {
		if answers() == 0 {
			t.Error("the address of the frozen daemon answers")
		}
	})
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
