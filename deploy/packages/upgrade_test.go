package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// The ExecStart property of keepalived.service, as systemctl show prints it.
const (
	plainKeepalived = "{ path=/usr/sbin/keepalived ; argv[]=/usr/sbin/keepalived --dont-fork -f /etc/keepmesh/old.conf ; ignore_errors=no }"
	withDropIn      = "{ path=/usr/bin/keepmesh ; argv[]=/usr/sbin/keepalived --dont-fork $DAEMON_ARGS ; ignore_errors=no }"
)

// selectServices evaluates a snippet and prints the services that stay selected for a restart, as
// needrestart 3.6 does in needrestart.conf and in its automatic mode.
const selectServices = `use strict;
my %nrconf = (override_rc => {qr(^dbus) => 0});
my $fn = shift;
eval do { local(@ARGV, $/) = $fn; <> };
die $@ if $@;
foreach my $rc (@ARGV) {
	my $restart = 1;
	foreach my $re (keys %{$nrconf{override_rc}}) { $restart = $nrconf{override_rc}->{$re} if $rc =~ /$re/ }
	print "$rc " if $restart;
}`

func TestNeedrestartLeavesKeepmeshAlone(t *testing.T) {
	if _, err := exec.LookPath("perl"); err != nil {
		(&system{t: t}).lacks(err)
	}
	for execStart, want := range map[string]string{plainKeepalived: "keepalived.service nginx.service", withDropIn: "nginx.service"} {
		bin := t.TempDir()
		if err := os.WriteFile(filepath.Join(bin, "systemctl"), []byte("#!/bin/sh\necho '"+execStart+"'\n"), 0o755); err != nil {
			t.Fatal(err)
		}
		perl := exec.Command("perl", "-e", selectServices, "../needrestart/keepmesh.conf", "dbus.service", "keepmesh.service", "keepalived.service", "nginx.service")
		perl.Env = append(os.Environ(), "PATH="+bin)
		if out, err := perl.CombinedOutput(); err != nil || strings.TrimSpace(string(out)) != want {
			t.Errorf("with %s needrestart restarts %q (%v), want %q", execStart, out, err, want)
		}
	}
}

// An upgrade restarts keepmesh in place under either unit, and never touches a real keepalived.
func TestUpgradeRestartsTheUnitThatRunsKeepmesh(t *testing.T) {
	if _, err := exec.LookPath("rpm"); err != nil {
		(&system{t: t}).lacks(err)
	}
	s := newSystem(t)
	s.write("run/systemd/system/booted", "", 0o644)
	s.write("dev/null", "", 0o644)
	s.write("postinstall.sh", s.read("scripts/postinstall.sh"), 0o755)
	for _, c := range []struct{ active, execStart, restartExits, want string }{
		{"keepmesh.service", plainKeepalived, "0", "keepmesh restart"},
		{"keepmesh.service", withDropIn, "2", "keepmesh restart"},
		{"keepalived.service", plainKeepalived, "0", ""},
		{"keepalived.service", withDropIn, "0", "keepmesh restart"},
		{"keepalived.service", withDropIn, "2", "keepmesh restart"},
		{"keepalived.service", withDropIn, "3", "keepmesh restart\nsystemctl restart keepalived.service"},
		{"none", withDropIn, "0", ""},
	} {
		s.write("usr/bin/keepmesh", "#!/bin/sh\necho keepmesh $*\nexit "+c.restartExits+"\n", 0o755)
		s.write("usr/bin/systemctl", "#!/bin/sh\ncase $* in\n*is-active*) [ $3 = "+c.active+" ] ;;\n"+
			"show*) echo '"+c.execStart+"' ;;\nrestart*) echo systemctl $* ;;\nesac\n", 0o755)
		out, err := exec.Command("unshare", "--map-root-user", "--root", s.root, "/bin/sh", "/postinstall.sh", "2").Output()
		if got := strings.TrimSpace(string(out)); err != nil || got != c.want {
			t.Errorf("%+v: it runs %q (%v)", c, got, err)
		}
	}
}
