// Package setaside renames files and directories that are no longer used, without replacing any that were
// set aside earlier. NAME becomes NAME.former, then NAME.former.2, and so on.
package setaside

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/internal/util/atomicfile"
	"github.com/keepmesh/keepmesh/internal/util/safepath"
)

// Exists reports whether a directory has an entry, which may be a dangling link.
func Exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

func numbered(path string, n int) string {
	if n == 1 {
		return path + ".former"
	}
	return path + ".former." + strconv.Itoa(n)
}

// count returns how often a path has been set aside.
func count(path string) (n int) {
	for Exists(numbered(path, n+1)) {
		n++
	}
	return n
}

// Next returns the name that Move would choose.
func Next(path string) string { return numbered(path, count(path)+1) }

// Latest returns the name that the last Move has chosen, or "".
func Latest(path string) string {
	if n := count(path); n > 0 {
		return numbered(path, n)
	}
	return ""
}

// Move durably renames a path, and returns the new name. It returns "" if the path does not exist.
func Move(path string) (string, error) {
	if _, err := os.Lstat(path); errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	target := Next(path)
	err := safepath.InDir("rename", path, func(dir int, name string) error {
		return unix.Renameat(dir, name, dir, filepath.Base(target))
	})
	if err != nil {
		return "", err
	}
	return target, atomicfile.SyncDir(filepath.Dir(path))
}
