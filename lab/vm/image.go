package vm

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/keepmesh/keepmesh/lab/script"
)

// required maps the programs that every guest needs to their Debian packages.
var required = map[string]string{
	"dash":       "dash",
	"ip":         "iproute2",
	"nft":        "nftables",
	"ipvsadm":    "ipvsadm",
	"keepalived": "keepalived",
}

// optional lists optional programs and files, which a guest gets if the machine has them.
var (
	optional = []string{
		"bridge", "ss", "tc", "tcpdump", "ping", "genhash", "conntrack", "kill", "ps",
		"cat", "sleep", "true", "false", "ls", "env", "date", "touch", "rm", "mkdir", "echo", "id", "logger", "sed", "grep",
	}
	optionalFiles = []string{
		"/etc/protocols", "/etc/services", "/etc/ssl/openssl.cnf", "/etc/iproute2", "/usr/share/iproute2",
		"/usr/share/doc/keepalived/samples",
	}
)

const (
	passwd = "root:x:0:0:root:/root:/bin/sh\nnobody:x:65534:65534:nobody:/nonexistent:/usr/sbin/nologin\n" +
		"keepalived_script:x:990:990::/nonexistent:/usr/sbin/nologin\n"
	group = "root:x:0:\nnogroup:x:65534:\nkeepalived_script:x:990:\n"
	hosts = "127.0.0.1 localhost\n::1 localhost\n"
)

// systemPath is the PATH in the guest, and where its programs are looked up on the machine.
const systemPath = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

// job is the work for the guest's init.
type job struct {
	Argv []string
	Dir  string
	Env  []string
	Keep string
}

// jobFile is where the init reads its job.
const jobFile = "/etc/keepmesh-vm.json"

func writeImage(ctx context.Context, name string, p *platform, opts Options) {
	f := script.Must(os.Create(name))
	defer f.Close()
	a := newArchive(f)
	if p.root == "" {
		skeleton(a)
		addMachinePrograms(ctx, a, p.kernel, opts.Tools)
	} else {
		a.addRoot(p.root)
		skeleton(a)
		a.file("/init", opts.Argv[0])
	}
	for _, name := range slices.Concat(opts.Argv[:1], opts.Copy) {
		a.add(name)
	}
	writeModules(a, p.kernel)
	env := append([]string{"PATH=" + systemPath, "HOME=/root", "LC_ALL=C", InsideVariable + "=1"}, opts.Env...)
	a.text(jobFile, string(script.Must(json.Marshal(job{Argv: opts.Argv, Dir: opts.Dir, Env: env, Keep: opts.Keep}))))
	a.dir(opts.Dir)
	script.Check(a.close())
}

// addMachinePrograms copies this program as the init, and the machine's tools with their libraries.
func addMachinePrograms(ctx context.Context, a *archive, k Kernel, tools []string) {
	self := script.Must(os.Executable())
	a.file("/init", self)
	a.file("/usr/sbin/modprobe", k.Kmod) // kmod acts on the name that it is called by
	a.symlink("/usr/bin/sh", "dash")
	// The first keepalived in PATH may be the reference version from .ci/oracle.
	if first, err := exec.LookPath("keepalived"); err == nil && !slices.Contains(strings.Split(systemPath, ":"), filepath.Dir(first)) {
		a.file("/usr/sbin/keepalived", first)
		a.libraries(ctx, first)
	}
	programs := requiredPrograms(tools)
	for _, name := range optional {
		if file := find(name); file != "" {
			programs = append(programs, file)
		}
	}
	files := slices.Clone(programs)
	for _, name := range optionalFiles {
		if _, err := os.Stat(name); err == nil {
			files = append(files, name)
		}
	}
	for _, name := range files {
		a.add(name)
	}
	for _, program := range append(programs, self, k.Kmod) {
		a.libraries(ctx, program)
	}
}

