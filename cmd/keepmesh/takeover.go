package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/guardian/node"
)

const (
	keepalivedUnit = "keepalived.service"
	keepmeshUnit   = "keepmesh.service"
)

// takeover switches this host between the two services. The units conflict, so starting one stops
// the other first, and the addresses are down as during a restart. To shorten that, keepmesh is
// started before keepalived exits.
type takeover struct {
	out       io.Writer
	systemctl func(args ...string) (string, error)
	arguments func(pid string) ([]string, error) // a process's arguments, without its name
	inspect   func() []config.Problem            // checks the configuration
	after     func(pid string) error             // makes keepmesh wait for a process to exit; "" cancels that
}

func takeoverCommand() *cobra.Command {
	var back, anyway bool
	cmd := &cobra.Command{
		Use: "takeover", Short: "Switch this host from a running keepalived.service to keepmesh, or back", Args: cobra.NoArgs,
		Long: "Starts and enables keepmesh.service in place of keepalived.service. The addresses are down for as\n" +
			"long as during a restart of keepalived. If keepmesh fails to start, keepalived keeps running.\n" +
			"\n" +
			"Nothing is changed if keepmesh check finds errors or warnings that matter, such as a script that\n" +
			"stops keepalived, or if keepalived runs with options that keepmesh.service lacks. Both directions\n" +
			"refuse while keepalived's file differs from a pushed configuration on this host.",
		Example: "  keepmesh takeover\n  keepmesh takeover --back     # to keepalived",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if os.Geteuid() != 0 {
				return errors.New("run this as root, because it stops one service and starts the other")
			}
			t := takeover{
				out: cmd.OutOrStdout(), systemctl: systemctl, arguments: processArguments, after: node.StartAfter,
				inspect: func() []config.Problem {
					opt := machine("")
					opt.OwnName = true
					_, problems := config.Inspect(config.DefaultFile, opt)
					return problems
				},
			}
			if back {
				file := t.keepalivedFile("/etc/default/keepalived", "/etc/sysconfig/keepalived")
				var pushed pushedVersion
				var err error
				if !anyway {
					pushed, err = activeVersion(cmd.Context(), daemon(cmd))
				}
				if err == nil {
					err = checkExported(t.out, pushed, file)
				}
				if err != nil {
					return err
				}
				return t.change(keepmeshUnit, keepalivedUnit)
			}
			if !anyway && t.active(keepalivedUnit) {
				if err := t.differences(); err != nil {
					return err
				}
				pushed, err := activeVersion(cmd.Context(), daemon(cmd))
				if err == nil {
					err = checkStoredVersion(t.out, pushed, config.DefaultFile)
				}
				if err != nil {
					return err
				}
				writeDivergences(t.out, config.DefaultFile, machine(""))
			}
			writeSELinuxNote(t.out, "/sys/fs/selinux/enforce")
			return t.change(keepalivedUnit, keepmeshUnit)
		},
	}
	cmd.Flags().BoolVar(&back, "back", false, "switch from keepmesh to keepalived")
	cmd.Flags().BoolVar(&anyway, "anyway", false, "switch even if the behavior would change")
	runDirFlag(cmd)
	return cmd
}

