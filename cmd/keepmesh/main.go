// These repeat the godebug lines of go.mod, which `go install ...@VERSION` ignores.
//go:debug rsa1024min=0
//go:debug tlsdemote256ecc=0
//go:debug tlsmaxrsasize=16384
//go:debug tlssha1=1
//go:debug x509negativeserial=1

// Command keepmesh is a high-availability daemon for Linux and its command line. It implements
// keepalived's VRRP and load balancing, and adds a cluster.
package main

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"

	"github.com/keepmesh/keepmesh/internal/process/guardian"
	"github.com/keepmesh/keepmesh/internal/restart"
	"github.com/keepmesh/keepmesh/internal/util/logsink"
)

func main() {
	if guardian.Role() != "cluster" {
		runtime.MemProfileRate = 0 // only the control process serves a heap profile, whose tables take memory
	}
	if os.Getenv(restart.Variable) != "" {
		guardianSignals() // the daemon is running, so signals may arrive at any time
	}
	version = versionOf(cmp.Or(version, archiveVersion(archived)), debug.ReadBuildInfo)
	os.Exit(dispatch(os.Args))
}

// others are the programs that the binary emulates, by name.
var others = map[string]func(args []string) int{"keepalived": keepalivedMain, "genhash": genhashMain}

// dispatch runs the binary as keepalived, genhash, one of the daemon's child processes, or
// keepmesh.
func dispatch(args []string) int {
	if os.Getenv(childVariable) != "" {
		if role := guardian.Role(); role != "" {
			return childMain(role)
		}
	}
	if run := others[filepath.Base(args[0])]; run != nil {
		return run(args[1:])
	}
	if len(args) > 1 && args[1] == restart.TrialCommand {
		return trialMain()
	}
	if len(args) > 1 && others[args[1]] != nil {
		return others[args[1]](args[2:])
	}
	root := rootFor(args[1:])
	root.SetArgs(args[1:])
	if isTerminal(os.Stdout) { // SetOut would also redirect cobra's notices from stderr
		root.SetOut(guardTerminal(os.Stdout))
	}
	root.SetErr(guardTerminal(os.Stderr))
	if err := root.Execute(); err != nil {
		if coded, ok := errors.AsType[exitError](err); ok {
			if coded.text != "" {
				complain(coded.text)
			}
			return coded.code
		}
		complain(withRemedy(err).Error())
		return 1
	}
	return 0
}

// complain prints why a command failed, with a priority prefix if the output is systemd's journal.
func complain(text string) {
	fmt.Fprintln(guardTerminal(os.Stderr), logsink.Priority(os.Stderr, slog.LevelError)+"keepmesh: "+text)
}

// exitError ends a command with a specific exit code. If its text is empty, the error has already
// been printed.
type exitError struct {
	code int
	text string
}

func (e exitError) Error() string { return e.text }
