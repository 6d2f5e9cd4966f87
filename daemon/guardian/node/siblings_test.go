package node

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/guardian"
)

func TestOnlyADaemonForOtherWorkGetsItsOwnRunDir(t *testing.T) {
	usual := filepath.Join(t.TempDir(), "keepmesh")
	first := Options{ConfigFile: "/a.conf", NoLVS: true}
	first.PIDFile = "/a.pid"
	first.ChooseRunDir(usual, Member)
	if first.RunDir != usual {
		t.Fatalf("the first daemon got %s", first.RunDir)
	}
	for name, c := range map[string]struct {
		opt       Options
		pidFile   string
		isSibling bool
	}{
		"another file":      {Options{ConfigFile: "/b.conf"}, "/b.pid", true},
		"the other half":    {Options{ConfigFile: "/a.conf", NoVRRP: true}, "/b.pid", true},
		"the same file":     {Options{ConfigFile: "/a.conf"}, "/b.pid", false},
		"the same pid file": {Options{ConfigFile: "/b.conf"}, "/a.pid", false},
	} {
		c.opt.PIDFile = c.pidFile
		c.opt.ChooseRunDir(usual, Member)
		hasOwnTable := tableName(defaultTable, c.opt.RunDir) != defaultTable
		if (c.opt.RunDir != usual) != c.isSibling || hasOwnTable != c.isSibling {
			t.Errorf("%s: got %s, and an own table: %t", name, c.opt.RunDir, hasOwnTable)
		}
	}
	first.claim.release()
	vacate(usual)
	if id, isRecorded := readIdentity(usual); isRecorded {
		t.Errorf("a clean stop leaves %+v", id)
	}
}

func TestStandaloneDaemonLeavesTheUsualRunDirToTheMember(t *testing.T) {
	usual := t.TempDir()
	opt := Options{ConfigFile: "/b.conf"}
	opt.PIDFile = "/b.pid"
	opt.ChooseRunDir(usual, Standalone)
	if err := errors.Join(os.Mkdir(opt.RunDir, 0o755), opt.identity().recordIn(opt.RunDir, 0o644)); err != nil {
		t.Fatal(err)
	}
	if got := RunDirOf(usual, "/b.conf"); got == usual || got != opt.RunDir || RunDirOf(usual, "/a.conf") != usual {
		t.Errorf("the daemon has %s, and commands use %s", opt.RunDir, got)
	}
}

// memberHost returns the loader of a member that has run once, and has stopped.
func memberHost(t *testing.T) *loader {
	t.Helper()
	l := loaderFor(t, fmt.Sprintf(instance, ""), fmt.Sprintf("mesh {\n cluster_name c\n node_name n\n bind 127.0.0.1\n encrypt_key_file /k\n data_dir %q\n}\n", t.TempDir()))
	l.opt.MeshLater, l.opt.PIDFile = true, "/member.pid"
	if err := l.opt.identity().recordIn(l.opt.defaultDataDir(), 0o600); err != nil {
		t.Fatal(err)
	}
	return l
}

func TestDaemonForAnotherFileIsNotTheMember(t *testing.T) {
	same := fmt.Sprintf(instance, "")
	other := strings.Replace(same, "10.0.0.100", "10.0.0.101", 1)
	for name, c := range map[string]struct {
		text             string
		isApart, isMoved bool
		want             Role
	}{
		"another address":            {text: other, want: Standalone},
		"with its own pid file":      {text: other, isApart: true, want: Standalone},
		"empty, and apart":           {isApart: true, want: Standalone},
		"the member's address":       {text: same, isApart: true, want: Conflicting},
		"the same, by instance":      {text: "instance red\n" + same, want: Conflicting},
		"a copy in its place":        {text: same, want: Member},
		"an empty file in its place": {want: Member},
		"the file was moved":         {text: other, isMoved: true, want: Member},
	} {
		member := memberHost(t)
		opt := member.opt
		if got := opt.Membership(true).Role; got != Member {
			t.Errorf("the member has the role %d", got)
		}
		opt.ConfigFile, opt.PIDFile = filepath.Join(t.TempDir(), "app.conf"), "/app.pid"
		if err := os.WriteFile(opt.ConfigFile, []byte(c.text), 0o644); err != nil {
			t.Fatal(err)
		}
		if c.isMoved {
			os.Remove(member.opt.ConfigFile)
		}
		if got := opt.Membership(c.isApart); got.Role != c.want || (got.Err() != nil) != (c.want == Conflicting) {
			t.Errorf("%s: got %+v, want the role %d", name, got, c.want)
		}
	}
}

func TestUnrecordedMemberStaysAMember(t *testing.T) {
	for name, c := range map[string]struct {
		finding roleFinding
		want    Role
	}{
		"upgraded beside an unused default file": {roleFinding{isApart: true, hadMember: true}, Member},
		"the default file matches the push":      {roleFinding{isApart: true, hadMember: true, matchesPush: true}, Standalone},
		"both files match the push":              {roleFinding{isApart: true, hadMember: true, matchesPush: true, sharesAddress: true}, Member},
		"no member has run yet":                  {roleFinding{isApart: true}, Standalone},
	} {
		if got := c.finding.role(); got != c.want {
			t.Errorf("%s: got the role %d, want %d", name, got, c.want)
		}
	}
}

func TestOnlyOneDaemonUsesADataDir(t *testing.T) {
	l := memberHost(t)
	dir := l.opt.defaultDataDir()
	var first, second dataDirLocks
	if err := errors.Join(first.lock(dir, time.Millisecond), first.lock(dir, time.Millisecond)); err != nil {
		t.Fatal(err)
	}
	if err := second.lock(dir, time.Millisecond); !errors.Is(err, guardian.ErrRunning) {
		t.Errorf("the second daemon got %v", err)
	}
	l.dataDirs = &second
	if m, err := l.mesh(&guardian.Version{}); m != nil || err != nil {
		t.Errorf("a reload of the second daemon finds the mesh %+v, or fails with %v", m, err)
	}
	if _, err := l.read(nil); !errors.Is(err, guardian.ErrRunning) {
		t.Errorf("a start of the second daemon got %v", err)
	}
}
