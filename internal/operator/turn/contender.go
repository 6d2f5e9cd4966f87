package turn

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/daemon/client"
)

// flag announces a command that has the turn, or is about to take it.
type flag struct {
	ID      string             `json:"id"` // random, because two nodes can have one name
	Node    string             `json:"node"`
	Command client.TurnCommand `json:"command"`
	// Since is when the command arrived, by its node's clock. A wrong clock only changes the order.
	Since time.Time `json:"since"`
}

// String names the command for people.
func (f flag) String() string { return fmt.Sprintf("`keepmesh %s` on %s", f.Command, f.Node) }

// compareFlags orders commands by their arrival. All nodes get the same order.
func compareFlags(a, b flag) int { return cmp.Or(a.Since.Compare(b.Since), cmp.Compare(a.ID, b.ID)) }

// contender is a command that wants the turn. It repeatedly reads the raised flags of all nodes.
//
//   - It gets the turn if its own flag was raised during a whole reading that found no other. Of two commands,
//     the one that raised its flag last sees the other's, so they never have the turn together.
//   - It lowers its flag while it sees that of an earlier command. The earliest command never does, and so
//     gets the turn when the present one has finished.
type contender struct {
	flag     flag
	isRaised bool // changes only between two readings, and stays set during the turn
}

func newContender(own flag) contender { return contender{flag: own, isRaised: true} }

// observe takes the flags of the other commands from one reading, and reports whether the turn has come.
func (c *contender) observe(others []flag) (hasTurn bool) {
	hasTurn = c.isRaised && len(others) == 0
	c.isRaised = !slices.ContainsFunc(others, func(f flag) bool { return compareFlags(f, c.flag) < 0 })
	return hasTurn
}
