package facts

import (
	"bytes"
	"io"
	"io/fs"
	"path"
	"syscall"
	"time"
)

// recordedFS is a read-only file system whose results are facts. It cuts files off after limit bytes.
type recordedFS struct {
	set   *Set
	real  fs.FS
	limit int64
}

// Stat implements fs.StatFS.
func (f recordedFS) Stat(name string) (fs.FileInfo, error) {
	attrs, err := Get(f.set, "stat", name, func() (attributes, error) {
		info, err := fs.Stat(f.real, name)
		if err != nil {
			return attributes{}, err
		}
		attrs := attributes{Mode: info.Mode(), Size: info.Size()}
		if st, ok := info.Sys().(*syscall.Stat_t); ok {
			attrs.UID, attrs.GID = st.Uid, st.Gid
		}
		return attrs, nil
	})
	if err != nil {
		return nil, err
	}
	return fileInfo{path.Base(name), attrs}, nil
}

// ReadDir implements fs.ReadDirFS. The entries have only a name and a type.
func (f recordedFS) ReadDir(name string) ([]fs.DirEntry, error) {
	type entry struct {
		Name string      `json:"name"`
		Type fs.FileMode `json:"type"`
	}
	list, err := Get(f.set, "dir", name, func() (list []entry, err error) {
		found, err := fs.ReadDir(f.real, name)
		for _, e := range found {
			list = append(list, entry{e.Name(), e.Type()})
		}
		return list, err
	})
	entries := make([]fs.DirEntry, len(list))
	for n, e := range list {
		entries[n] = fs.FileInfoToDirEntry(fileInfo{e.Name, attributes{Mode: e.Type}})
	}
	return entries, err
}

// Open implements fs.FS for regular files.
func (f recordedFS) Open(name string) (fs.File, error) {
	head, err := Get(f.set, "head", name, func() ([]byte, error) {
		file, err := f.real.Open(name)
		if err != nil {
			return nil, err
		}
		defer file.Close()
		return io.ReadAll(io.LimitReader(file, f.limit))
	})
	if err != nil {
		return nil, err
	}
	return openFile{bytes.NewReader(head), f, name}, nil
}

type openFile struct {
	io.Reader
	in   recordedFS
	name string
}

func (f openFile) Stat() (fs.FileInfo, error) { return f.in.Stat(f.name) }
func (openFile) Close() error                 { return nil }

// attributes are what is recorded of a file's status.
type attributes struct {
	Mode fs.FileMode `json:"mode"`
	Size int64       `json:"size"`
	UID  uint32      `json:"uid"`
	GID  uint32      `json:"gid"`
}

// fileInfo implements fs.FileInfo.
type fileInfo struct {
	name  string
	attrs attributes
}

func (i fileInfo) Name() string      { return i.name }
func (i fileInfo) Size() int64       { return i.attrs.Size }
func (i fileInfo) Mode() fs.FileMode { return i.attrs.Mode }
func (fileInfo) ModTime() time.Time  { return time.Time{} }
func (i fileInfo) IsDir() bool       { return i.attrs.Mode.IsDir() }
func (i fileInfo) Sys() any          { return &syscall.Stat_t{Uid: i.attrs.UID, Gid: i.attrs.GID} }
