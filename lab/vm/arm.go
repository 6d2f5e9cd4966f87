package vm

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/keepmesh/keepmesh/lab/script"
)

// armBoard is an emulated ARM machine. Its guest cannot run this machine's programs, so it gets
// armPackages instead.
type armBoard struct {
	debianArch    string
	kernelPackage string
	qemu          string
	machine, cpu  string // values for qemu's -M and -cpu
}

// armBoards has the boards by GOARCH. The arm64 kernel has pages of 16 KiB, like a Raspberry Pi 5.
var armBoards = map[string]armBoard{
	"arm64": {"arm64", "linux-image-6.12-arm64-16k", "qemu-system-aarch64", "virt", "cortex-a76"},
	"arm":   {"armhf", "linux-image-armmp", "qemu-system-arm", "virt,highmem=off", "cortex-a15"},
}

var armPackages = []string{"dash", "iproute2", "kmod"}

// armPlatform downloads the kernel and the programs for a GOARCH, unless they are in the cache.
func armPlatform(ctx context.Context, arch, cache string) platform {
	board, known := armBoards[arch]
	if !known {
		script.Check(fmt.Errorf("no guest has the architecture %q; use amd64, arm64 or arm", arch))
	}
	qemu, err := exec.LookPath(board.qemu)
	script.Checkf(err, "no qemu for ARM on this machine, install qemu-system-arm")
	dir := filepath.Join(cache, board.debianArch)
	if _, err := os.Stat(dir); err != nil {
		board.download(ctx, dir, script.Must(FindKernel(ctx, cache)).Kmod)
	}
	clock := clockArguments()
	processors := "2"
	if clock != nil {
		processors = "1" // with two processors and that clock, the armhf guest does not finish booting
	}
	return platform{
		qemu:   qemu,
		kernel: script.Must(openKernel(filepath.Join(dir, "kernel"))),
		// The board has only one serial port of its own.
		hardware: append(clock,
			"-M", board.machine, "-cpu", board.cpu, "-smp", processors, "-rtc", "base=1970-01-01T00:00:10",
			"-device", "pci-serial-2x,chardev1=output,chardev2=result",
		),
		root: filepath.Join(dir, "root"),
	}
}

// download unpacks the kernel and armPackages below dir, which appears only when it is complete.
func (b *armBoard) download(ctx context.Context, dir, kmod string) {
	temp := script.Must(os.MkdirTemp(filepath.Dir(dir), "download-"))
	defer os.RemoveAll(temp)
	apt := privateApt(ctx, temp, b.debianArch)
	apt("apt-get", "-qq", "download", kernelDependency(b.kernelPackage, apt("apt-cache", "depends", b.kernelPackage)))
	apt(append([]string{"apt-get", "-qq", "install", "--download-only", "--no-install-recommends"}, armPackages...)...)
	for pattern, target := range map[string]string{"*.deb": "tree/kernel", "archives/*.deb": "tree/root"} {
		for _, deb := range script.Must(filepath.Glob(filepath.Join(temp, pattern))) {
			tool(ctx, temp, "dpkg-deb", "-x", deb, target)
		}
	}
	script.Check(os.RemoveAll(filepath.Join(temp, "tree/root/usr/share")))
	indexModules(ctx, temp, filepath.Join(temp, "tree/kernel"), kmod)
	script.Check(os.Rename(filepath.Join(temp, "tree"), dir))
}

// addRoot copies the contents of a directory to the guest's root.
func (a *archive) addRoot(root string) {
	script.Check(filepath.WalkDir(root, func(file string, d fs.DirEntry, err error) error {
		name := strings.TrimPrefix(file, root)
		switch {
		case err != nil:
			return err
		case d.Type() == fs.ModeSymlink:
			a.symlink(name, script.Must(os.Readlink(file)))
		case d.Type().IsRegular():
			a.file(name, file)
		}
		return nil
	}))
}
