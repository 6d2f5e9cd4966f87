package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/keepmesh/keepmesh/cmd/keepmesh/internal/takeover"
	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/cluster"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
)

// answerMisuse adds the usage and examples to errors about arguments, and makes an unknown
// subcommand an error.
func answerMisuse(cmd *cobra.Command) {
	usage := func(c *cobra.Command, err error) error {
		if unknown, ok := errors.AsType[*pflag.NotExistError](err); ok {
			names := func(yield func(string) bool) { c.Flags().VisitAll(func(f *pflag.Flag) { yield(f.Name) }) }
			if near := config.Closest(unknown.GetSpecifiedName(), names); near != "" {
				err = fmt.Errorf("%w (did you mean --%s?)", err, near)
			}
		}
		err = fmt.Errorf("%w; usage: %s, see --help", err, strings.TrimSuffix(c.UseLine(), " [flags]"))
		if c.Example != "" {
			err = fmt.Errorf("%w. For example:\n%s", err, c.Example)
		}
		return err
	}
	cmd.SetFlagErrorFunc(usage)
	if check := cmd.Args; check != nil {
		cmd.Args = func(c *cobra.Command, args []string) error {
			err := check(c, args)
			if err == nil {
				return nil
			}
			if text := err.Error(); strings.HasPrefix(text, "accepts ") || strings.HasPrefix(text, "unknown command ") {
				// cobra has no typed errors for these
				err = errors.New("an argument is missing")
				for n := range args {
					if check(c, args[:n]) == nil {
						err = fmt.Errorf("unexpected argument %q", args[n])
						break
					}
				}
			}
			return usage(c, err)
		}
	}
	if !cmd.Runnable() {
		cmd.Args = cobra.ArbitraryArgs
		cmd.SetFlagErrorFunc(func(c *cobra.Command, err error) error {
			if c.Flags().NArg() > 0 { // the flag belongs to a command that does not exist
				return unknownCommand(c, c.Flags().Arg(0))
			}
			return usage(c, err)
		})
		cmd.RunE = func(c *cobra.Command, args []string) error {
			if len(args) == 0 {
				return c.Help()
			}
			return unknownCommand(c, args[0])
		}
	}
	takeDays(cmd.Flags())
	for _, c := range cmd.Commands() {
		answerMisuse(c)
	}
}

// unknownCommand returns the error for a name that is no subcommand of c, with what may have been meant.
func unknownCommand(c *cobra.Command, name string) error {
	const shortWord = 3 // letters; two edits turn such a word into an unrelated one
	c.SuggestionsMinimumDistance = phrase.Either(len(name) <= shortWord, 1, 2)
	meant := elsewhere(name)
	if len(meant) == 0 {
		meant = c.SuggestionsFor(name)
	}
	hint := ""
	if len(meant) > 0 {
		hint = "did you mean " + strings.Join(meant, " or ") + "? Or "
	}
	return fmt.Errorf("unknown command %q; %ssee %s --help", name, hint, c.CommandPath())
}

// elsewhere suggests commands of that name in other groups, and the systemd command for actions
// such as start.
func elsewhere(name string) (out []string) {
	switch name {
	case "start", "stop", "restart":
		return []string{"systemctl " + name + " " + ownUnit()}
	case "log", "logs":
		return []string{"keepmesh events", "journalctl -u " + ownUnit()}
	case "validate":
		return []string{"keepmesh check"}
	case "nodes":
		return []string{"keepmesh cluster members"}
	case "info":
		return []string{"keepmesh status"}
	case "apply":
		return []string{"keepmesh config push"}
	case "kv":
		return []string{"keepmesh cluster get", "keepmesh cluster put"}
	case "version":
		return []string{"keepmesh --version"}
	}
	var look func(c *cobra.Command)
	look = func(c *cobra.Command) {
		if c.Name() == name {
			out = append(out, c.CommandPath())
		}
		for _, c := range c.Commands() {
			look(c)
		}
	}
	look(rootCommand())
	return out
}