// writeSELinuxNote prints a note if the given file of selinuxfs says that SELinux is enforcing.
func writeSELinuxNote(w io.Writer, enforce string) {
	if text, _ := os.ReadFile(enforce); strings.TrimSpace(string(text)) == "1" { // there is no file without SELinux
		fmt.Fprintln(w, "note: keepmesh has no SELinux policy, so it runs unconfined where keepalived may be confined")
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

func systemctl(args ...string) (string, error) {
	out, err := exec.Command("systemctl", args...).CombinedOutput()
	return strings.TrimSpace(string(out)), err
}

func processArguments(pid string) ([]string, error) {
	line, err := os.ReadFile("/proc/" + pid + "/cmdline")
	if err != nil {
		return nil, err
	}
	return strings.Split(strings.TrimSuffix(string(line), "\x00"), "\x00")[1:], nil
}

// differences lists what would behave differently than under keepalived, and fails if there is any.
func (t takeover) differences() error {
	n := 0
	for _, p := range t.inspect() {
		sameInKeepalived := p.Code == config.ScriptSecurity || p.Kind == config.KindPasswordTruncated
		if p.Severity != config.Note && !sameInKeepalived {
			fmt.Fprintf(t.out, "%s: %s\n", p.Severity, p)
			n++
		}
	}
	pid, err := t.systemctl("show", "--property=MainPID", "--value", keepalivedUnit)
	if err != nil {
		return fmt.Errorf("querying systemd for %s: %w (%s)", keepalivedUnit, err, pid)
	}
	if pid != "0" && pid != "" {
		args, err := t.arguments(pid)
		if err != nil {
			return fmt.Errorf("reading the options of keepalived: %w", err)
		}
		args = slices.DeleteFunc(args, harmless().MatchString)
		if len(args) > 0 {
			fmt.Fprintf(t.out, "warning: keepalived runs with %s, but keepmesh.service does not; to keep these options, use "+
				"the drop-in in /usr/share/doc/keepmesh/examples/keepalived.service.d\n", strings.Join(args, " "))
			n++
		}
	}
	if n > 0 {
		return errors.New("nothing was done; fix the problems above, or accept them with --anyway")
	}
	return nil
}

// harmless matches the options that only affect logging or how systemd starts keepalived.
var harmless = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^(-[nDld]+|--dont-fork|--log-detail|--log-console|--dump-conf|)$`)
})

// change starts one service in place of the other, and switches back if it does not stay up.
func (t takeover) change(from, to string) error {
	if !t.active(from) {
		if t.active(to) {
			return fmt.Errorf("%s is already running", to)
		}
		return fmt.Errorf("%s is not running, so there is nothing to take over; start the other with: systemctl enable --now %s", from, to)
	}
	if to == keepmeshUnit {
		if err := t.prepare(); err != nil {
			return err
		}
	}
	said, err := t.systemctl("start", to)
	// systemctl reports success for a unit whose conditions are not met.
	if err == nil && !t.active(to) {
		err = errors.New("it exited right after starting")
	}
	if err != nil {
		err = fmt.Errorf("%s did not start: %s; see journalctl -u %s", to, cmp.Or(said, err.Error()), to)
		if said, again := t.systemctl("start", from); again != nil {
			return fmt.Errorf("%w; %s IS NO LONGER RUNNING EITHER (%w %s)", err, from, again, said)
		}
		return fmt.Errorf("%w; %s is running again", err, from)
	}
	fmt.Fprintf(t.out, "%s runs in place of %s\n", to, from)
	for _, step := range [][]string{{"disable", from}, {"enable", to}} {
		if said, err := t.systemctl(step...); err != nil {
			return fmt.Errorf("the change lasts only until the next boot, because systemctl %s failed (%w %s)", strings.Join(step, " "), err, said)
		}
	}
	return nil
}

// prepareTime is how long keepmesh may take to get ready, while keepalived keeps serving. It equals
// systemd's DefaultTimeoutStartSec.
const prepareTime = 90 * time.Second

// prepare starts keepmesh next to keepalived and lets it wait for keepalived to exit. No address is
// down while keepmesh starts, or at all if it fails to start.
func (t takeover) prepare() error {
	pid, err := t.systemctl("show", "--property=MainPID", "--value", keepalivedUnit)
	if err != nil {
		return fmt.Errorf("querying systemd for %s: %w (%s)", keepalivedUnit, err, pid)
	}
	if pid == "0" || pid == "" {
		return nil // systemd starts it after stopping keepalived
	}
	if err := t.after(pid); err != nil {
		return fmt.Errorf("making keepmesh wait for keepalived to exit: %w; run this as root", err)
	}
	// Ignore the dependencies: they would stop keepalived, and the network is already up.
	said, err := t.systemctl("start", "--no-block", "--job-mode=ignore-dependencies", keepmeshUnit)
	for end := time.Now().Add(prepareTime); err == nil; time.Sleep(5 * time.Millisecond) {
		said, err = t.systemctl("show", "--property=ActiveState,SubState,StatusText,Job", keepmeshUnit)
		switch {
		case strings.Contains(said, node.Waits+pid):
			return nil
		case err == nil && (!beginning().MatchString(said) || time.Now().After(end)):
			err = errors.New("it did not become ready")
		}
	}
	_, _ = t.systemctl("stop", keepmeshUnit)
	_ = t.after("")
	return fmt.Errorf("%s did not start (%w, %s), and %s keeps running; see journalctl -u %[1]s", keepmeshUnit, err, strings.Join(strings.Fields(said), " "), keepalivedUnit)
}

// beginning matches the properties of a unit that is starting or about to start.
var beginning = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`(?m)^(SubState=start|Job=[1-9].*)$`) })

func (t takeover) active(unit string) bool {
	_, err := t.systemctl("is-active", "--quiet", unit)
	return err == nil
}
