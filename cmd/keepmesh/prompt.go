package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/internal/util/termtext"
)

// onTerminal reports whether the user can answer a prompt. It is true for input that is not a file,
// as in tests.
func onTerminal(cmd *cobra.Command) bool {
	f, ok := cmd.InOrStdin().(*os.File)
	if !ok {
		return true
	}
	_, err := unix.IoctlGetTermios(int(f.Fd()), unix.TCGETS)
	return err == nil
}

func ask(cmd *cobra.Command, question string) (bool, error) {
	if !onTerminal(cmd) {
		return false, errors.New("there is no terminal to ask for confirmation; add --yes")
	}
	fmt.Fprint(progressOutput(cmd), question+" [y/N] ")
	// Read one byte at a time, so that the next line is left for the next prompt.
	var answer []byte
	for b := make([]byte, 1); ; answer = append(answer, b[0]) {
		if n, err := cmd.InOrStdin().Read(b); n == 0 || err != nil || b[0] == '\n' {
			break
		}
	}
	a := strings.ToLower(strings.TrimSpace(string(answer)))
	return a == "y" || a == "yes", nil
}

// harm is what a plan would cost, as the end of a sentence that begins with "because".
type harm string

const (
	harmless       harm = ""
	losesAddresses harm = "addresses would be lost"
	losesServers   harm = "virtual servers would be lost"
	addsObstacle   harm = "the fence would endanger an address"
	losesGuards    harm = "addresses would lose their fencing or their last check"
)

// lossOf returns the harm of losing some addresses, if there are any.
func lossOf(addresses []string) harm {
	return phrase.Either(len(addresses) > 0, losesAddresses, harmless)
}

// confirm asks whether to go ahead with a plan that has been printed, and returns an error if not. Without
// a terminal, only a harmless plan goes ahead.
func confirm(cmd *cobra.Command, question string, cost harm) error {
	switch {
	case onTerminal(cmd):
		if ok, err := ask(cmd, question); !ok {
			return cmp.Or(err, errors.New("nothing was changed"))
		}
	case cost != harmless:
		return fmt.Errorf("nothing was changed, because %s and there is no terminal to ask for confirmation; add --yes to accept that", cost)
	}
	return nil
}

// guard asks whether to go ahead despite a warning, and returns an error if not, or if there is no terminal.
// A user who has accepted the risk with a flag only gets the warning. With --json the caller puts it into the
// reply instead.
func guard(cmd *cobra.Command, warning, question string, isAccepted bool) error {
	if warning == "" || (isAccepted && inJSON(cmd)) {
		return nil
	}
	if !isAccepted && !onTerminal(cmd) {
		return fmt.Errorf("nothing was changed. %s. There is no terminal to ask for confirmation; add --yes to accept that", warning)
	}
	fmt.Fprintln(cmd.ErrOrStderr(), "warning: "+termtext.Line(warning))
	if isAccepted {
		return nil
	}
	return confirm(cmd, question, harm(warning))
}

// maxListedAddresses limits the addresses that a plan names.
const maxListedAddresses = 20

// lossWarning is the line of a plan about the addresses that would be lost.
func lossWarning(lost []string) string {
	list := strings.Join(lost[:min(len(lost), maxListedAddresses)], ", ")
	if more := len(lost) - maxListedAddresses; more > 0 {
		list += fmt.Sprintf(" and %d more", more)
	}
	return "warning: no node would hold " + list
}
