package launch

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/process/guardian"
)

func TestOnlyADaemonForOtherWorkGetsItsOwnRunDir(t *testing.T) {
	usual := filepath.Join(t.TempDir(), "keepmesh")
	first := Options{ConfigFile: "/a.conf", NoLVS: true,
		PIDFile: "/a.pid"}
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
		c.opt.PIDFile, c.opt.Given.PIDFile = c.pidFile, c.pidFile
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
	opt := Options{ConfigFile: "/b.conf",
		PIDFile: "/b.pid"}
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

func writeConfig(t *testing.T, text string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "app.conf")
	if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	return file
}

func TestOnlyADaemonThatIsSetApartIsNotTheMember(t *testing.T) {
	same := fmt.Sprintf(instance, "")
	other := strings.Replace(same, "10.0.0.100", "10.0.0.101", 1)
	for name, c := range map[string]struct {
		text  string
		given Given
		want  Role
	}{
		"another address":            {other, Given{}, Member},
		"a copy":                     {same, Given{}, Member},
		"an empty file":              {"", Given{}, Member},
		"the member's pid file":      {other, Given{PIDFile: "/member.pid"}, Member},
		"the member's run directory": {other, Given{RunDir: "/"}, Member},
		"its own pid file":           {other, Given{PIDFile: "/app.pid"}, Standalone},
		"its own run directory":      {"", Given{RunDir: "/app"}, Standalone},
		"its own namespace":          {same, Given{Namespace: "app"}, Standalone},
		"the member's address":       {same, Given{PIDFile: "/app.pid"}, Conflicting},
		"the same, by instance":      {"instance red\n" + same, Given{}, Conflicting},
	} {
		opt := memberHost(t).opt
		opt.Given = c.given
		if got := opt.Membership().Role; got != Member {
			t.Errorf("%s: the member has the role %d", name, got)
		}
		opt.ConfigFile = writeConfig(t, c.text)
		if got := opt.Membership(); got.Role != c.want || (got.Err() != nil) != (c.want == Conflicting) {
			t.Errorf("%s: got %+v, want the role %d", name, got, c.want)
		}
	}
}

func TestMemberWithAPIDFileStaysTheMemberAfterATrialRun(t *testing.T) {
	trial := memberHost(t)
	service := trial.opt
	service.Given.PIDFile = service.PIDFile
	trial.opt.ConfigFile, trial.opt.PIDFile = writeConfig(t, ""), "/run/keepmesh/keepmesh.pid"
	trial.dataDirs = new(dataDirLocks)
	if err := trial.claimDataDir(&config.Mesh{DataDir: service.defaultDataDir()}); err != nil {
		t.Fatal(err)
	}
	if got := service.Membership().Role; got != Member {
		t.Errorf("the service has the role %d", got)
	}
}

func TestDaemonWithoutOptionsRunsOnlyBesideASecondDaemon(t *testing.T) {
	text := fmt.Sprintf(instance, "")
	for name, c := range map[string]struct {
		firstPIDFile, firstText string
		isSibling               bool
	}{
		"the other command's default":  {"/run/keepalived.pid", "", false},
		"a second daemon was faster":   {"/run/app.pid", "", true},
		"a named daemon was faster":    {"/run/keepalived.pid", "instance app\n", true},
		"a copy of that daemon's file": {"/run/app.pid", text, false},
	} {
		usual := filepath.Join(t.TempDir(), "keepmesh")
		first, next := Options{ConfigFile: writeConfig(t, c.firstText)}, Options{ConfigFile: writeConfig(t, text)}
		first.PIDFile, next.PIDFile = c.firstPIDFile, usual+"/keepmesh.pid"
		first.ChooseRunDir(usual, Member)
		next.ChooseRunDir(usual, Member)
		if (next.RunDir != usual) != c.isSibling {
			t.Errorf("%s: got %s", name, next.RunDir)
		}
		first.claim.release()
	}
}

func TestVRRPDaemonRunsBesideTheCheckersOfItsFile(t *testing.T) {
	usual, file := filepath.Join(t.TempDir(), "keepmesh"), writeConfig(t, fmt.Sprintf(instance, ""))
	first, next := Options{ConfigFile: file, NoVRRP: true}, Options{ConfigFile: file, NoLVS: true}
	first.PIDFile, next.PIDFile = "/run/lvs.pid", "/run/keepalived.pid"
	first.ChooseRunDir(usual, Member)
	defer first.claim.release()
	if next.ChooseRunDir(usual, Member); next.RunDir == usual {
		t.Error("it is refused")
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
		c.finding.bothServe = true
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
