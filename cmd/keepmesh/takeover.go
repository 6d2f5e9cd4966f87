package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"sync"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/guardian/node"
)

const (
	keepalivedUnit = "keepalived.service"
	keepmeshUnit   = "keepmesh.service"
)

// takeover switches keepalived.service between the two daemons. The unit keeps its name, options,
// overrides and dependents; drop-ins replace only its program, and keepmesh.service becomes an alias.
type takeover struct {
	out       io.Writer
	anyway    bool   // switch even if the behaviour changes
	root      string // the prefix of the unit files' paths; empty except in tests
	binary    string // keepmesh's path
	systemctl func(args ...string) (string, error)
	arguments func(pid string) ([]string, error)         // a process's arguments, without its name
	inspect   func(file, nodeID string) []config.Problem // checks the configuration
	pushed    func() (pushedVersion, error)
	after     func(pid string) error // makes keepmesh wait for a process to exit; "" cancels that
}

func takeoverCommand() *cobra.Command {
	var back, anyway, uninstall bool
	cmd := &cobra.Command{
		Use: "takeover", Short: "Switch this host from a running keepalived.service to keepmesh, or back", Args: cobra.NoArgs,
		Long: "Makes keepalived.service run keepmesh, with the same options, overrides and dependencies.\n" +
			"keepmesh.service becomes a second name of that unit. The addresses move as during a restart of\n" +
			"keepalived. If keepmesh fails to start, the host stays with keepalived.\n" +
			"\n" +
			"Nothing is changed if the configuration has errors, or if a part of it or of the unit would not\n" +
			"work as before. Both directions refuse while keepalived's file differs from a pushed configuration\n" +
			"on this host.",
		Example: "  keepmesh takeover\n  keepmesh takeover --back     # to keepalived",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if os.Geteuid() != 0 {
				return errors.New("run this as root, because it stops one service and starts the other")
			}
			binary, err := os.Executable()
			if err != nil {
				return err
			}
			if _, err := os.Stat(packagedBinary); err == nil {
				binary = packagedBinary // upgrades replace only this one
			}
			// The switch must complete even if it ends the operator's session at a floating address.
			signal.Ignore(syscall.SIGHUP, syscall.SIGINT, syscall.SIGPIPE)
			t := takeover{
				out: cmd.OutOrStdout(), anyway: anyway, binary: binary, systemctl: systemctl, arguments: processArguments, after: node.StartAfter,
				pushed: func() (pushedVersion, error) { return activeVersion(cmd.Context(), daemon(cmd)) },
				inspect: func(file, nodeID string) []config.Problem {
					_, problems := config.Inspect(file, machine(nodeID))
					return problems
				},
			}
			switch {
			case uninstall:
				return t.uninstall()
			case back:
				return t.back()
			}
			return t.forward()
		},
	}
	cmd.Flags().BoolVar(&back, "back", false, "switch from keepmesh to keepalived")
	cmd.Flags().BoolVar(&anyway, "anyway", false, "switch even if the behavior would change")
	cmd.Flags().BoolVar(&uninstall, "uninstall", false, "switch back before the package is removed")
	cmd.Flags().Lookup("uninstall").Hidden = true // for the packages' scripts
	runDirFlag(cmd)
	return cmd
}

const packagedBinary = "/usr/bin/keepmesh"

// runningUnit returns the unit that is active, or "" if neither is, and whether it runs keepmesh.
func (t takeover) runningUnit() (unit string, isKeepmesh bool) {
	switch {
	case t.active(keepalivedUnit):
		return keepalivedUnit, t.hasDropIn()
	case t.active(keepmeshUnit):
		return keepmeshUnit, true
	}
	return "", false
}

// hasDropIn reports whether keepalived.service is set up to run keepmesh.
func (t takeover) hasDropIn() bool { return t.exists(commandsFile) || t.exists(manualDropIn) }

// forward gives keepalived.service to keepmesh. On a host that has switched, it updates the drop-ins.
func (t takeover) forward() error {
	if err := t.run("daemon-reload"); err != nil { // an override may be new
		return err
	}
	running, isKeepmesh := t.runningUnit()
	if running == "" {
		return errors.New("keepalived.service is not running, so there is nothing to take over; start it first, or start keepmesh with: systemctl enable --now keepmesh")
	}
	service, err := t.readService()
	if err != nil {
		return err
	}
	options, err := t.options(running)
	if err != nil {
		return err
	}
	if !t.anyway {
		if err := t.checkSwitch(service, options, running, isKeepmesh); err != nil {
			return err
		}
	}
	t.writeHostNotes(service)
	files := t.filesForKeepmesh(service, options)
	if running == keepalivedUnit && t.exists(commandsFile) && t.exists(aliasLink) {
		fmt.Fprintln(t.out, "keepmesh already runs as keepalived.service; changes to the unit apply at its next start")
		return errors.Join(t.write(files), t.run("daemon-reload"))
	}
	// keepmesh.service has no options, so its trial says nothing about another configuration.
	isUsual := options.node.ConfigFile == config.DefaultFile && options.node.NodeID == "" && options.namespace == ""
	if !isKeepmesh && isUsual {
		if err := t.trial(); err != nil {
			return err
		}
	}
	if err := t.replace(running, files); err != nil {
		return err
	}
	fmt.Fprintln(t.out, "keepmesh runs in place of keepalived, as both keepalived.service and keepmesh.service")
	return nil
}

// options returns the options of keepalived.service. Only its file is known while the unit is stopped.
func (t takeover) options(running string) (*keepalivedFlags, error) {
	args := []string{"-f", t.keepalivedFile(t.root+"/etc/default/keepalived", t.root+"/etc/sysconfig/keepalived")}
	if running == keepalivedUnit {
		pid, err := t.property(running, "MainPID")
		if err == nil && pid != "0" {
			args, err = t.arguments(pid)
		}
		if err != nil {
			return nil, fmt.Errorf("reading the options of keepalived: %w", err)
		}
	}
	options, _, err := parseKeepalived(args)
	if err != nil {
		return nil, fmt.Errorf("keepalived.service has an option that keepmesh does not accept (%w); remove it and restart the unit first", err)
	}
	options.node.ConfigFile = filepath.Join("/", options.node.ConfigFile)
	return options, nil
}

func writeNotes(w io.Writer, notes []string) {
	for _, note := range notes {
		fmt.Fprintln(w, "note: "+note)
	}
}

// fileOption matches keepalived's -f option outside comments.
var fileOption = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`(?m)^[^#\n]*[\s"'=](?:-f|--use-file)[\s=]*(/[^\s"';]+)`)
})

// keepalivedFile returns the configuration file that keepalived.service uses, according to the unit
// and the given option files.
func (t takeover) keepalivedFile(options ...string) string {
	text, _ := t.systemctl("show", "--property=ExecStart,Environment", keepalivedUnit)
	for _, name := range options {
		more, _ := os.ReadFile(name) // each distribution has one of them
		text += "\n" + string(more)
	}
	if found := fileOption().FindStringSubmatch(text); found != nil {
		return found[1]
	}
	return config.DefaultFile
}
