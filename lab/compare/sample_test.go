package compare

import (
	"os"
	"regexp"
	"strings"
	"testing"
	"time"
)

func TestClientCountsOutagesAndMoves(t *testing.T) {
	const s = time.Second
	seen := []stretch{{0, LB1}, {1 * s, Nobody}, {2 * s, LB1}, {3 * s, Nobody}, {5 * s, LB2}, {6 * s, LB1}, {7 * s, Nobody}}
	if got := unserved(seen, 11*s); got != 7*s {
		t.Errorf("unserved for %s, want 7s", got)
	}
	if got := moves(seen); got != 2 {
		t.Errorf("%d moves, want 2", got)
	}
}

func TestRepeatedMasterScriptIsNoTakeover(t *testing.T) {
	entries := []entry{{0, LB1, stateMaster}, {1, LB2, stateMaster}, {2, LB1, stateBackup}, {3, LB2, stateMaster}, {4, LB1, stateMaster}}
	if got := takeovers(entries, LB1); got != 2 {
		t.Errorf("%d takeovers, want 2", got)
	}
}

func TestScriptsAgreeWithTheHolder(t *testing.T) {
	for reports, want := range map[string]bool{
		"lb1 MASTER, lb2 BACKUP":                    true,
		"lb2 MASTER, lb2 OFF, lb1 MASTER":           true,
		"lb1 MASTER, lb1 service-stops":             true,
		"lb1 MASTER, lb2 MASTER, lb2 BACKUP":        false, // the last MASTER script ran on the backup
		"lb2 MASTER, lb1 MASTER":                    false, // the backup never left MASTER
		"lb2 BACKUP, lb1 MASTER, lb1 BACKUP":        false,
		"lb2 MASTER, lb2 BACKUP, lb1 script-sleeps": false,
	} {
		var entries []entry
		for report := range strings.SplitSeq(reports, ", ") {
			name, what, _ := strings.Cut(report, " ")
			entries = append(entries, entry{node: Node(name), action: action(what)})
		}
		if got := scriptsAgree(entries, LB1); got != want {
			t.Errorf("%s: got %t", reports, got)
		}
	}
}

// The comparison adds only priorities, notify scripts, and the user that runs them.
func TestPairHasTheConfigurationOfTheREADME(t *testing.T) {
	readme, err := os.ReadFile("../../README.md")
	if err != nil {
		t.Fatal(err)
	}
	_, rest, _ := strings.Cut(string(readme), "```conf\n")
	recommended, _, _ := strings.Cut(rest, "```")
	recommended = regexp.MustCompile(` +#.*`).ReplaceAllString(recommended, "")
	recommended = strings.Replace(recommended, "    fencing_policy quorum\n", "", 1) // as it tells a pair to
	added := regexp.MustCompile(`(?m)^global_defs \{[^}]*\}\n\n|^ *notify_.*\n|^@lb\d priority .*\n`)
	if got := added.ReplaceAllString(Pair.conf("eth0"), ""); got != recommended {
		t.Errorf("the comparison runs\n%s\nbut the README recommends\n%s", got, recommended)
	}
}
