// Package takeover switches keepalived.service between keepalived and keepmesh. The unit keeps its name,
// options, overrides and dependents; drop-ins replace only its program, and keepmesh.service becomes an
// alias. DESIGN.md has the reasons.
package takeover

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/internal/process/guardian/launch"
)

// The units of the two daemons.
const (
	KeepalivedUnit = "keepalived.service"
	KeepmeshUnit   = "keepmesh.service"
)

const packagedBinary = "/usr/bin/keepmesh"

// Action is what a Request asks for.
type Action int

// The actions.
const (
	Forward   Action = iota // switch to keepmesh, or update the files of a switch
	Back                    // switch to keepalived
	Upgrade                 // update the files of a switch, without moving an address
	Uninstall               // switch back before the package is removed
)

// Request describes one run.
type Request struct {
	Action Action
	Anyway bool // switch even if the behavior changes
	Out    io.Writer
	Daemon *client.Client // of this host's keepmesh, which need not run
	// ParseOptions parses keepalived's command line.
	ParseOptions func(args []string) (*Options, error)
	// Machine returns the options that check a configuration against this host.
	Machine func(nodeID string) config.Options
}

// Options are the parts of keepalived's command line that matter for a switch.
type Options struct {
	Node      launch.Options
	NamesFile bool // -f is given
	Namespace string
	Ignored   []string // a sentence for each option that has no effect
}

// Run carries out a request on this host.
func Run(ctx context.Context, r Request) error {
	binary, err := os.Executable()
	if err != nil {
		return err
	}
	if _, missing := os.Stat(packagedBinary); missing == nil {
		binary = packagedBinary // upgrades replace only this one
	}
	t := takeover{
		out: r.Out, anyway: r.Anyway, binary: binary,
		command: runProgram, parseOptions: r.ParseOptions,
		after: launch.StartAfter, hasIP: hostHasIP, observe: observeDaemon, ifKilled: systemctlIfKilled,
		dumps: readDumps, answers: answersTCP,
		pushed: func() (pushedVersion, error) { return activeVersion(ctx, r.Daemon) },
		inspect: func(file, nodeID string, keepalived config.Release) []config.Problem {
			opt := r.Machine(nodeID)
			opt.Keepalived = keepalived
			_, problems := config.Inspect(file, opt)
			return problems
		},
		divergences: func(file, nodeID string) []config.Problem { return config.Divergences(file, r.Machine(nodeID)) },
	}
	switch r.Action {
	case Uninstall:
		return errors.Join(t.uninstall(), t.removePolicy())
	case Upgrade:
		return errors.Join(t.upgrade(), t.updatePolicy())
	case Back:
		return t.back()
	default:
		return t.forward()
	}
}

// takeover is one run, with its access to the host.
type takeover struct {
	out    io.Writer
	anyway bool   // switch even if the behaviour changes
	root   string // the prefix of the host's paths; empty except in tests
	binary string // keepmesh's path

	command func(program string, args ...string) (output string, err error)
	inspect func(file, nodeID string, keepalived config.Release) []config.Problem // checks the configuration
	pushed  func() (pushedVersion, error)
	after   func(pid string) error // makes keepmesh wait for a process to exit; "" cancels that
	hasIP   func(netip.Addr) bool  // reports whether an interface of the host has the address
	observe func(pid string, c *config.Config) (health, error)
	dumps   func(pid string, c *config.Config) (string, error)
	answers func(context.Context, netip.AddrPort) bool // sends a TCP probe

	parseOptions func(args []string) (*Options, error)
	divergences  func(file, nodeID string) []config.Problem // where the file behaves unlike under keepalived
	// ifKilled has systemctl run with the given arguments if this process dies before it calls cancel.
	ifKilled func(args ...string) (cancel func(), err error)
}

// forward gives keepalived.service to keepmesh. On a host that has switched, it updates the files.
func (t takeover) forward() error {
	h, err := t.readHost()
	if err != nil {
		return err
	}
	isInPlace := t.isInPlace(h)
	if err := t.checkUnits(h, isInPlace); err != nil {
		return err
	}
	if err := t.checkBuiltInFile(h); err != nil {
		return err
	}
	if !t.anyway {
		if err := t.checkSwitch(h); err != nil {
			return err
		}
	}
	t.writeHostNotes(h)
	files := t.filesForKeepmesh(h)
	result := "keepmesh runs in place of keepalived, as both keepalived.service and keepmesh.service"
	switch {
	case h.unit == "":
		result = "keepalived.service stays stopped, and will run keepmesh; " + t.startAdvice()
		err = t.stopAndWrite(files)
	case isInPlace:
		result = "keepmesh already runs as keepalived.service; changes to the unit apply at its next start"
		err = t.writeAndReload(files)
	case h.unit == KeepmeshUnit && h.pid != "":
		err = t.renameOrRestart(h)
	default:
		err = t.restartAsKeepmesh(h, files)
	}
	if err != nil {
		return err
	}
	fmt.Fprintln(t.out, result)
	return t.updatePolicy()
}

// isInPlace reports whether keepmesh runs as keepalived.service, and writing the files gives that unit
// no new name. Only then may they be written without a stop.
func (t takeover) isInPlace(h hostState) bool {
	return h.unit == KeepalivedUnit && h.isKeepmesh && (h.isAliased || t.isMasked(KeepmeshUnit))
}

func (t takeover) restartAsKeepmesh(h hostState, files hostFiles) error {
	// keepmesh.service has no options, so its trial says nothing about another configuration.
	isUsual := h.options.Node.ConfigFile == config.DefaultFile && h.options.Node.NodeID == "" && h.options.Namespace == ""
	if !h.isKeepmesh && !h.isAliased && isUsual {
		if err := t.trial(h.pid); err != nil {
			return err
		}
	}
	undo := t.current(files)
	if !h.isKeepmesh && t.hasDropIn() { // the unit has not been restarted since they were added
		undo = append(undo, t.filesForKeepalived()...)
	}
	return t.replace(h, files, undo)
}

func (t takeover) startAdvice() string {
	if t.isMasked(KeepalivedUnit) {
		return "it is still masked"
	}
	return "start it with: systemctl start keepalived"
}

func writeNotes(w io.Writer, notes []string) {
	for _, note := range notes {
		fmt.Fprintln(w, "note: "+note)
	}
}
