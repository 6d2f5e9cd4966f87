// Command vmexec runs a test binary in a virtual machine:
//
//	CGO_ENABLED=0 go test -exec "$PWD/bin/vmexec" ./pkg
//
// The guest gets the binary, the testdata directory beside it, the program that KEEPMESH_BIN names,
// and the programs of package vm. A file testdata/vm can request more, with one directive per line:
//
//	copy ../../config/testdata   # a file or directory, relative to the package
//	program snmpd                # a program of the machine, with its libraries
//	optional /usr/bin/getent     # the same by its path, if the machine has it
//	memory 1024                  # MiB
//	run Kernel                   # only these tests, unless -run says otherwise
//
// With GOARCH=arm64 or arm, the guest is an ARM machine whose only tools are sh, modprobe and those
// of iproute2.
//
// The guest sees the environment variables that begin with KEEPMESH_, HA_ and GO. Files that the
// test writes are lost with the guest, so profiles and coverage are refused. With
// KEEPMESH_RECORD=1, the files below testdata/keepalived are kept. `vmexec -check` reports whether
// this machine can run guests, with its exit code and a message.
package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/keepmesh/keepmesh/lab/script"
	"github.com/keepmesh/keepmesh/lab/vm"
)

func main() {
	vm.Main()
	var code int
	if err := script.Attempt(func() { code = run(os.Args[1:]) }); err != nil {
		fmt.Fprintln(os.Stderr, "vmexec:", err)
		code = 1
	}
	os.Exit(code)
}

func run(args []string) (code int) {
	if len(args) == 0 {
		script.Check(errors.New(`no program: use it as go test -exec vmexec ./pkg`))
	}
	if len(args) == 1 && args[0] == "-check" {
		script.Check(vm.Check(context.Background()))
		return 0
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM, syscall.SIGQUIT)
	defer stop()
	opts := vm.Options{Arch: os.Getenv("GOARCH"), Dir: script.Must(os.Getwd()), Env: environment(), Output: os.Stdout}
	var err error
	opts.Argv, opts.Timeout, err = arguments(args)
	script.Check(err)
	script.Check(packageOptions(opts.Dir, &opts))
	if bin := os.Getenv("KEEPMESH_BIN"); bin != "" {
		if !filepath.IsAbs(bin) {
			script.Check(fmt.Errorf("KEEPMESH_BIN=%s must be an absolute path, because the test runs in its package's directory", bin))
		}
		opts.Copy = append(opts.Copy, bin)
	}
	return script.Must(vm.Boot(ctx, opts))
}

// arguments makes the program's path absolute, and drops or refuses flags whose output the guest
// cannot return. The timeout is the test's own.
func arguments(args []string) (argv []string, timeout time.Duration, err error) {
	bin, err := filepath.Abs(args[0])
	if err != nil {
		return nil, 0, err
	}
	argv = []string{bin}
	for _, arg := range args[1:] {
		name, value, _ := strings.Cut(arg, "=")
		switch strings.TrimPrefix(name, "-test.") {
		case "testlogfile":
			continue // without it go test does not cache the result, which is right
		case "timeout":
			if timeout, err = time.ParseDuration(value); err != nil {
				return nil, 0, fmt.Errorf("%s: %w", arg, err)
			}
		case "coverprofile", "cpuprofile", "memprofile", "blockprofile", "mutexprofile", "trace", "gocoverdir":
			if name != value && strings.HasPrefix(name, "-test.") {
				return nil, 0, fmt.Errorf("%s: files written in a guest are lost: run without", name)
			}
		}
		argv = append(argv, arg)
	}
	return argv, timeout, nil
}

func environment() []string {
	return slices.DeleteFunc(os.Environ(), func(kv string) bool {
		return !strings.HasPrefix(kv, "KEEPMESH_") && !strings.HasPrefix(kv, "HA_") && !strings.HasPrefix(kv, "GO")
	})
}

// packageOptions reads testdata/vm of the package.
func packageOptions(dir string, opts *vm.Options) error {
	testdata := filepath.Join(dir, "testdata")
	if _, err := os.Stat(testdata); err != nil {
		return nil
	}
	opts.Copy = append(opts.Copy, testdata)
	if os.Getenv("KEEPMESH_RECORD") == "1" {
		opts.Keep = filepath.Join(testdata, "keepalived")
	}
	file := filepath.Join(testdata, "vm")
	data, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	for line := range strings.Lines(string(data)) {
		line, _, _ = strings.Cut(line, "#")
		words := strings.Fields(line)
		if len(words) == 0 {
			continue
		}
		if err := directive(dir, words, opts); err != nil {
			return fmt.Errorf("%s: %q: %w", file, strings.TrimSpace(line), err)
		}
	}
	return nil
}

func directive(dir string, words []string, opts *vm.Options) (err error) {
	if len(words) != 2 {
		return errors.New("want a keyword and its value")
	}
	switch words[0] {
	case "copy":
		file := words[1]
		if !filepath.IsAbs(file) {
			file = filepath.Join(dir, file)
		}
		opts.Copy = append(opts.Copy, file)
	case "program":
		opts.Tools = append(opts.Tools, words[1])
	case "optional":
		if _, missing := os.Stat(words[1]); missing == nil {
			opts.Tools = append(opts.Tools, words[1])
		}
	case "run":
		if !slices.ContainsFunc(opts.Argv, func(a string) bool { return strings.HasPrefix(a, "-test.run=") }) {
			opts.Argv = append(opts.Argv, "-test.run="+words[1])
		}
	case "memory":
		opts.Memory, err = strconv.Atoi(words[1])
	default:
		err = errors.New("want copy, program, optional, run or memory")
	}
	return err
}
