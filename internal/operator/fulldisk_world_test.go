package operator

import (
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/internal/util/atomicfile"
)

// writeUnlessFilled reports the obstacle that fill has created as a full disk.
func writeUnlessFilled(path string, text []byte) error {
	err := atomicfile.Write(path, text)
	if _, missing := os.Stat(filepath.Join(path, "x")); err != nil && missing == nil {
		return unix.ENOSPC
	}
	return err
}

// fill makes every write of the node's state file fail.
func (n *node) fill() {
	name := filepath.Join(n.dir, fileName)
	if info, err := os.Stat(name); err == nil && info.IsDir() {
		return
	}
	// The node may save, or remove what it saved, between the two steps.
	var err error
	for range 100 {
		_ = os.Rename(name, name+".kept")
		if err = os.MkdirAll(filepath.Join(name, "x"), 0o700); err == nil {
			return
		}
	}
	n.w.t.Error(err)
}

// room undoes fill.
func (n *node) room() {
	name := filepath.Join(n.dir, fileName)
	if err := os.RemoveAll(name); err != nil {
		n.w.t.Error(err)
	}
	// Keep a state file that the node has saved since then.
	_ = os.Link(name+".kept", name)
	_ = os.Remove(name + ".kept")
}
