package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
)

func TestTimesMayBeGivenInDays(t *testing.T) {
	for text, want := range map[string]time.Duration{
		"90s": 90 * time.Second, "0": 0, "1h30m": 90 * time.Minute, "2d": 48 * time.Hour, "1d12h": 36 * time.Hour,
	} {
		var length time.Duration
		cmd := &cobra.Command{}
		cmd.Flags().DurationVar(&length, "for", 0, "")
		takeDays(cmd.Flags())
		if err := cmd.ParseFlags([]string{"--for", text}); err != nil || length != want {
			t.Errorf("%s is %s (%v), want %s", text, length, err, want)
		}
	}
}

// A negative duration would count as unset, which usually means forever.
func TestInvalidDurationsAreRejected(t *testing.T) {
	for _, args := range [][]string{
		{"maintenance", "on", "--for", "-5m"}, {"events", "--since", "12"}, {"events", "--since", "-1d"}, {"vrids", "--for", "1.5d"},
		{"lvs", "drain", "10.0.0.1:80", "--for=-1s"}, {"lvs", "drain", "10.0.0.1:80", "--for=200000d"}, {"config", "detach", "--for", "1d-25h"},
	} {
		root := rootCommand()
		root.SetArgs(args)
		if err := root.Execute(); err == nil || !strings.Contains(err.Error(), "such as 90s, 30m, 12h or 2d; usage: keepmesh "+args[0]) {
			t.Errorf("%q returns %v", args, err)
		}
	}
}

func TestUsageErrorsShowWorkingExamples(t *testing.T) {
	for args, want := range map[string]string{
		"explain":                  "an argument is missing; usage: keepmesh explain NAME|ADDRESS, see --help. For example:\n  keepmesh explain VI_1\n",
		"failover VI_web lb2":      `unexpected argument "lb2"; usage: keepmesh failover `,
		"status VI_web":            `unexpected argument "VI_web"; usage: keepmesh status, `,
		"failover VI_web --dryrun": "unknown flag: --dryrun (did you mean --dry-run?); usage: ",
		"preflight 10.0.0.1":       "give no address, two addresses, or three; usage: ",
		"config diff 1":            "an argument is missing; usage: keepmesh config diff A B, ",
	} {
		root := rootCommand()
		root.SetArgs(strings.Fields(args))
		if err := root.Execute(); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%s returns %v, want %s", args, err, want)
		}
	}
}

// If a drop-in makes keepalived.service run keepmesh, starting the other unit would stop it.
func TestAdviceNamesTheUnitThatRunsKeepmesh(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	for command, want := range map[string]string{"/usr/bin/keepmesh ; argv[]=/usr/sbin/keepalived --dont-fork": "keepalived", "/usr/sbin/keepalived ; argv[]=/usr/sbin/keepalived": "keepmesh"} {
		script := "#!/bin/sh\n[ \"$1\" = show ] && echo '{ path=" + command + " ; ignore_errors=no }'\n"
		if err := os.WriteFile(filepath.Join(dir, "systemctl"), []byte(script), 0o700); err != nil {
			t.Fatal(err)
		}
		if got := elsewhere("restart"); !slices.Equal(got, []string{"systemctl restart " + want}) {
			t.Errorf("with %s it says %q", command, got)
		}
	}
}

func TestUnknownCommandGetsASuggestion(t *testing.T) {
	for args, want := range map[string]string{
		"statsu":       `unknown command "statsu"; did you mean status? Or see keepmesh --help`,
		"start":        `unknown command "start"; did you mean systemctl start keepmesh? Or see keepmesh --help`,
		"ui":           `unknown command "ui"; see keepmesh --help`,
		"apply -f x":   `unknown command "apply"; did you mean keepmesh config push? Or see keepmesh --help`,
		"cluster info": `unknown command "info"; did you mean keepmesh status? Or see keepmesh cluster --help`,
		"zzzzzz":       `unknown command "zzzzzz"; see keepmesh --help`,
		"join":         `unknown command "join"; did you mean keepmesh cluster join? Or see keepmesh --help`,
		"config check": `unknown command "check"; did you mean keepmesh check? Or see keepmesh config --help`,
		"config undo":  `unknown command "undo"; did you mean rollback? Or see keepmesh config --help`,
		"config psuh":  `unknown command "psuh"; did you mean push? Or see keepmesh config --help`,
	} {
		root := rootCommand()
		root.SetArgs(strings.Fields(args))
		if err := root.Execute(); err == nil || err.Error() != want {
			t.Errorf("%s returns %v, want %s", args, err, want)
		}
	}
}

func TestOnlyAFailedUnitFailsToStart(t *testing.T) {
	for properties, want := range map[string]string{
		"ActiveState=activating SubState=start NRestarts=0":        "it is still starting",
		"ActiveState=activating SubState=start NRestarts=2":        "it fails to start",
		"ActiveState=activating SubState=auto-restart NRestarts=0": "it fails to start",
		"ActiveState=failed SubState=failed NRestarts=0":           "it fails to start",
		"ActiveState=inactive SubState=dead NRestarts=0":           "",
		"Failed to connect to bus":                                 "",
	} {
		if got, _, _ := strings.Cut(unitTrouble("keepmesh", strings.Fields(properties)), ","); got != want {
			t.Errorf("%s: %q, want %q", properties, got, want)
		}
	}
}
