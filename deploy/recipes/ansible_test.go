package recipes

import (
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

var recap = regexp.MustCompile(`(?m)^lb\d +: ok=\d+ +changed=(\d+) `)

// playbook runs the example playbook from this machine. In place of ssh, Ansible gets a program
// that enters a host's namespaces.
func (s *site) playbook(args ...string) (changed, output string, err error) {
	s.t.Helper()
	dir := s.t.TempDir()
	s.writeSSH(dir)
	out, err := s.ansible(dir, append([]string{"-e", "keepmesh_package=" + os.Getenv(packageVariable), "site.yml"}, args...)...).CombinedOutput()
	for _, m := range recap.FindAllStringSubmatch(string(out), -1) {
		changed += m[1] + " "
	}
	return strings.TrimSpace(changed), string(out), err
}

// writeSSH writes that program. It is valid until a host reboots.
func (s *site) writeSSH(dir string) {
	s.t.Helper()
	ssh := "#!/bin/sh\nwhile [ $# -gt 2 ]; do shift; done\ncase $1 in\n"
	for _, name := range s.nodes {
		ssh += fmt.Sprintf("%s) exec %s \"$2\" ;;\n", name, strings.Join(s.shell(name), " "))
	}
	s.must(os.WriteFile(filepath.Join(dir, "ssh.new"), []byte(ssh+"esac\nexit 255\n"), 0o700))
	s.must(os.Rename(filepath.Join(dir, "ssh.new"), filepath.Join(dir, "ssh")))
}

// ansible returns the command for a playbook. dir has the program of writeSSH.
func (s *site) ansible(dir string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(s.t.Context(), "ansible-playbook", append([]string{"-i", "inventory.ini"}, args...)...)
	cmd.Dir = "../ansible"
	cmd.Env = append(os.Environ(), "LC_ALL=C.UTF-8", "ANSIBLE_HOME="+dir, "ANSIBLE_REMOTE_USER=root",
		"ANSIBLE_SSH_EXECUTABLE="+filepath.Join(dir, "ssh"), "ANSIBLE_SSH_TRANSFER_METHOD=piped", "ANSIBLE_PIPELINING=true")
	return cmd
}

func TestAnsible(t *testing.T) {
	s := threeNodes(t, "lb")
	play := func(wantChanges bool, args ...string) {
		t.Helper()
		changed, out, err := s.playbook(append([]string{"-e", `{"keepmesh_push_options": ["--now"]}`}, args...)...)
		if err != nil || (changed != "0 0 0") != wantChanges {
			t.Fatalf("%v: %v; changes: %s\n%s", args, err, changed, out)
		}
	}
	for _, name := range s.nodes {
		s.run(name, "systemctl start nginx")
	}
	play(true, "--check") // on hosts without the package
	play(true, "--limit", "lb2,lb3")
	s.awaitFirstHolder()
	play(true) // the first host of the inventory joins, and founds no second cluster
	s.run("lb1", "keepmesh status --wait 1m && keepmesh failover VI_web --to lb1")
	s.holds(serviceAddress, "lb1")
	s.await("lb3", "keepmesh cluster members | grep -c alive", "3")
	s.await("lb3", "keepmesh status", "Fenced")
	play(false)
	play(false, "--check")

	s.run("lb1", "keepmesh cluster keys rotate")
	play(false)

	play(true, "--check", "-e", "service_address=10.0.0.101/24")
	play(false)
	play(true, "-e", "service_address=10.0.0.101/24", "-e", `{"keepmesh_push_options": ["--now", "--allow-loss"]}`)
	s.holds("10.0.0.101", "lb1")

	if _, out, err := s.playbook("-e", "service_address=nonsense"); err == nil || !strings.Contains(out, "failed to validate") {
		t.Errorf("an invalid configuration was not refused: %v\n%s", err, out)
	}
	s.holds("10.0.0.101", "lb1")
	s.await("lb2", "keepmesh status --check", "")
}

// awaitFirstHolder waits until either lb2 or lb3 holds. Each loads its first file as soon as it finds it, so
// under nopreempt the earlier one wins, whatever its priority.
func (s *site) awaitFirstHolder() {
	s.t.Helper()
	s.eventually("one holder", func() (bool, string) {
		names, err := s.Holders(netip.MustParseAddr(serviceAddress))
		s.must(err)
		holders := strings.Join(names, " ")
		return holders == "lb2" || holders == "lb3", holders
	})
}

func TestAnsibleAddsAWitness(t *testing.T) {
	s := threeNodes(t, "lb")
	inventory := filepath.Join(t.TempDir(), "witness.ini")
	s.must(os.WriteFile(inventory, []byte("[keepmesh]\nlb1 keepmesh_witness=web\n"), 0o600))
	s.run("lb2", "systemctl start nginx")
	s.run("lb3", "systemctl start nginx")
	for _, wantChanges := range []bool{true, false} {
		changed, out, err := s.playbook("-i", inventory, "-e", `{"keepmesh_push_options": ["--now"]}`)
		if err != nil || (changed != "0 0 0") != wantChanges {
			t.Fatalf("got %v and the changes %s, want changes: %t\n%s", err, changed, wantChanges, out)
		}
	}
	s.awaitFirstHolder()
	s.await("lb2", "keepmesh cluster members | grep lb1", "witness")
	s.await("lb2", "keepmesh status", "Fenced")
}

// Ansible moves policy-rc.d to /tmp, which is another file system here, and back.
func TestAnsibleBorrowsThePolicy(t *testing.T) {
	const task = `ansible localhost -e ansible_python_interpreter=/usr/bin/python3 -m apt -a "name=haproxy state=absent policy_rc_d=101" </dev/null`
	const mainPID = "systemctl show --property=MainPID keepmesh"
	h := newLoneHost(t)
	h.do(installPackage + " && keepmesh takeover")
	before := h.do(mainPID)
	h.do(task + " | grep CHANGED")
	h.do("/usr/sbin/policy-rc.d nginx restart && dpkg --purge keepalived")
	if got := h.do(mainPID); got != before {
		t.Errorf("got %s, want %s", got, before)
	}
}
