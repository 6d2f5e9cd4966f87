package export

import (
	"crypto/rand"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/internal/util/safepath"
)

// maxLinks is the kernel's limit for the links in one path.
const maxLinks = 40

// resolve returns the path at the end of a chain of symbolic links. That file need not exist.
func resolve(path string) (string, error) {
	for range maxLinks {
		target, err := trustedTarget(path)
		if err != nil || target == "" {
			return path, err
		}
		if !filepath.IsAbs(target) {
			dir, _ := filepath.Split(path)
			target = dir + target // Join would resolve .. without regard to links
		}
		path = target
	}
	return path, &fs.PathError{Op: "open", Path: path, Err: unix.ELOOP}
}

// trustedTarget returns the target of a symbolic link, or "" if the path is none. It fails if another
// user may have chosen the target, which would let that user overwrite any file.
func trustedTarget(path string) (target string, err error) {
	err = safepath.InDir("open", path, func(dir int, name string) error {
		var link, parent unix.Stat_t
		err := errors.Join(unix.Fstatat(dir, name, &link, unix.AT_SYMLINK_NOFOLLOW), unix.Fstat(dir, &parent))
		switch {
		case errors.Is(err, fs.ErrNotExist):
			return nil
		case err != nil || link.Mode&unix.S_IFMT != unix.S_IFLNK:
			return err
		case !safepath.IsTrusted(link.Uid) || !safepath.IsTrusted(parent.Uid):
			return safepath.ErrUntrusted
		}
		text := make([]byte, unix.PathMax)
		n, err := unix.Readlinkat(dir, name, text)
		target = string(text[:max(n, 0)])
		return err
	})
	return target, err
}

// relink atomically replaces a file by a symbolic link.
func relink(path, target string) error {
	next := path + "." + rand.Text()
	if err := os.Symlink(target, next); err != nil {
		return err
	}
	return os.Rename(next, path)
}
