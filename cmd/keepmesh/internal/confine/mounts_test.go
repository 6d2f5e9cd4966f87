package confine

import (
	"errors"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestOnlyANamespaceFailureLiftsTheConfinement(t *testing.T) {
	for status, want := range map[string]struct{ has, fails bool }{"0": {has: true}, namespaceStatus: {}, "203": {fails: true}} {
		has, err := hasMountNamespaces(func(program string, _ ...string) (string, error) {
			if program == "systemd-run" && status != "0" {
				return "", errors.New("the job failed")
			}
			return status, nil
		})
		if has != want.has || (err != nil) != want.fails {
			t.Errorf("status %s: got %t and %v, want %+v", status, has, err, want)
		}
	}
}

func TestEverySettingThatNeedsANamespaceIsReset(t *testing.T) {
	unit, err := os.ReadFile("../../../../deploy/systemd/keepmesh-witness@.service")
	if err != nil {
		t.Fatal(err)
	}
	resets := settingsWithoutMounts("web", "keepmesh-w-web")
	for _, key := range regexp.MustCompile(`(?m)^(Protect\w+|Private\w+|\w+Paths|TemporaryFileSystem)=`).FindAllString(string(unit), -1) {
		isReset := slices.ContainsFunc(resets, func(s string) bool { return strings.HasPrefix(s, key) })
		if !isReset && key != "ProtectClock=" { // that is only a filter of system calls and devices
			t.Errorf("%s is not reset", key)
		}
	}
}
