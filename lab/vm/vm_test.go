package vm

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/keepmesh/keepmesh/lab/script"
	"github.com/keepmesh/keepmesh/lab/slow"
)

// roleVariable tells this binary, inside a guest, what to do there.
const roleVariable = "KEEPMESH_VM_TEST_ROLE"

func TestMain(m *testing.M) {
	Main()
	switch os.Getenv(roleVariable) {
	case "":
		os.Exit(m.Run())
	case "look":
		os.Exit(look())
	case "panic":
		fmt.Println("about to panic")
		_ = os.WriteFile("/proc/sysrq-trigger", []byte("c"), 0)
		os.Exit(0)
	}
}

// kept are the files that are copied back from a guest.
var kept = map[string]string{"a": "\x00\r\n\xff", "deep/b": strings.Repeat("end\n", 10000), "empty": ""}

// look prints what a test would see in the guest, and exits with 3.
func look() int {
	dir, _ := os.Getwd()
	data, err := os.ReadFile("testdata/given")
	fmt.Println("in", dir, "inside", os.Getenv(InsideVariable), "given", strings.TrimSpace(string(data)), err)
	for _, argv := range [][]string{
		{"sh", "-c", "echo kernel $(cat /proc/sys/kernel/osrelease)"},
		{"ipvsadm", "-A", "-t", "192.0.2.1:80", "-s", "wrr"},
		{"ipvsadm", "-Sn"},
		{"ip", "link", "add", "red", "type", "vrf", "table", "10"},
		{"ip", "link", "add", "wire", "type", "dummy"},
		{"ip", "link", "add", "link", "wire", "name", "tagged", "type", "vlan", "id", "7"},
		{"modprobe", "nosuchmodule"},
		{"modprobe", "-q", "--", "net-pf-16-proto-6"},
	} {
		out, err := exec.Command(argv[0], argv[1:]...).CombinedOutput()
		fmt.Printf("%v: %v: %s\n", argv, err, bytes.TrimSpace(out))
	}
	for name, text := range kept {
		name = filepath.Join("testdata", "kept", name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(name), 0o755), os.WriteFile(name, []byte(text), 0o644)); err != nil {
			fmt.Println(err)
		}
	}
	return 3
}

// inGuest runs this binary in a role.
func inGuest(t *testing.T, role, dir string) (int, string, error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 4*time.Minute)
	defer cancel()
	if err := Check(ctx); err != nil {
		if os.Getenv("HA_REQUIRE") == "all" {
			t.Fatal(err)
		}
		t.Skip(err)
	}
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	var out bytes.Buffer
	code, err := Boot(ctx, Options{
		Argv: []string{self}, Dir: dir, Env: []string{roleVariable + "=" + role}, Timeout: time.Minute,
		Copy: []string{filepath.Join(dir, "testdata")}, Keep: filepath.Join(dir, "testdata", "kept"), Output: &out,
	})
	return code, out.String(), err
}

func TestProgramSeesTheGuest(t *testing.T) {
	slow.Test(t)
	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, "testdata"), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "testdata", "given"), []byte("file\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	code, out, err := inGuest(t, "look", dir)
	if err != nil || code != 3 {
		t.Errorf("the program exited with %d, %v; want its own code 3", code, err)
	}
	for _, want := range []string{
		"in " + dir + " inside 1 given file <nil>\n",
		"-cloud-amd64\n",
		"[ipvsadm -A -t 192.0.2.1:80 -s wrr]: <nil>",
		"[ipvsadm -Sn]: <nil>: -A -t 192.0.2.1:80 -s wrr\n",
		"[ip link add red type vrf table 10]: <nil>",
		"type vlan id 7]: <nil>",
		"[modprobe nosuchmodule]: exit status 1: modprobe: FATAL: Module nosuchmodule not found",
	} {
		if !strings.Contains(out, want) {
			t.Errorf("the output lacks %q", want)
		}
	}
	for name, want := range kept {
		if got, err := os.ReadFile(filepath.Join(dir, "testdata", "kept", name)); err != nil || string(got) != want {
			t.Errorf("%s came back with %d bytes, %v; want %d", name, len(got), err, len(want))
		}
	}
	if t.Failed() {
		t.Log(out)
	}
}

func TestDeadGuestIsAnError(t *testing.T) {
	slow.Test(t)
	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, "testdata"), 0o755); err != nil {
		t.Fatal(err)
	}
	code, out, err := inGuest(t, "panic", dir)
	if err == nil || !strings.Contains(err.Error(), "died before the program exited") {
		t.Errorf("a panic of the guest gives %d, %v", code, err)
	}
	if !strings.Contains(out, "about to panic") || !strings.Contains(out, "sysrq") {
		t.Errorf("the output does not say why the guest died:\n%s", out)
	}
}

func TestArchiveFollowsTheCpioFormat(t *testing.T) {
	var buf bytes.Buffer
	a := newArchive(&buf)
	a.text("/etc/deep/hosts", "localhost\n")
	a.text("/etc/deep/hosts", "second writes are dropped")
	a.symlink("/sh", "dash")
	a.console()
	if err := a.close(); err != nil {
		t.Fatal(err)
	}
	got := members(t, buf.Bytes())
	want := []string{
		"etc 40755", "etc/deep 40755", `etc/deep/hosts 100644 "localhost\n"`, `sh 120777 "dash"`,
		"dev 40755", "dev/console 20600 5:1",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

// members reads a newc archive by the layout of cpio(5), independently of the
// code that wrote it.
func members(t *testing.T, data []byte) []string {
	t.Helper()
	var list []string
	for at := 0; ; {
		var f [13]int
		if string(data[at:at+6]) != "070701" {
			t.Fatalf("no magic at %d", at)
		}
		for i := range f {
			if _, err := fmt.Sscanf(string(data[at+6+8*i:at+14+8*i]), "%x", &f[i]); err != nil {
				t.Fatal(err)
			}
		}
		mode, size, major, minor, nameSize := f[1], f[6], f[9], f[10], f[11]
		name := string(data[at+110 : at+110+nameSize-1])
		body := (at + 110 + nameSize + 3) &^ 3
		at = (body + size + 3) &^ 3
		if name == "TRAILER!!!" {
			return list
		}
		line := fmt.Sprintf("%s %o", name, mode)
		if size > 0 {
			line += fmt.Sprintf(" %q", data[body:body+size])
		}
		if major > 0 {
			line += fmt.Sprintf(" %d:%d", major, minor)
		}
		list = append(list, line)
	}
}

func TestFileThatShrinksIsAnError(t *testing.T) {
	a := newArchive(io.Discard)
	err := script.Attempt(func() { a.entry("/x", typeFile|0o644, 10, strings.NewReader("short")) })
	if !errors.Is(err, io.EOF) {
		t.Errorf("got %v, want an end of file", err)
	}
}
