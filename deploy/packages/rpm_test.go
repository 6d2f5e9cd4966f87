package main

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/rpmpack"
)

// system is a root directory with rpm's database, a shell, and a systemd that is not
// running.
type system struct {
	t    *testing.T
	root string
}

func newSystem(t *testing.T) *system {
	t.Helper()
	s := &system{t: t, root: t.TempDir()}
	for _, dir := range []string{"dev", "run", "tmp", "usr/bin", "usr/lib", "usr/lib64", "usr/lib/systemd/system", "etc/systemd/system", "var/lib/rpm"} {
		if err := os.MkdirAll(filepath.Join(s.root, dir), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	for _, dir := range []string{"bin", "lib", "lib64"} {
		if err := os.Symlink("usr/"+dir, filepath.Join(s.root, dir)); err != nil {
			t.Fatal(err)
		}
	}
	for _, program := range []string{"sh", "rm", "cat", "systemctl"} {
		path, err := exec.LookPath(program)
		if err != nil {
			s.lacks(err)
		}
		s.write("usr/bin/"+program, s.read(path), 0o755)
		libraries, err := exec.Command("ldd", path).Output()
		if err != nil {
			s.lacks(err)
		}
		for word := range strings.FieldsSeq(string(libraries)) {
			if strings.HasPrefix(word, "/") {
				s.write(word, s.read(word), 0o755)
			}
		}
	}
	return s
}

// lacks skips a test whose prerequisite is missing, or fails it if HA_REQUIRE is "all".
func (s *system) lacks(err error) {
	s.t.Helper()
	if os.Getenv("HA_REQUIRE") == "all" {
		s.t.Fatal(err)
	}
	s.t.Skip(err)
}

func (s *system) read(path string) string {
	s.t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		s.t.Fatal(err)
	}
	return string(data)
}

func (s *system) write(path, text string, mode fs.FileMode) {
	s.t.Helper()
	path = filepath.Join(s.root, path)
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), mode)); err != nil {
		s.t.Fatal(err)
	}
}

// rpm runs rpm in the system, and returns its output and that of the package's scripts.
func (s *system) rpm(args ...string) string {
	s.t.Helper()
	argv := append([]string{"rpm", "--root", s.root, "--dbpath", "/var/lib/rpm"}, args...)
	if args[0] != "-q" {
		argv = append(argv, "--nodeps") // no package owns the system's shell
	}
	if os.Getuid() != 0 {
		argv = append([]string{"unshare", "--map-root-user"}, argv...)
	}
	out, err := exec.Command(argv[0], argv[1:]...).CombinedOutput()
	if err != nil {
		s.t.Fatalf("%v: %v\n%s", args, err, out)
	}
	return string(out)
}

// has checks which of the paths exist.
func (s *system) has(want map[string]bool) {
	s.t.Helper()
	for path, there := range want {
		if _, err := os.Lstat(filepath.Join(s.root, path)); (err == nil) != there {
			s.t.Errorf("%s exists: %t, want %t", path, err == nil, there)
		}
	}
}

const (
	nextBoot = "/etc/systemd/system/multi-user.target.wants/keepmesh.service"
	service  = "/usr/lib/systemd/system/keepmesh.service"
	// The files of the operator.
	lbConf, meshConf = "/etc/keepalived/keepalived.conf", "/etc/keepmesh/mesh.conf"
)

