package launch

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/internal/process/guardian"
	"github.com/keepmesh/keepmesh/internal/push/configstore"
)

// checkedBy returns a configuration in which VI_1 tracks a script, and VI_2 does not.
func checkedBy(script string) string {
	other := strings.NewReplacer("VI_1", "VI_2", "51", "52", ".100", ".101", "%s", "").Replace(instance)
	return "global_defs {\n dynamic_interfaces\n}\nvrrp_script S {\n script " + script + "\n}\n" +
		strings.Replace(instance, "%s", "track_script {\n S\n }", 1) + other
}

// expectUnfit loads the configuration, and checks which instances have a new error.
func (n *pushedNode) expectUnfit(step string, running *guardian.Version, want ...string) *guardian.Version {
	n.t.Helper()
	v, err := n.load(running)
	if err != nil {
		n.t.Fatalf("%s: %v", step, err)
	}
	if got := v.Control.NewErrors; !slices.Equal(got.Instances, want) {
		n.t.Errorf("%s: got %q, want new errors for %q", step, got, want)
	}
	return v
}

func TestMissingScriptIsANewErrorUntilItIsInstalled(t *testing.T) {
	n := newPushedNode(t, "")
	script := filepath.Join(n.dir, "check")
	v := n.expectUnfit("the node's own file", nil)
	n.store(1, checkedBy(script), false)
	n.expectUnfit("a version that was kept meanwhile", v, "VI_1")
	v = n.expectUnfit("a reboot", nil, "VI_1")
	n.store(2, checkedBy(script)+"\n", true)
	v = n.expectUnfit("a later push", v, "VI_1")
	n.store(2, checkedBy(script)+"\n", false)
	if err := os.WriteFile(script, []byte("#!/bin/sh\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	n.expectUnfit("the script is installed", v)
}

func TestErrorsThatANodeAlwaysHadAreAccepted(t *testing.T) {
	n := newPushedNode(t, "")
	broken := checkedBy(filepath.Join(n.dir, "check"))
	n.store(1, broken, false)
	v := n.expectUnfit("the first start after an upgrade", nil)
	n.store(2, checkedBy("/bin/true"), true)
	v = n.expectUnfit("a trial that fixes the error", v)
	n.store(1, broken, false)
	v = n.expectUnfit("its rollback", v)
	n.store(3, checkedBy("/bin/true"), false)
	n.expectUnfit("a version that fixes the error", v)
	n.store(4, broken, false)
	n.expectUnfit("a version that brings it back", nil, "VI_1")
}

func TestErrorsOfTheOwnFileAreAccepted(t *testing.T) {
	n := newPushedNode(t, "")
	broken := checkedBy(filepath.Join(n.dir, "check"))
	v := n.expectUnfit("a file without errors", nil)
	if err := os.WriteFile(n.opt.ConfigFile, []byte(broken), 0o644); err != nil {
		t.Fatal(err)
	}
	v = n.expectUnfit("a file with an error", v)
	n.store(1, broken, true)
	n.expectUnfit("the first push", v)
}

func TestReinstalledNodeAcceptsNoError(t *testing.T) {
	n := newPushedNode(t, "")
	n.store(1, checkedBy(filepath.Join(n.dir, "check")), false)
	n.acceptNothingFetched(n.disk, &configstore.Journal{})
	n.expectUnfit("the fetched version", nil, "VI_1")
}
