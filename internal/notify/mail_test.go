package notify

import (
	"context"
	"os"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"golang.org/x/sys/unix"
)

func TestMailIsForObjectsThatAskForIt(t *testing.T) {
	var got []Change
	n := New(nil, nil, &observed{})
	defer n.Close(context.Background())
	err := n.Apply(Config{
		Hooks: map[Object]Hooks{
			{ipc.Instance, "A"}: {Mail: true}, {ipc.Instance, "B"}: {}, {ipc.Instance, "D"}: {Mail: true, TellDeleted: true}, {ipc.Group, "A"}: {Mail: true},
		},
		Mail: func(c Change) { got = append(got, c) },
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []Change{
		{ipc.Instance, "A", Master, 100}, {ipc.Instance, "B", Master, 100}, {ipc.Instance, "C", Master, 100}, {ipc.Group, "A", Backup, 0},
		{ipc.Instance, "A", MasterPriority, 90}, {ipc.Instance, "A", Deleted, 90}, {ipc.Instance, "D", Deleted, 90},
	} {
		deliver(t, n, c)
	}
	// An instance removed without notify_deleted is mailed as FAULT, like its other notifications.
	want := []Change{{ipc.Instance, "A", Master, 100}, {ipc.Group, "A", Backup, 0}, {ipc.Instance, "A", Fault, 90}, {ipc.Instance, "D", Deleted, 90}}
	if d := cmp.Diff(want, got); d != "" {
		t.Error(d)
	}
	if err := n.Apply(Config{Hooks: map[Object]Hooks{{ipc.Instance, "A"}: {Mail: true}}}); err != nil {
		t.Fatal(err)
	}
	deliver(t, n, Change{ipc.Instance, "A", Backup, 1})
	if len(got) != len(want) {
		t.Errorf("mailed without a relay: %v", got[len(want):])
	}
}

func TestRepeatWritesOnlyToTheFIFO(t *testing.T) {
	path := filepath.Join(t.TempDir(), "fifo")
	if err := unix.Mkfifo(path, 0o600); err != nil {
		t.Fatal(err)
	}
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	n := New(nil, nil, &observed{})
	defer n.Close(context.Background())
	err = n.Apply(Config{
		Hooks: map[Object]Hooks{{ipc.Instance, "A"}: {Mail: true}},
		FIFOs: []FIFOConfig{{Path: path}},
		Mail:  func(c Change) { t.Errorf("mailed %v", c) },
	})
	if err != nil {
		t.Fatal(err)
	}
	n.Repeat(Change{ipc.Instance, "A", Master, 100})
	n.Repeat(Change{ipc.Group, "G", Backup, 0})
	want := "INSTANCE \"A\" MASTER 100\nGROUP \"G\" BACKUP 0\n"
	got := make([]byte, len(want))
	if _, err := f.Read(got); err != nil || string(got) != want {
		t.Errorf("%q, %v", got, err)
	}
}
