package vm

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"path"
	"strings"

	"github.com/keepmesh/keepmesh/lab/script"
)

// File types of st_mode, as cpio(5) has them.
const (
	typeChar    = 0o020000
	typeDir     = 0o040000
	typeFile    = 0o100000
	typeSymlink = 0o120000
)

// archive writes a newc cpio archive, which the kernel unpacks as its initial root. Parent
// directories are created as needed, and only the first write of a name counts. A read error aborts
// the calling script.
type archive struct {
	w       *bufio.Writer
	written int64
	inode   int
	names   map[string]bool
}

func newArchive(w io.Writer) *archive {
	return &archive{w: bufio.NewWriterSize(w, 1<<20), names: map[string]bool{"/": true}}
}

// has reports whether the absolute path was written already.
func (a *archive) has(name string) bool { return a.names[path.Clean(name)] }

func (a *archive) dir(name string) { a.entry(name, typeDir|0o755, 0, nil) }

func (a *archive) symlink(name, target string) {
	a.entry(name, typeSymlink|0o777, int64(len(target)), strings.NewReader(target))
}

func (a *archive) text(name, data string) {
	a.entry(name, typeFile|0o644, int64(len(data)), strings.NewReader(data))
}

// console writes the device that the kernel opens for its first process.
func (a *archive) console() {
	a.dir("/dev")
	a.inode++
	a.names["/dev/console"] = true
	a.header("dev/console", typeChar|0o600, 0, 5, 1)
}

func (a *archive) file(name, from string) {
	if a.has(name) {
		return
	}
	f := script.Must(os.Open(from))
	defer f.Close()
	info := script.Must(f.Stat())
	a.entry(name, typeFile|uint32(info.Mode().Perm()), info.Size(), f)
}

// entry writes one member with exactly size bytes of its contents.
func (a *archive) entry(name string, mode uint32, size int64, data io.Reader) {
	name = path.Clean(name)
	if a.names[name] {
		return
	}
	if parent := path.Dir(name); !a.names[parent] {
		a.dir(parent)
	}
	a.names[name] = true
	a.inode++
	a.header(strings.TrimPrefix(name, "/"), mode, size, 0, 0)
	n, err := io.CopyN(a.w, data, size)
	script.Checkf(err, "%s: copying %d bytes", name, size)
	a.written += n
	a.pad()
}

func (a *archive) header(name string, mode uint32, size int64, major, minor int) {
	// magic, ino, mode, uid, gid, nlink, mtime, filesize, device (2), device
	// of the node (2), length of the name with its end, checksum.
	n, _ := fmt.Fprintf(a.w, "070701%08X%08X%08X%08X%08X%08X%08X%08X%08X%08X%08X%08X%08X%s\x00",
		a.inode, mode, 0, 0, 1, 0, size, 0, 0, major, minor, len(name)+1, 0, name)
	a.written += int64(n)
	a.pad()
}

// pad fills up to a multiple of four bytes.
func (a *archive) pad() {
	for ; a.written%4 != 0; a.written++ {
		a.w.WriteByte(0)
	}
}

// close writes the trailer, and returns the first write error.
func (a *archive) close() error {
	a.header("TRAILER!!!", 0, 0, 0, 0)
	return a.w.Flush()
}