// The lifecycle of the rpm in a separate root: the installed files and messages, an upgrade that
// leaves the service as it is, and a removal that keeps the configuration.
func TestRPMIsInstalledUpgradedAndRemoved(t *testing.T) {
	if _, err := exec.LookPath("rpm"); err != nil {
		(&system{t: t}).lacks(err)
	}
	s := newSystem(t)
	packages := map[string]string{}
	for _, version := range []string{"1.2.3", "1.10.0"} {
		packages[version] = filepath.Join(t.TempDir(), "keepmesh.rpm")
		if err := os.WriteFile(packages[version], builtAs(t, version, "rpm")["keepmesh-"+version+"-1.x86_64.rpm"], 0o600); err != nil {
			t.Fatal(err)
		}
	}

	if said := s.rpm("-i", "--ignorearch", packages["1.2.3"]); !strings.Contains(said, "write /etc/keepalived/keepalived.conf") || !strings.Contains(said, "systemctl enable --now keepmesh") {
		t.Errorf("it does not say what to do: %s", said)
	}
	s.rpm("-V", "keepmesh") // owners, modes and contents match the package
	for path, mode := range installed("/usr/share/zsh/site-functions/_keepmesh") {
		st, err := os.Stat(filepath.Join(s.root, path))
		if err != nil {
			t.Error(err)
		} else if got := int64(st.Mode().Perm()); got != mode {
			t.Errorf("%s has mode %o, want %o", path, got, mode)
		}
	}
	s.has(map[string]bool{nextBoot: true, lbConf: false}) // as the presets of this systemd say

	if got := s.rpm("-q", "--requires", "keepmesh"); !strings.Contains(got, "/bin/sh") {
		t.Errorf("it requires only %s", got)
	}
	if got := s.rpm("-q", "--qf", "[%{FILEFLAGS:fflags} %{FILENAMES}\n]", "keepmesh"); !strings.Contains(got, "cn /etc/ufw/") {
		t.Errorf("an upgrade would replace an edited file:\n%s", got)
	}

	s.write(lbConf, "global_defs {\n}\n", 0o644)
	s.write(meshConf, "mesh {\n}\n", 0o644)
	if err := os.Remove(filepath.Join(s.root, nextBoot)); err != nil {
		t.Fatal(err)
	}
	s.rpm("-U", "--ignorearch", packages["1.10.0"])
	if got := s.rpm("-q", "--qf", "%{VERSION}", "keepmesh"); !strings.HasSuffix(got, "1.10.0") {
		t.Errorf("after the upgrade it is %s", got)
	}
	s.rpm("-V", "keepmesh")
	s.has(map[string]bool{nextBoot: false, service: true, lbConf: true, meshConf: true})

	s.rpm("-e", "keepmesh")
	s.has(map[string]bool{service: false, "/usr/bin/keepmesh": false, "/usr/share/doc/keepmesh": false, lbConf: true, meshConf: true})

	s.write("/usr/lib/systemd/system/keepalived.service", "[Service]\nExecStart=/usr/sbin/keepalived\n", 0o644)
	if said := s.rpm("-i", "--ignorearch", packages["1.10.0"]); !strings.Contains(said, "keepmesh takeover") {
		t.Errorf("next to keepalived it does not say how to migrate: %s", said)
	}
	s.has(map[string]bool{nextBoot: false, service: true})
	s.rpm("-e", "keepmesh")
	s.has(map[string]bool{"/usr/lib/systemd/system/keepalived.service": true, meshConf: true})
}

// keepalivedRPM writes a package that owns keepalived.conf as the one of RHEL does, and returns its path.
func keepalivedRPM(t *testing.T) string {
	t.Helper()
	pkg, err := rpmpack.NewRPM(rpmpack.RPMMetaData{Name: "keepalived", Version: "2.2.8", Release: "1", Arch: "noarch", OS: "linux"})
	if err != nil {
		t.Fatal(err)
	}
	pkg.AddFile(rpmpack.RPMFile{Name: lbConf, Body: []byte("# sample\n"), Mode: 0o644, Owner: "root", Group: "root", Type: rpmpack.ConfigFile | rpmpack.NoReplaceFile})
	pkg.AddPostin("[ $1 != 1 ] || systemctl --no-reload preset keepalived.service || :") // as %systemd_post does
	pkg.AddPreun("systemctl --no-reload disable keepalived.service || :")                // as %systemd_preun does
	var data bytes.Buffer
	name := filepath.Join(t.TempDir(), "keepalived.rpm")
	if err := errors.Join(pkg.Write(&data), os.WriteFile(name, data.Bytes(), 0o600)); err != nil {
		t.Fatal(err)
	}
	return name
}

