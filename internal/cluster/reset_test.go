package cluster

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/lab/virtual"
)

// A disk error interrupts a reset at each step. The node comes back, as before or as a new one, and
// repeating the command completes the reset.
func TestResetInterruptedByDiskError(t *testing.T) { virtual.Test(t, testResetInterruptedByDiskError) }

func testResetInterruptedByDiskError(t *testing.T) {
	w := newWorld(t, "voter", "voter", "voter")
	x := w.nodes[2]
	for _, name := range []string{"node.pem", removedFile} {
		previous := x.mgr.Member().id.UUID()
		path := filepath.Join(x.dir, "data", name)
		_ = os.Rename(path, path+".away") // fails for the file that does not exist
		if err := os.MkdirAll(filepath.Join(path, "x"), 0o700); err != nil {
			t.Fatal(err)
		}
		err := x.Reset(t.Context(), true)
		if err == nil || !strings.Contains(err.Error(), "run `keepmesh cluster reset` again") {
			t.Errorf("%s: first attempt: %v", name, err)
		}
		if err := os.RemoveAll(path); err != nil {
			t.Fatal(err)
		}
		_ = os.Rename(path+".away", path)
		w.eventually("the node is back", func() bool { return w.agree(3, 3) })
		if err := x.Reset(t.Context(), true); err != nil {
			t.Errorf("%s: second attempt: %v", name, err)
		}
		w.eventually("the node is a new member", func() bool {
			m := x.mgr.Member()
			return m != nil && m.id.UUID() != previous && w.agree(3, 3)
		})
	}
}

// Raft's directory can only be partly deleted. The node must not vote with half its state, and the
// command in the error completes the reset.
func TestResetThatLeavesPartOfRaft(t *testing.T) { virtual.Test(t, testResetThatLeavesPartOfRaft) }

func testResetThatLeavesPartOfRaft(t *testing.T) {
	w := newWorld(t, "voter", "voter", "voter")
	x := w.nodes[2]
	previous := x.mgr.Member().id.UUID()
	stuck := filepath.Join(x.dir, "data", "raft", "stuck")
	f, err := os.Create(stuck)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	const immutable = 0x10 // FS_IMMUTABLE_FL of linux/fs.h
	if err := unix.IoctlSetPointerInt(int(f.Fd()), unix.FS_IOC_SETFLAGS, immutable); err != nil {
		if os.Getenv("HA_REQUIRE") == "all" {
			t.Fatalf("no file can be made immutable here: %v", err)
		}
		t.Skipf("no file can be made immutable here: %v", err)
	}
	free := func() error { return unix.IoctlSetPointerInt(int(f.Fd()), unix.FS_IOC_SETFLAGS, 0) }
	defer func() { _ = free() }()
	err = x.Reset(t.Context(), true)
	if err == nil {
		t.Fatal("the partial reset reported success")
	}
	w.eventually("the others have not lost their quorum", func() bool { return w.nodes[0].mgr.Member().raft.Status().Quorum })
	if m := x.mgr.Member(); m != nil && m.id.UUID() == previous {
		t.Error("the node still has its previous identity")
	}
	if err := free(); err != nil {
		t.Fatal(err)
	}
	if err := x.runs(err.Error()); err != nil {
		t.Errorf("the suggested command fails: %v", err)
	}
	w.eventually("the node is a new member", func() bool { return w.agree(3, 3) })
}
