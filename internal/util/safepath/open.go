// Package safepath opens the paths that an operator names, without letting another user redirect them.
//
// A symbolic link is followed only if the link and its directory belong to root or to this process's user.
// That applies to every component of a path. The kernel's fs.protected_symlinks covers only sticky
// directories such as /tmp, and not one that an application owns.
//
// Each component is opened relative to its parent, so a link cannot be swapped in after its check.
package safepath

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sys/unix"
)

// ErrUntrusted means that a path leads through a link that another user may have placed.
var ErrUntrusted = errors.New("a link that another user controls")

// maxLinks is the kernel's limit for the links in one path (path_resolution(7)).
const maxLinks = 40

// IsTrusted reports whether a user is root or the user of this process.
func IsTrusted(uid uint32) bool { return uid == 0 || int(uid) == os.Geteuid() || uid == systemOwner() }

// systemOwner returns the owner of /. In a user namespace, the host's root appears under that ID.
var systemOwner = sync.OnceValue(func() uint32 {
	var st unix.Stat_t
	_ = unix.Stat("/", &st) // after a failure, the owner is root
	return st.Uid
})

// Open is open(2) under the rule of this package, with O_CLOEXEC. Its errors are of type *fs.PathError.
// It uses only plain descriptors, so it also works on an fsguard.Thread.
func Open(path string, flag int, perm fs.FileMode) (fd int, err error) {
	w := walk{dir: unix.AT_FDCWD, rest: components(path)}
	defer w.enter(unix.AT_FDCWD)
	fd, err = w.open(flag, perm)
	if err != nil {
		return -1, &fs.PathError{Op: "open", Path: path, Err: err}
	}
	return fd, nil
}

// components splits a path. That of an absolute path begins with "/".
func components(path string) []string {
	names := strings.FieldsFunc(path, func(r rune) bool { return r == '/' })
	if strings.HasPrefix(path, "/") {
		names = slices.Insert(names, 0, "/")
	}
	if strings.HasSuffix(path, "/") {
		names = append(names, ".") // only a directory matches
	}
	return names
}

// walk resolves one path.
type walk struct {
	dir   int      // the directory that has been reached
	rest  []string // the components below it
	links int      // how many have been followed
}

func (w *walk) enter(dir int) {
	if w.dir != unix.AT_FDCWD {
		_ = unix.Close(w.dir)
	}
	w.dir = dir
}

func (w *walk) open(flag int, perm fs.FileMode) (int, error) {
	for len(w.rest) > 0 {
		name := w.rest[0]
		w.rest = w.rest[1:]
		isLast := len(w.rest) == 0
		how := unix.O_PATH | unix.O_DIRECTORY
		if isLast {
			how = flag &^ unix.O_TRUNC // the file is checked first
		}
		fd, target, err := w.step(name, how, perm)
		switch {
		case err != nil:
			return -1, err
		case target != "":
			w.rest = append(components(target), w.rest...)
		case !isLast:
			w.enter(fd)
		default:
			if err := w.finish(fd, name, flag); err != nil {
				_ = unix.Close(fd)
				return -1, err
			}
			return fd, nil
		}
	}
	return -1, unix.ENOENT
}

// step opens one component. For a trusted link it returns the target instead.
func (w *walk) step(name string, flag int, perm fs.FileMode) (fd int, target string, err error) {
	fd, openErr := openAt(w.dir, name, flag|unix.O_NOFOLLOW, perm)
	if openErr == nil || errors.Is(openErr, unix.EEXIST) || flag&unix.O_NOFOLLOW != 0 {
		return fd, "", openErr
	}
	link, err := openAt(w.dir, name, unix.O_PATH|unix.O_NOFOLLOW, 0)
	if err != nil {
		return -1, "", openErr
	}
	defer unix.Close(link)
	st, dir, err := w.statWithDir(link)
	if err != nil || st.Mode&unix.S_IFMT != unix.S_IFLNK {
		return -1, "", openErr
	}
	if !isTrustedLink(link, name, st.Uid, dir.Uid) {
		return -1, "", untrusted(name)
	}
	w.links++
	if w.links > maxLinks {
		return -1, "", unix.ELOOP
	}
	if isInProc(link) { // only the kernel can follow /proc/self/fd/1 to a pipe
		fd, err = openAt(w.dir, name, flag, perm)
		return fd, "", err
	}
	text := make([]byte, unix.PathMax)
	n, err := unix.Readlinkat(link, "", text)
	return -1, string(text[:max(n, 0)]), err
}

// isTrustedLink reports whether no other user can have chosen the target of a symbolic link. /proc/self
// is the kernel's, although it belongs to an unmapped user in a user namespace.
func isTrustedLink(link int, name string, owner, ownerOfDir uint32) bool {
	isProcSelf := name == "self" && isInProc(link)
	return isProcSelf || (IsTrusted(owner) && IsTrusted(ownerOfDir))
}

// finish refuses a hard link that another user may have made, and then applies O_TRUNC.
func (w *walk) finish(fd int, name string, flag int) error {
	st, dir, err := w.statWithDir(fd)
	if err != nil || st.Mode&unix.S_IFMT != unix.S_IFREG {
		return err
	}
	isInOthersDir := !IsTrusted(dir.Uid) && st.Uid != dir.Uid
	isInPublicDir := dir.Mode&unix.S_IWOTH != 0
	if st.Nlink > 1 && (isInOthersDir || isInPublicDir) {
		return untrusted(name)
	}
	if flag&unix.O_TRUNC != 0 {
		return unix.Ftruncate(fd, 0)
	}
	return nil
}

func (w *walk) statWithDir(fd int) (file, dir unix.Stat_t, err error) {
	err = errors.Join(unix.Fstat(fd, &file), unix.Fstatat(w.dir, "", &dir, unix.AT_EMPTY_PATH))
	return file, dir, err
}

func untrusted(name string) error {
	return fmt.Errorf("%s is %w; remove it, or name the real path", name, ErrUntrusted)
}

func isInProc(fd int) bool {
	var st unix.Statfs_t
	return unix.Fstatfs(fd, &st) == nil && st.Type == unix.PROC_SUPER_MAGIC
}

// openAt retries after a signal, which FUSE and CIFS report in spite of SA_RESTART.
func openAt(dir int, name string, flag int, perm fs.FileMode) (int, error) {
	for {
		fd, err := unix.Openat(dir, name, flag|unix.O_CLOEXEC, uint32(perm.Perm()))
		if err != unix.EINTR {
			return fd, err
		}
	}
}
