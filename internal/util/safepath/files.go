package safepath

import (
	"cmp"
	"crypto/rand"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// OpenFile is os.OpenFile by way of [Open].
func OpenFile(path string, flag int, perm fs.FileMode) (*os.File, error) {
	fd, err := Open(path, flag, perm)
	if err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(fd), path), nil
}

// WriteFile is os.WriteFile by way of [Open]. It does not wait for the reader of a FIFO. An existing file
// keeps its owner, so secrets need [Replace].
func WriteFile(path string, content []byte, perm fs.FileMode) error {
	f, err := OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC|unix.O_NONBLOCK, perm)
	if err != nil {
		return err
	}
	_, err = f.Write(content)
	return cmp.Or(err, f.Close())
}

// InDir opens the directory of a path by way of [Open], and calls do with it and the last component.
// op names the operation in the error.
func InDir(op, path string, do func(dir int, name string) error) error {
	parent, name := filepath.Split(path)
	dir, err := Open(cmp.Or(parent, "."), unix.O_PATH|unix.O_DIRECTORY, 0)
	if err == nil {
		defer unix.Close(dir)
		err = do(dir, name)
	}
	if inner, ok := errors.AsType[*fs.PathError](err); ok {
		return &fs.PathError{Op: inner.Op, Path: path, Err: inner.Err}
	}
	if err != nil {
		return &fs.PathError{Op: op, Path: path, Err: err}
	}
	return nil
}

// ReplaceFile is [Replace] for content that is in memory.
func ReplaceFile(path string, content []byte, perm fs.FileMode) error {
	return Replace(path, perm, func(f *os.File) error {
		_, err := f.Write(content)
		return err
	})
}

// Replace lets fill write a new file, and renames that over whatever is at the path. The umask does not
// apply to perm.
func Replace(path string, perm fs.FileMode, fill func(*os.File) error) error {
	return InDir("write", path, func(dir int, name string) error {
		temporary := "." + name + "." + rand.Text()[:10]
		fd, err := openAt(dir, temporary, unix.O_WRONLY|unix.O_CREAT|unix.O_EXCL, 0o600)
		if err != nil {
			return &fs.PathError{Op: "open", Path: path, Err: err}
		}
		f := os.NewFile(uintptr(fd), path)
		_ = f.Chmod(perm) // some file systems have no modes
		err = fill(f)
		err = cmp.Or(err, f.Close())
		if err == nil {
			err = unix.Renameat(dir, temporary, dir, name)
		}
		if err != nil {
			_ = unix.Unlinkat(dir, temporary, 0)
		}
		return err
	})
}

// Remove deletes a file or a link, by way of [InDir].
func Remove(path string) error {
	return InDir("remove", path, func(dir int, name string) error { return unix.Unlinkat(dir, name, 0) })
}

// MkdirAll is os.MkdirAll by way of [Open].
func MkdirAll(path string, perm fs.FileMode) error {
	err := checkDir(path)
	if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	path = strings.TrimRight(path, "/")
	if parent, _ := filepath.Split(path); parent != "" {
		if err := MkdirAll(parent, perm); err != nil {
			return err
		}
	}
	err = InDir("mkdir", path, func(dir int, name string) error { return unix.Mkdirat(dir, name, uint32(perm.Perm())) })
	if errors.Is(err, fs.ErrExist) {
		return checkDir(path) // another process was faster
	}
	return err
}

func checkDir(path string) error {
	fd, err := Open(path, unix.O_PATH|unix.O_DIRECTORY, 0)
	if err != nil {
		return err
	}
	return unix.Close(fd)
}

// OpenInput opens a file that another user may maintain, for reading and without waiting for the writer of
// a FIFO. It follows that user's links too, except to a file that only root can read.
func OpenInput(path string) (*os.File, error) {
	const flag = os.O_RDONLY | unix.O_NONBLOCK | unix.O_NOCTTY
	f, err := os.OpenFile(path, flag, 0)
	if err != nil {
		return nil, err
	}
	var st unix.Stat_t
	if unix.Fstat(int(f.Fd()), &st) == nil && !isPrivate(&st) {
		return f, nil
	}
	f.Close()
	return OpenFile(path, flag, 0)
}

func isPrivate(st *unix.Stat_t) bool {
	groupCanRead := st.Mode&unix.S_IRGRP != 0 && st.Gid != 0
	return IsTrusted(st.Uid) && st.Mode&unix.S_IROTH == 0 && !groupCanRead
}

var errNotRegular = errors.New("not a regular file")

// ReadInput returns at most limit bytes from the start of a regular file, by way of [OpenInput].
func ReadInput(path string, limit int64) ([]byte, error) {
	f, err := OpenInput(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	if info, err := f.Stat(); err != nil || !info.Mode().IsRegular() {
		return nil, &fs.PathError{Op: "read", Path: path, Err: errNotRegular}
	}
	return io.ReadAll(io.LimitReader(f, limit))
}
