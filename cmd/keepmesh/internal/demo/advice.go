package demo

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"

	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/lab"
)

// This file tells users what their machine lacks.

// dockerRun starts a container in which the demo works. Docker's AppArmor profile forbids mounts, and
// git refuses another user's checkout.
const dockerRun = "docker run --rm -it --cap-add NET_ADMIN --cap-add NET_RAW --cap-add SYS_ADMIN --cap-add SYS_NICE --cap-add IPC_LOCK " +
	`--security-opt apparmor=unconfined -e GOFLAGS=-buildvcs=false -v "$PWD":/src -w /src golang:1.27`

// cannotRun explains why no lab can be built, and what works instead.
func (opt Options) cannotRun(cause error) error {
	switch {
	case !isInstalled("ip") || !isInstalled("nft"):
		cause = errors.New("the demo needs the programs ip and nft; install the packages iproute2 and nftables")
	case lab.Rootless():
		cause = fmt.Errorf("the demo cannot build its network in a user namespace (%w); run it as root of the machine", cause)
	case os.Geteuid() != 0:
		cause = fmt.Errorf("the demo creates network namespaces, which needs root or user namespaces: %w", cause)
	case lab.Privileged():
		cause = fmt.Errorf("the demo needs mounts, network namespaces and nftables on a bridge (%w).\n%s", cause, opt.containerAdvice())
	default:
		cause = fmt.Errorf("the demo needs the capabilities NET_ADMIN, NET_RAW, SYS_ADMIN and SYS_NICE, and root lacks some of them here.\n%s", opt.containerAdvice())
	}
	return fmt.Errorf("%w\nA simulated failover works here:\n  %s", cause, simulation())
}

func (opt Options) containerAdvice() string {
	return "For a container, run this in a checkout:\n  " + dockerRun + " make " + phrase.Either(opt.Stay, "playground", "demo")
}

// simulation returns a shell command that needs no privileges.
func simulation() string {
	simulate := func(file string) string {
		return os.Args[0] + " simulate -f " + file + ` --node lb1,lb2,lb3 "lb3 dies"`
	}
	for _, file := range []string{"deploy/examples/three-nodes.conf", "/usr/share/doc/keepmesh/examples/three-nodes.conf"} {
		if _, err := os.Stat(file); err == nil {
			return simulate(file)
		}
	}
	return fmt.Sprintf(`f=$(mktemp) && printf %q >"$f" && %s`, demoConf("fencing_policy quorum"), simulate(`"$f"`))
}

// needsRoot says what the demo lacks in a user namespace, and how to see it.
func (opt Options) needsRoot(program string) string {
	return "Without root, a failover takes about 3 s instead of 0.3 s, because the nodes get no real-time scheduling. " +
		"In a container, root needs NET_ADMIN, SYS_ADMIN and SYS_NICE. " +
		"To see the quick failover, run:\n   sudo " + program + " demo" + phrase.Either(opt.Stay, " --stay", "")
}

// isInstalled also searches the directories that an ordinary user's PATH lacks.
func isInstalled(program string) bool {
	return slices.ContainsFunc([]string{"", "/usr/local/sbin/", "/usr/sbin/", "/usr/bin/", "/sbin/"}, func(dir string) bool {
		_, err := exec.LookPath(dir + program)
		return err == nil
	})
}