// skeleton writes the directories and the files of /etc that every guest has. If the machine's /bin
// is a link to /usr/bin, so is the guest's.
func skeleton(a *archive) {
	for _, dir := range []string{"/bin", "/sbin", "/lib", "/lib64"} {
		if target, err := os.Readlink(dir); err == nil {
			a.dir("/" + strings.TrimPrefix(target, "/"))
			a.symlink(dir, target)
		}
	}
	for _, dir := range []string{"/proc", "/sys", "/dev", "/run", "/etc", "/root", "/var/lib", "/var/log", "/usr/sbin", "/usr/local/bin", "/usr/local/sbin"} {
		a.dir(dir)
	}
	a.console()
	a.entry("/tmp", typeDir|0o1777, 0, nil)
	a.entry("/var/tmp", typeDir|0o1777, 0, nil)
	a.symlink("/var/run", "/run")
	a.text("/etc/passwd", passwd)
	a.text("/etc/group", group)
	a.text("/etc/hosts", hosts)
	a.text("/etc/hostname", "vm\n")
}

// requiredPrograms finds the programs in required, and those named in more.
func requiredPrograms(more []string) (files []string) {
	var missing []string
	names := append(slices.Sorted(maps.Keys(required)), more...)
	for _, name := range names {
		if file := find(name); file != "" {
			files = append(files, file)
			continue
		}
		pkg := required[name]
		if pkg == "" {
			pkg = "(that has " + name + ")"
		}
		missing = append(missing, pkg)
	}
	if missing != nil {
		script.Check(fmt.Errorf("a guest needs programs of packages that are not installed: %s", strings.Join(missing, " ")))
	}
	return files
}

// find returns the file of a program, which may be given by its absolute path.
func find(name string) string {
	if path.IsAbs(name) {
		if _, err := os.Stat(name); err != nil {
			return ""
		}
		return name
	}
	for dir := range strings.SplitSeq(systemPath, ":") {
		file := filepath.Join(dir, name)
		if info, err := os.Stat(file); err == nil && info.Mode().IsRegular() && info.Mode()&0o111 != 0 {
			return file
		}
	}
	return ""
}

// add copies a file, or a directory recursively. A symbolic link stays a link, and its target is
// copied too.
func (a *archive) add(name string) {
	err := filepath.WalkDir(name, func(file string, d fs.DirEntry, err error) error {
		return script.Attempt(func() {
			script.Check(err)
			real, parent := script.Must(filepath.EvalSymlinks(file)), script.Must(filepath.EvalSymlinks(filepath.Dir(file)))
			switch info := script.Must(os.Stat(real)); {
			case info.IsDir() && d.IsDir():
				a.dir(real)
			case info.Mode().IsRegular():
				a.file(real, real)
				if canonical := filepath.Join(parent, filepath.Base(file)); canonical != real {
					a.symlink(canonical, real)
				}
			}
		})
	})
	script.Checkf(err, "copying %s into the guest", name)
}

// libraries adds the libraries that the dynamic loader lists for a program.
func (a *archive) libraries(ctx context.Context, file string) {
	out, err := exec.CommandContext(ctx, "ldd", file).Output()
	if _, ok := errors.AsType[*exec.ExitError](err); ok {
		return // a static program or a script
	}
	script.Checkf(err, "listing the libraries of %s with ldd", file)
	for word := range strings.FieldsSeq(string(out)) {
		if path.IsAbs(word) && !a.has(word) {
			a.add(word)
		}
	}
}

// moduleDirs are the kernel module directories that a guest gets, with their dependencies. It
// has no disk or network card, so these are only the network stack and the algorithms that it uses.
var moduleDirs = []string{
	"kernel/net/", "kernel/drivers/net/", "kernel/crypto/", "kernel/lib/", "kernel/arch/x86/crypto/",
}

// writeModules puts the modules into the image, and the files by which modprobe finds them.
func writeModules(a *archive, k Kernel) {
	files := script.Must(filepath.Glob(filepath.Join(k.Modules, "modules.*")))
	deps := script.Must(os.ReadFile(filepath.Join(k.Modules, "modules.dep")))
	for line := range strings.Lines(string(deps)) { // FILE: DEPENDENCIES
		if slices.ContainsFunc(moduleDirs, func(dir string) bool { return strings.HasPrefix(line, dir) }) {
			for file := range strings.FieldsSeq(strings.Replace(line, ":", "", 1)) {
				files = append(files, filepath.Join(k.Modules, file))
			}
		}
	}
	for _, file := range files {
		a.file("/lib/modules/"+k.Version+strings.TrimPrefix(file, k.Modules), file)
	}
}