// The operator's keepalived.conf survives the switch, the way back, and the removal of keepalived.
func TestRemovingKeepalivedKeepsItsConfiguration(t *testing.T) {
	if _, err := exec.LookPath("rpm"); err != nil {
		(&system{t: t}).lacks(err)
	}
	s := newSystem(t)
	keepalived, keepmesh := keepalivedRPM(t), filepath.Join(t.TempDir(), "keepmesh.rpm")
	if err := os.WriteFile(keepmesh, builtAs(t, "1.2.3", "rpm")["keepmesh-1.2.3-1.x86_64.rpm"], 0o600); err != nil {
		t.Fatal(err)
	}
	const edited = "vrrp_instance VI_1 {\n}\n"
	s.rpm("-i", keepalived)
	s.write(lbConf, edited, 0o600)
	for _, step := range [][]string{
		{"-i", "--ignorearch", keepmesh}, {"-e", "keepmesh"}, {"-i", "--ignorearch", keepmesh},
		{"-e", "keepalived"}, {"-U", "--force", "--ignorearch", keepmesh}, {"-i", keepalived}, {"-e", "keepalived"}, {"-e", "keepmesh"},
	} {
		s.rpm(step...)
		if got, err := os.ReadFile(filepath.Join(s.root, lbConf)); string(got) != edited {
			t.Fatalf("after rpm %s, keepalived.conf has %q (%v)", step, got, err)
		}
	}
}

func TestRemovingKeepalivedKeepsTheSwitchedUnitEnabled(t *testing.T) {
	if _, err := exec.LookPath("rpm"); err != nil {
		(&system{t: t}).lacks(err)
	}
	s := newSystem(t)
	s.write("/keepmesh.rpm", string(builtAs(t, "1.2.3", "rpm")["keepmesh-1.2.3-1.x86_64.rpm"]), 0o600)
	s.rpm("-i", "--ignorearch", keepalivedRPM(t), s.root+"/keepmesh.rpm")
	s.write("/etc/systemd/system/keepalived.service", "[Install]\nWantedBy=multi-user.target\n", 0o644)
	s.write("/etc/systemd/system/keepalived.service.d/zz-keepmesh.conf", "[Service]\n", 0o644)
	if out, err := exec.Command("systemctl", "--root", s.root, "enable", "keepalived").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	s.rpm("-e", "keepalived")
	s.has(map[string]bool{"/etc/systemd/system/multi-user.target.wants/keepalived.service": true, "/run/keepmesh.enabled": false})
}

// Installing keepalived applies the distribution's preset, which must not decide whether keepmesh starts.
func TestInstallingKeepalivedKeepsTheBootStateOfTheSwitchedUnit(t *testing.T) {
	if _, err := exec.LookPath("rpm"); err != nil {
		(&system{t: t}).lacks(err)
	}
	const attached = "/etc/systemd/system.attached/"
	s := newSystem(t)
	s.write("/keepmesh.rpm", string(builtAs(t, "1.2.3", "rpm")["keepmesh-1.2.3-1.x86_64.rpm"]), 0o600)
	s.rpm("-i", "--ignorearch", s.root+"/keepmesh.rpm")
	s.write(attached+"keepalived.service", "[Install]\nWantedBy=multi-user.target\n", 0o644)
	if err := os.Symlink(attached+"keepalived.service", s.root+attached+"keepmesh.service"); err != nil {
		t.Fatal(err)
	}
	keepalived := keepalivedRPM(t)
	for operator, preset := range map[string]string{"enable": "disable", "disable": "enable"} {
		s.write("/usr/lib/systemd/system-preset/99-default.preset", preset+" *\n", 0o644)
		if out, err := exec.Command("systemctl", "--root", s.root, operator, "keepalived").CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		for _, step := range [][]string{{"-i", keepalived}, {"-e", "keepalived"}} {
			s.rpm(step...)
			s.has(map[string]bool{"/etc/systemd/system/multi-user.target.wants/keepalived.service": operator == "enable", "/run/keepmesh.boot": false})
		}
	}
}
