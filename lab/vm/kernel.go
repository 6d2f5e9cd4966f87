package vm

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/keepmesh/keepmesh/lab/script"
)

// kernelPackage depends on the newest kernel of its kind.
const kernelPackage = "linux-image-cloud-amd64"

// CacheVariable names the directory for kernels, instead of the repository's .cache/vm.
const CacheVariable = "KEEPMESH_VM_CACHE"

// Kernel is a kernel with its modules, unpacked.
type Kernel struct {
	Version string // as uname -r says
	Image   string // path of the bootable file
	Modules string // path of the directory lib/modules/VERSION
	Kmod    string // path of the program that is modprobe and depmod
}

// CacheDir returns the directory with the kernels and the locks of running guests.
func CacheDir() (string, error) {
	if dir := os.Getenv(CacheVariable); dir != "" {
		return filepath.Abs(dir)
	}
	dir, err := os.Getwd()
	if err != nil {
		return "", err
	}
	for at := dir; ; at = filepath.Dir(at) {
		if _, err := os.Stat(filepath.Join(at, "go.mod")); err == nil {
			return filepath.Join(at, ".cache", "vm"), nil
		}
		if at == filepath.Dir(at) {
			break
		}
	}
	base, err := os.UserCacheDir()
	return filepath.Join(base, "keepmesh-vm"), err
}

// FindKernel returns the newest cloud kernel that apt offers, from the cache or by download. If apt
// fails, it falls back to any cached kernel.
func FindKernel(ctx context.Context, cache string) (Kernel, error) {
	var dir string
	err := script.Attempt(func() {
		pkg := newestKernel(ctx)
		dir = filepath.Join(cache, strings.ReplaceAll(pkg, "=", "_")+"_kmod")
		if _, missing := os.Stat(dir); missing != nil {
			download(ctx, pkg, dir)
		}
	})
	if err == nil {
		return openKernel(dir)
	}
	old, _ := filepath.Glob(filepath.Join(cache, "linux-image-*_kmod"))
	for _, dir := range old {
		if k, openErr := openKernel(dir); openErr == nil {
			return k, nil
		}
	}
	return Kernel{}, fmt.Errorf("no kernel for the virtual machine: %w: on Debian or Ubuntu run `apt-get update` first", err)
}

// newestKernel asks apt for PACKAGE=VERSION.
func newestKernel(ctx context.Context) string {
	kernel := kernelDependency(kernelPackage, tool(ctx, "", "apt-cache", "depends", kernelPackage))
	version := regexp.MustCompile(`(?m)^\s*Candidate: (.*?)\s*$`).FindStringSubmatch(tool(ctx, "", "apt-cache", "policy", kernel))
	if version == nil || version[1] == "(none)" {
		script.Check(fmt.Errorf("apt-cache offers no version of %s", kernel))
	}
	return kernel + "=" + version[1]
}

// kernelDependency finds the kernel in the output of `apt-cache depends` for a metapackage.
func kernelDependency(metapackage, depends string) string {
	match := regexp.MustCompile(`(?m)^\s*Depends: (linux-image-.*?)\s*$`).FindStringSubmatch(depends)
	if match == nil {
		script.Check(fmt.Errorf("apt-cache names no dependency of %s", metapackage))
	}
	return match[1]
}

// download fetches and unpacks PACKAGE=VERSION and kmod. dir appears only when it is complete.
func download(ctx context.Context, pkg, dir string) {
	script.Check(os.MkdirAll(filepath.Dir(dir), 0o755))
	temp := script.Must(os.MkdirTemp(filepath.Dir(dir), "download-"))
	defer os.RemoveAll(temp)
	// apt would warn that its sandbox user cannot write here.
	tool(ctx, temp, "apt-get", "-qq", "-o", "APT::Sandbox::User=root", "download", pkg, "kmod")
	debs, err := filepath.Glob(filepath.Join(temp, "*.deb"))
	if err != nil || len(debs) != 2 {
		script.Check(fmt.Errorf("apt-get download %s left %d files", pkg, len(debs)))
	}
	for _, deb := range debs {
		tool(ctx, temp, "dpkg-deb", "-x", deb, "tree")
	}
	tree := filepath.Join(temp, "tree")
	indexModules(ctx, temp, tree, script.Must(openKernel(tree)).Kmod)
	if err := os.Rename(tree, dir); err != nil {
		if _, missing := os.Stat(dir); missing != nil { // else another process was faster
			script.Check(err)
		}
	}
}

// indexModules runs depmod for an unpacked kernel. It creates a link in temp.
func indexModules(ctx context.Context, temp, tree, kmod string) {
	depmod := filepath.Join(temp, "depmod")
	script.Check(os.Symlink(kmod, depmod))
	if _, err := os.Stat(filepath.Join(tree, "lib")); err != nil { // depmod may look only there
		script.Check(os.Symlink("usr/lib", filepath.Join(tree, "lib")))
	}
	tool(ctx, temp, depmod, "-b", tree, script.Must(openKernel(tree)).Version)
}

func openKernel(dir string) (Kernel, error) {
	images, err := filepath.Glob(filepath.Join(dir, "boot", "vmlinuz-*"))
	if len(images) == 0 { // a kernel that is split into several packages keeps it among its modules
		images, err = filepath.Glob(filepath.Join(dir, "usr/lib/modules/*/vmlinuz"))
	}
	if err != nil || len(images) != 1 {
		return Kernel{}, fmt.Errorf("%s has %d kernels; remove the directory", dir, len(images))
	}
	version, isNamed := strings.CutPrefix(filepath.Base(images[0]), "vmlinuz-")
	if !isNamed {
		version = filepath.Base(filepath.Dir(images[0]))
	}
	k := Kernel{
		Version: version, Image: images[0],
		Modules: belowRootOrUsr(dir, "lib/modules/"+version), Kmod: belowRootOrUsr(dir, "bin/kmod"),
	}
	if _, err := os.Stat(k.Modules); err != nil {
		return Kernel{}, fmt.Errorf("the kernel has no modules; remove the directory %s: %w", dir, err)
	}
	return k, nil
}

// belowRootOrUsr returns the path of a file in unpacked packages. Since Debian 13 it is below /usr.
func belowRootOrUsr(dir, name string) string {
	if _, err := os.Stat(filepath.Join(dir, "usr", name)); err == nil {
		return filepath.Join(dir, "usr", name)
	}
	return filepath.Join(dir, name)
}

// tool runs a program on the machine in a directory, and returns its output.
func tool(ctx context.Context, dir string, argv ...string) string {
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "LC_ALL=C")
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		script.Check(fmt.Errorf("%s: %w: %s", strings.Join(argv, " "), err, strings.TrimSpace(stderr.String())))
	}
	return string(out)
}
