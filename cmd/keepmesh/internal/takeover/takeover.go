package main

import (
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/guardian/node"
)

const (
	keepalivedUnit = "keepalived.service"
	keepmeshUnit   = "keepmesh.service"
	packagedBinary = "/usr/bin/keepmesh"
)

// takeover switches keepalived.service between the two daemons. The unit keeps its name, options,
// overrides and dependents; drop-ins replace only its program, and keepmesh.service becomes an alias.
// docs/internals/adr/0033-the-unit-stays-and-its-program-changes.md has the reasons.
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
	// ifKilled has systemctl run with the given arguments if this process dies before it calls cancel.
	ifKilled func(args ...string) (cancel func(), err error)
}

func takeoverCommand() *cobra.Command {
	var back, anyway, uninstall, upgrade bool
	cmd := &cobra.Command{
		Use: "takeover", Short: "Switch this host's keepalived.service to keepmesh, or back", Args: cobra.NoArgs,
		Long: "Makes keepalived.service run keepmesh, with the same options, overrides and dependencies.\n" +
			"keepmesh.service becomes a second name of that unit. The addresses move as during a restart of\n" +
			"keepalived. A stopped, disabled or masked unit stays so.\n" +
			"\n" +
			"Nothing is changed if the configuration has errors, or if a part of it or of the unit would not\n" +
			"work as before. Both directions refuse while keepalived's file differs from a pushed configuration\n" +
			"on this host. A switch is undone if the new daemon does not start, if a check that passed before\n" +
			"fails, or if an instance is newly in FAULT. Running the command again repairs a partial switch.",
		Example: "  keepmesh takeover\n  keepmesh takeover --back     # to keepalived",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if os.Geteuid() != 0 {
				return errors.New("run this as root, because it stops one service and starts the other")
			}
			t, err := newTakeover(cmd)
			if err != nil {
				return err
			}
			t.anyway = anyway
			unlock, err := lockTakeover()
			if err != nil {
				return err
			}
			defer unlock()
			// The switch must complete even if it ends the operator's session at a floating address.
			signal.Ignore(syscall.SIGHUP, syscall.SIGINT, syscall.SIGTERM, syscall.SIGQUIT, syscall.SIGPIPE)
			switch {
			case uninstall:
				return errors.Join(t.uninstall(), t.unregisterPolicy())
			case upgrade:
				return errors.Join(t.upgrade(), t.registerPolicy())
			case back:
				return t.back()
			}
			return t.forward()
		},
	}
	cmd.Flags().BoolVar(&back, "back", false, "switch from keepmesh to keepalived")
	cmd.Flags().BoolVar(&anyway, "anyway", false, "switch even if the behavior would change, or a check fails afterwards")
	cmd.Flags().BoolVar(&uninstall, "uninstall", false, "switch back before the package is removed")
	cmd.Flags().BoolVar(&upgrade, "upgrade", false, "update the files of an earlier switch and the policy-rc.d, without moving an address")
	cmd.Flags().Lookup("uninstall").Hidden = true // both are for the packages' scripts
	cmd.Flags().Lookup("upgrade").Hidden = true
	runDirFlag(cmd)
	return cmd
}

// newTakeover returns a takeover that acts on this host.
func newTakeover(cmd *cobra.Command) (takeover, error) {
	binary, err := os.Executable()
	if _, missing := os.Stat(packagedBinary); missing == nil {
		binary = packagedBinary // upgrades replace only this one
	}
	return takeover{
		out: cmd.OutOrStdout(), binary: binary, command: runProgram, after: node.StartAfter, observe: observeDaemon, ifKilled: systemctlIfKilled,
		hasIP:  hostHasIP,
		pushed: func() (pushedVersion, error) { return activeVersion(cmd.Context(), daemon(cmd)) },
		inspect: func(file, nodeID string, keepalived config.Release) []config.Problem {
			opt := machine(nodeID)
			opt.Keepalived = keepalived
			_, problems := config.Inspect(file, opt)
			return problems
		},
	}, err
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
	case h.unit == keepmeshUnit && h.pid != "":
		err = t.renameOrRestart(h)
	default:
		err = t.restartAsKeepmesh(h, files)
	}
	if err != nil {
		return err
	}
	fmt.Fprintln(t.out, result)
	return t.registerPolicy()
}

// isInPlace reports whether keepmesh runs as keepalived.service, and writing the files gives that unit
// no new name. Only then may they be written without a stop.
func (t takeover) isInPlace(h hostState) bool {
	return h.unit == keepalivedUnit && h.isKeepmesh && (h.isAliased || t.isMasked(keepmeshUnit))
}

func (t takeover) restartAsKeepmesh(h hostState, files hostFiles) error {
	// keepmesh.service has no options, so its trial says nothing about another configuration.
	isUsual := h.options.node.ConfigFile == config.DefaultFile && h.options.node.NodeID == "" && h.options.namespace == ""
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
	if t.isMasked(keepalivedUnit) {
		return "it is still masked"
	}
	return "start it with: systemctl start keepalived"
}

func writeNotes(w io.Writer, notes []string) {
	for _, note := range notes {
		fmt.Fprintln(w, "note: "+note)
	}
}
