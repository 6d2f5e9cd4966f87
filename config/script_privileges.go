package config

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/internal/util/account"
	"github.com/keepmesh/keepmesh/internal/util/fsguard"
)

// checkPrivileges reports a script for which the daemon lacks the privileges.
func (d *decoder) checkPrivileges(u *scriptUse, x *scriptFile) {
	if d.opt.CanRun == nil {
		return
	}
	user := cmp.Or(u.spec.User, d.cfg.Global.ScriptUser)
	if user == "" && d.hasDefaultScriptUser() {
		user = defaultScriptUser
	}
	file := x.file
	if errors.Is(x.err, fs.ErrPermission) {
		file = u.spec.Args[0]
	}
	if err := d.opt.CanRun(user, file); err != nil {
		d.report(u.spec.Pos, Error, OursOnly, u.path, u.keyword, err.Error(), "name the daemon's user in script_user or at the script, and let it execute the file")
	}
}

// CanRun is [Options.CanRun] for the calling process.
func CanRun(user, file string) error {
	uid := os.Geteuid()
	if user != "" && (uid != 0 || lacksSetuid()) {
		if found, err := account.Lookup(user, ""); err == nil && int(found.UID) != uid {
			return fmt.Errorf("the daemon runs as uid %d, and may not switch to the user %s", uid, printable(user))
		}
	}
	if uid == 0 || file == "" {
		return nil
	}
	isDenied, _ := fsguard.Do(file, func() (bool, error) { // a hung file system is reported elsewhere
		return errors.Is(unix.Access(file, unix.X_OK), fs.ErrPermission), nil
	})
	if isDenied {
		return fmt.Errorf("the daemon runs as uid %d, and may not execute %s", uid, printable(ProgramLabel(file)))
	}
	return nil
}

// lacksSetuid reports whether this process is known to lack CAP_SETUID, as root may in a container.
func lacksSetuid() bool {
	var sets [2]unix.CapUserData
	err := unix.Capget(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &sets[0])
	return err == nil && sets[0].Effective&(1<<unix.CAP_SETUID) == 0
}
