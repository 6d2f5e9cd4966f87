package script

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/keepmesh/keepmesh/internal/util/fsguard"
)

// Security checks the path of a script as keepalived does, if it runs with root's user or group, or
// gains one of them by setuid or setgid. Every part of the path must then belong to root and must
// not be writable by others nor by a group other than root's, except directories with the sticky
// bit. That applies both to a symbolic link and to its target.
//
// With enable_script_security an unsafe script is disabled; without it keepalived
// logs the violation and runs it (and -t exits with 6).
func Security(path string, uid, gid uint32) error {
	abs, err := filepath.Abs(path)
	if err != nil {
		return fmt.Errorf("script %s: %w", path, err)
	}
	target, err := filepath.EvalSymlinks(abs)
	if err != nil {
		return inaccessible(path, err)
	}
	info, err := os.Stat(target)
	if err != nil {
		return inaccessible(path, err)
	}
	if uid != 0 && gid != 0 && !becomesRoot(info) {
		return nil
	}
	return cmp.Or(checkPath(target), checkPath(abs))
}

// becomesRoot reports whether a program is setuid or setgid root.
func becomesRoot(info os.FileInfo) bool {
	st, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return true
	}
	setsUser := st.Uid == 0 && info.Mode()&os.ModeSetuid != 0
	setsGroup := st.Gid == 0 && info.Mode()&os.ModeSetgid != 0
	return setsUser || setsGroup
}

// checkPath checks a file and each directory above it.
func checkPath(path string) error {
	for at := path; ; at = filepath.Dir(at) {
		info, err := os.Lstat(at)
		if err != nil {
			return inaccessible(path, err)
		}
		if reason, fix := weakness(at, info); reason != "" {
			return fmt.Errorf("unsafe permissions found for script '%s': %s %s; %s", path, at, reason, fix)
		}
		if at == "/" {
			return nil
		}
	}
}

func inaccessible(path string, err error) error {
	return fmt.Errorf("script '%s' cannot be accessed: %w; correct the path", path, rootCause(err))
}

// Check is Security for a resolved command, with a timeout (fsguard.ErrHung). A command that sh reads from a
// redirection has no file to check.
func (c Command) Check() error {
	if c.Shell && strings.HasPrefix(c.Args[0], "<") {
		return nil
	}
	_, err := fsguard.Do(c.Path, func() (struct{}, error) { return struct{}{}, Security(c.Path, c.UID, c.GID) })
	return err
}

func weakness(path string, info os.FileInfo) (reason, fix string) {
	st, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return "has an unknown owner", "move the script to a local file system"
	}
	sticky := info.IsDir() && info.Mode()&os.ModeSticky != 0
	perm := info.Mode().Perm()
	switch {
	case st.Uid != 0:
		return fmt.Sprintf("belongs to uid %d, not to root", st.Uid), "run: chown root " + path
	case info.Mode()&os.ModeSymlink != 0: // its permissions have no effect
	case perm&0o002 != 0 && !sticky:
		return "is writable by everybody", "run: chmod o-w " + path
	case perm&0o020 != 0 && st.Gid != 0 && !sticky:
		return fmt.Sprintf("is writable by group %d, not root's", st.Gid), "run: chmod g-w " + path
	}
	return "", ""
}
