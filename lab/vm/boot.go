package vm

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/keepmesh/keepmesh/lab/script"
)

// DefaultMemory is the guest's memory in MiB. Its root file system is a part of it.
const DefaultMemory = 768

// bootAllowance is the boot time that a guest gets in addition to its timeout.
const bootAllowance = 2 * time.Minute

// Options describes the program that a guest runs.
type Options struct {
	Argv    []string      // the program to run, by absolute path; it is copied
	Arch    string        // its GOARCH; default amd64. For another one it must call Main, and Tools is not used
	Dir     string        // its working directory, created if missing
	Env     []string      // its environment, to which PATH, HOME and InsideVariable are added
	Copy    []string      // files and directories to copy to the same absolute path in the guest
	Tools   []string      // more programs of the machine, by name
	Keep    string        // a directory whose files are copied back from the guest; default none
	Memory  int           // MiB; default DefaultMemory
	Timeout time.Duration // from the start of the program; default none
	Output  io.Writer     // of the program and of the kernel
}

// Check returns the reason why this machine cannot run guests, or nil.
func Check(ctx context.Context) error {
	return script.Attempt(func() {
		findPlatform(ctx, "", script.Must(CacheDir()))
		requiredPrograms(nil)
	})
}

// platform is the machine that qemu emulates, and the software for it.
type platform struct {
	qemu     string
	kernel   Kernel
	hardware []string // qemu's arguments, which connect the character devices "output" and "result"
	root     string   // a directory with the guest's programs; if empty, it gets this machine's
}

// findPlatform finds qemu and a kernel for a GOARCH.
func findPlatform(ctx context.Context, arch, cache string) platform {
	if arch != "" && arch != "amd64" {
		return armPlatform(ctx, arch, cache)
	}
	qemu, err := exec.LookPath("qemu-system-x86_64")
	script.Checkf(err, "no qemu on this machine, install qemu-system-x86")
	hardware := []string{"-M", "pc", "-smp", "1", "-serial", "chardev:output", "-serial", "chardev:result"}
	switch accel, _, _ := strings.Cut(os.Getenv(AccelVariable), "="); accel {
	case "", "tcg", "icount":
		hardware = append(hardware, "-accel", "tcg", "-cpu", "Nehalem")
		hardware = append(hardware, clockArguments()...)
	default:
		hardware = append(hardware, "-accel", accel, "-cpu", "max")
	}
	kernel := script.Must(FindKernel(ctx, cache))
	if suite := os.Getenv(SuiteVariable); suite != "" {
		kernel = suiteKernel(ctx, cache, suite, kernel)
	}
	return platform{qemu: qemu, kernel: kernel, hardware: hardware}
}

// clockArguments returns qemu's arguments for a clock that counts instructions, if AccelVariable selects it.
func clockArguments() []string {
	accel, shift, _ := strings.Cut(os.Getenv(AccelVariable), "=")
	if accel != "icount" {
		return nil
	}
	return []string{"-icount", "sleep=off,shift=" + cmp.Or(shift, "1")}
}

// Boot runs a program in its own guest and returns its exit code, or 128 plus the signal number. An
// error means that the program's result is unknown.
func Boot(ctx context.Context, opts Options) (code int, err error) {
	err = script.Attempt(func() { code = boot(ctx, opts) })
	return code, err
}

func boot(ctx context.Context, opts Options) int {
	cache := script.Must(CacheDir())
	p := findPlatform(ctx, opts.Arch, cache)
	defer takeSlot(ctx, cache).Close()
	dir := script.Must(os.MkdirTemp("", "keepmesh-vm-"))
	defer os.RemoveAll(dir)
	initrd, result := filepath.Join(dir, "initrd"), filepath.Join(dir, "result")
	err := script.Attempt(func() { writeImage(ctx, initrd, &p, opts) })
	script.Checkf(err, "creating the guest's root file system")
	if opts.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, opts.Timeout+bootAllowance,
			fmt.Errorf("the guest did not exit within %v", opts.Timeout+bootAllowance))
		defer cancel()
	}
	script.Check(runQemu(ctx, &p, initrd, result, opts))
	return readResult(result, opts.Keep)
}

// runQemu returns when the guest has exited. qemu dies with this process. The parent-death signal
// is tied to the thread that started qemu, so that thread stays locked.
func runQemu(ctx context.Context, p *platform, initrd, result string, opts Options) error {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	memory := cmp.Or(opts.Memory, DefaultMemory)
	args := []string{
		"-m", strconv.Itoa(memory),
		"-display", "none", "-nodefaults", "-no-user-config", "-no-reboot",
		"-kernel", p.kernel.Image, "-initrd", initrd,
		"-append", "console=ttyS0 rdinit=/init panic=-1 oops=panic quiet loglevel=4 no_timer_check mitigations=off random.trust_cpu=on",
		"-chardev", "stdio,id=output", "-chardev", "file,id=result,path=" + result,
	}
	cmd := exec.CommandContext(ctx, p.qemu, append(args, p.hardware...)...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL, Setpgid: true}
	// Keep the output, in case the guest never reports a result.
	var guest, own bytes.Buffer
	cmd.Stdout, cmd.Stderr = io.MultiWriter(opts.Output, &guest), &own
	err := cmd.Run()
	last := guest.String()[max(0, guest.Len()-2000):] + own.String()
	if cause := context.Cause(ctx); cause != nil {
		return fmt.Errorf("%w; its last output was:\n%s", cause, last)
	}
	if err != nil {
		return fmt.Errorf("qemu: %w:\n%s", err, last)
	}
	return nil
}

// AccelVariable selects qemu's accelerator. Emulation is the default, because a machine that is
// itself virtual may have a /dev/kvm on which no guest ever starts. With "icount=N", the guest's
// clock counts 2^N ns for each instruction and skips idle time, so it does not depend on the machine's load.
const AccelVariable = "KEEPMESH_VM_ACCEL"

// readResult reads the result that the guest's init wrote, and writes the files to be kept.
func readResult(file, keep string) int {
	var r result
	if json.Unmarshal(script.Must(os.ReadFile(file)), &r) != nil {
		script.Check(errors.New("the guest died before the program exited; see its last output"))
	}
	for name, data := range r.Files {
		name = filepath.Join(keep, name)
		script.Check(os.MkdirAll(filepath.Dir(name), 0o755))
		script.Check(os.WriteFile(name, data, 0o644))
	}
	return r.Code
}

// guestsAtOnce is how many guests a machine runs side by side.
const guestsAtOnce = 2

// takeSlot waits for one of this machine's guest slots. Closing the file releases it.
func takeSlot(ctx context.Context, cache string) *os.File {
	script.Check(os.MkdirAll(cache, 0o755))
	tick := time.NewTicker(200 * time.Millisecond)
	defer tick.Stop()
	for {
		for i := range guestsAtOnce {
			f := script.Must(os.OpenFile(filepath.Join(cache, fmt.Sprintf("guest%d.lock", i)), os.O_CREATE|os.O_RDWR, 0o644))
			if syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) == nil {
				return f
			}
			f.Close()
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			script.Checkf(context.Cause(ctx), "waiting for one of %d guest slots", guestsAtOnce)
		}
	}
}
