package e2e

import (
	"errors"
	"os/exec"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/lab/testnet"
)

// previousRelease returns the binary of the release that .ci/former names.
func previousRelease(t *testing.T) string {
	t.Helper()
	return buildRelease(t)
}

// buildRelease returns the binary of a commit, or of the previous release. It is built from this
// repository's history unless it is cached.
func buildRelease(t *testing.T, commit ...string) string {
	t.Helper()
	out, err := exec.Command("../../.ci/released", commit...).Output()
	if err == nil {
		return strings.TrimSpace(string(out)) + "/keepmesh"
	}
	const notInHistory = 3 // the exit code of .ci/released
	exit, hasExited := errors.AsType[*exec.ExitError](err)
	if !hasExited {
		t.Fatalf("cannot build the release: %v", err)
	}
	if exit.ExitCode() == notInHistory {
		testnet.Missing(t, "cannot build the release", errors.New(strings.TrimSpace(string(exit.Stderr))))
	}
	t.Fatalf("cannot build the release: %v\n%s", err, exit.Stderr)
	return ""
}
