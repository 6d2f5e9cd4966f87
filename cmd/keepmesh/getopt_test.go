package main

import (
	"os"
	"os/exec"
	"strings"
	"testing"
)

func TestAttachedAndSeparateOptionValues(t *testing.T) {
	for line, want := range map[string]string{
		"-t/tmp/p -f/etc/k -D":                   "/tmp/p|/etc/k",
		"-t -f /etc/k":                           "-|/etc/k",
		"--config-test=/tmp/p --use-file /etc/k": "/tmp/p|/etc/k",
		"--config-t --use=/etc/k":                "-|/etc/k",
		"-Dlnf /etc/k -M/var/core.%p":            "|/etc/k",
		"-nDt/tmp/p -f/etc/k=1":                  "/tmp/p|/etc/k=1",
		"-M -f -n":                               "|-n",
	} {
		f, _, err := parseKeepalived(strings.Fields(line))
		if err != nil {
			t.Errorf("%s: %v", line, err)
			continue
		}
		if got := f.test + "|" + f.node.ConfigFile; got != want {
			t.Errorf("%s is read as %s, want %s", line, got, want)
		}
	}
}

// Each line ends with -v, which makes keepalived exit. Options that keepalived complains about
// before then must be rejected here too. A line must not end with an option that would take -v as
// its value.
func TestOptionsAsKeepalivedReadsThem(t *testing.T) {
	program, err := exec.LookPath("keepalived")
	if err != nil {
		if os.Getenv("HA_REQUIRE") == "all" {
			t.Fatal("keepalived is not installed")
		}
		t.Skip("keepalived is not installed")
	}
	for _, line := range []string{
		"-nlDPCBVIRXdGaexm", "-S local3", "-S3", "-u022", "-f/etc/k", "-p/run/k", "-r /run/v", "-c /run/c", "-b /run/b", "-s blue", "-A/run/a", "-i lb1", "-M", "-M/var/core.%p", "-t", "-t/dev/null",
		"--dont-f", "--dont-release-v", "--dont", "--log", "--log-con", "--log-d", "--use=/etc/k", "--use-file=", "--use-file /etc/k", "--vr", "--vrrp", "--vrrp_pid=/run/v", "--vrrp=1", "--config-i lb1",
		"--core-dump", "--core-dump-p", "--core-dump-pattern=core", "--core", "--check", "--checkers=/run/c", "--che", "--re", "--release", "--a", "--all", "--all-c", "--add", "--snmp", "--snmp-a /run/a", "--p /run/k", "--m", "--n", "--no_bfd",
		"--nonsense", "-Z", "-n=1", "-=", "--=", "-", "stray", "-n stray", "--dont-fork=1",
	} {
		args := append(strings.Fields(line), "-v")
		out, err := exec.Command(program, args...).CombinedOutput()
		if err != nil {
			t.Errorf("keepalived %v: %v", args, err)
		}
		complains := strings.Contains(string(out), "Unknown option") || strings.Contains(string(out), "Missing parameter")
		if _, _, err := parseKeepalived(args); (err != nil) != complains {
			first, _, _ := strings.Cut(string(out), "\n")
			t.Errorf("%s: %v; keepalived says %s", line, err, first)
		}
	}
}
