package script

import (
	"errors"
	"os"
	"strings"

	"github.com/keepmesh/keepmesh/internal/util/account"
)

// DefaultUser is the account that scripts run under when neither script_user
// nor the script names one and the account exists.
const DefaultUser = "keepalived_script"

// resolveAccount sets the command's credentials. As in keepalived, a missing user is an error, and
// the daemon's own user is the last resort only without enable_script_security.
func (c *Command) resolveAccount(d Defaults) error {
	if c.User != "" {
		return c.runAs(c.User, c.Group, d.AllGroups)
	}
	if d.User != "" {
		return c.runAs(d.User, d.Group, d.AllGroups)
	}
	err := c.runAs(DefaultUser, "", d.AllGroups)
	if d.Secure || !errors.Is(err, account.ErrNotFound) {
		return err
	}
	c.UID = uint32(os.Geteuid())
	c.GID = uint32(os.Getegid())
	c.Groups = []uint32{c.GID}
	return nil
}

func (c *Command) runAs(user, group string, allGroups bool) error {
	group, hasColon := strings.CutPrefix(group, ":")
	found, err := account.Lookup(user, group)
	if err != nil {
		return err
	}
	c.UID = found.UID
	c.GID = found.GID
	c.Groups = []uint32{found.GID}
	c.home = found.Home
	if hasColon || allGroups {
		c.Groups, err = account.Groups(user)
	}
	return err
}