// withRemedy adds to a "no daemon" error how to start one on this host, and to a timeout what it means.
func withRemedy(err error) error {
	if _, ok := errors.AsType[*client.RemoteError](err); ok {
		return withRemoteRemedy(err)
	}
	if errors.Is(err, client.ErrNoReply) && errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("%w; the daemon is running but did not reply in time", err)
	}
	if !errors.Is(err, client.ErrNoDaemon) {
		return err
	}
	if dirs := witnessRunDirs(); len(dirs) > 0 && !isConfigured(config.DefaultMeshFile) {
		return fmt.Errorf("%w; this host is a witness, which has its own daemon. Select it with --run-dir %s, and check it with `%s`",
			err, strings.Join(dirs, " or "), status.WitnessStatus)
	}
	unit := ownUnit()
	cure := "start it with `systemctl start " + unit + "`"
	_, unmanaged := os.Stat("/run/systemd/system")
	configured := slices.ContainsFunc([]string{config.DefaultFile, config.DefaultMeshFile}, isConfigured)
	switch {
	case unmanaged != nil:
		cure = "start it with `keepmesh run`"
	case unit == "keepmesh" && serves(takeover.KeepalivedUnit):
		cure = "keepalived is running on this host; switch with `keepmesh takeover`"
	case !configured:
		cure = "this host has no configuration yet; `keepmesh cluster invite` forms a cluster and prints the command to join it"
	default:
		properties, _ := systemctl("show", "--property=ActiveState,SubState,NRestarts", unit) // without a reply, the general advice applies
		cure = cmp.Or(unitTrouble(unit, strings.Fields(properties)), cure)
	}
	return fmt.Errorf("%w; %s, or select another daemon with --run-dir", err, cure)
}

func isConfigured(file string) bool {
	_, err := os.Stat(file)
	return err == nil
}

// witnessRoot has a directory for each witness on this host.
var witnessRoot = filepath.Dir(filepath.Dir((&cluster.Witness{Name: "any"}).MeshFile()))

// namedWitnesses returns the witnesses on this host. A directory such as NAME.former, which an operator has
// moved away, names none unless its mesh.conf is for that name.
func namedWitnesses() (list []cluster.Witness) {
	files, _ := filepath.Glob(filepath.Join(witnessRoot, "*", "mesh.conf")) // the pattern is valid
	for _, file := range files {
		w := cluster.Witness{Name: filepath.Base(filepath.Dir(file))}
		m, _ := config.LoadMesh(file) // a damaged file still counts
		isMoved := m != nil && strings.HasPrefix(m.DataDir, filepath.Dir(w.DataDir())+"/") && m.DataDir != w.DataDir()
		if !isMoved {
			list = append(list, w)
		}
	}
	return list
}

// witnessRunDirs returns the run directories of the witnesses on this host.
func witnessRunDirs() (dirs []string) {
	for _, w := range namedWitnesses() {
		dirs = append(dirs, w.RunDir())
	}
	return dirs
}

// ownUnit returns the service that runs keepmesh on this host. With a drop-in, that is
// keepalived.service.
func ownUnit() string {
	command, err := systemctl("show", "--property=ExecStart", "--value", takeover.KeepalivedUnit)
	if err == nil && strings.Contains(command, "keepmesh") && (serves(takeover.KeepalivedUnit) || !serves(takeover.KeepmeshUnit)) {
		return "keepalived"
	}
	return "keepmesh"
}

func serves(unit string) bool {
	_, err := systemctl("is-active", "--quiet", unit)
	return err == nil
}

// unitTrouble says why a unit with these properties of systemd has no daemon, or returns "" if it
// is simply stopped.
func unitTrouble(unit string, properties []string) string {
	has := func(property string) bool { return slices.Contains(properties, property) }
	isStarting := has("ActiveState=activating")
	switch {
	case has("ActiveState=failed"), has("SubState=auto-restart"), isStarting && !has("NRestarts=0"):
		return "it fails to start, and `journalctl -u " + unit + " -p warning` shows why"
	case isStarting, has("ActiveState=active"), has("ActiveState=reloading"):
		return "it is still starting, so try again in a moment"
	case has("ActiveState=deactivating"):
		return "it is stopping"
	}
	return ""
}

func systemctl(args ...string) (string, error) {
	out, err := exec.Command("systemctl", args...).CombinedOutput()
	return strings.TrimSpace(string(out)), err
}
