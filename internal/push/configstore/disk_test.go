package configstore

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/versions"
)

// A disk may fill up while a version is on trial, so a rollback must not need a new block.
func TestJournalUpdatesNeedNoNewBlocks(t *testing.T) {
	d := In(t.TempDir())
	inForce(t, d, 1)
	if err := d.Reserve(); err != nil {
		t.Fatal(err)
	}
	blocks := func() map[uint64]int64 { // by inode
		out := map[uint64]int64{}
		for _, name := range []string{d.journal(), d.previous()} {
			var st syscall.Stat_t
			if err := syscall.Stat(name, &st); err != nil {
				t.Fatal(err)
			}
			out[st.Ino] = st.Blocks
		}
		return out
	}
	before := blocks()
	if len(before) != 2 {
		t.Fatalf("the journal and the one before it have %d files", len(before))
	}
	try(t, d, 2, at(0).In(time.Minute))
	for range 3 {
		if err := d.Update(func(j *Journal) error { j.Extend("p", at(0).In(time.Hour)); return nil }); err != nil {
			t.Fatal(err)
		}
	}
	if err := d.Update(func(j *Journal) error { j.Undo("p", "it is wrong", false, at(0).Wall); return nil }); err != nil {
		t.Fatal(err)
	}
	if now := blocks(); !maps.Equal(before, now) {
		t.Errorf("files and their blocks were %v, and are %v", before, now)
	}
	if j, err := d.Journal(); err != nil || j.Version != 1 || j.Trial != nil {
		t.Errorf("the journal has %+v, %v", j, err)
	}
}

// The disk accepts no writes at all, for example because it became read-only.
func TestRollbackWorksOnUnwritableDisk(t *testing.T) {
	data, run := t.TempDir(), t.TempDir()
	d := In(data).Beside(run)
	inForce(t, d, 1)
	try(t, d, 2, at(0).In(time.Minute))
	block := filepath.Join(d.previous(), "x")
	if err := errors.Join(os.Remove(d.previous()), os.MkdirAll(block, 0o700)); err != nil {
		t.Fatal(err)
	}
	if err := d.Reserve(); err == nil {
		t.Error("Reserve succeeds on an unwritable disk")
	}
	if err := In(block).Room(); err != nil {
		t.Error(err)
	}
	if err := In(d.journal()).Room(); err == nil || !strings.Contains(err.Error(), "free some space in") {
		t.Errorf("Room below a regular file: %v", err)
	}
	if err := d.Update(func(*Journal) error { return nil }); err == nil {
		t.Fatal("the disk takes writes")
	}
	if err := d.Settle(func(j *Journal) error { j.Undo("p", "it is wrong", false, at(0).Wall); return nil }); err != nil {
		t.Fatal(err)
	}
	// Another process, or the next one, knows it too; a node with another data_dir does not.
	if j, err := In(data).Beside(run).Journal(); err != nil || j.Version != 1 || j.Trial != nil {
		t.Errorf("it reads %+v, %v", j, err)
	}
	if j, err := In(t.TempDir()).Beside(run).Journal(); err != nil || j.Changes != 0 {
		t.Errorf("another node reads %+v, %v", j, err)
	}
	if err := os.RemoveAll(d.previous()); err != nil {
		t.Fatal(err)
	}
	if err := d.Store(); err != nil {
		t.Fatal(err)
	}
	if j, err := In(data).Journal(); err != nil || j.Version != 1 || j.Trial != nil {
		t.Errorf("the disk has %+v, %v", j, err)
	}
	if _, err := os.Stat(d.beside()); err == nil {
		t.Error("the run directory still has a journal")
	}
}

// Even if nothing can be written, the deadline applies on every call.
func TestTheDeadlineNeedsNoDisk(t *testing.T) {
	d := In(t.TempDir()) // and no run directory
	inForce(t, d, 1)
	try(t, d, 2, at(0).In(time.Minute))
	if err := errors.Join(os.Remove(d.previous()), os.MkdirAll(filepath.Join(d.previous(), "x"), 0o700)); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		j, back, err := d.Expire(at(time.Hour))
		if err == nil || back == nil || j.Version != 1 || j.Trial != nil {
			t.Errorf("at the deadline: %+v, %+v, %v", j, back, err)
		}
		if wait, any := j.Next(at(time.Hour)); any {
			t.Errorf("something more is to happen in %s", wait)
		}
	}
}

// A version that was rolled back never runs, whatever is damaged.
func TestFallbackUsesOnlyVersionsThatWereActive(t *testing.T) {
	for name, damage := range map[string]func(Disk) error{
		"the active version": func(Disk) error { return nil },
		"and its journal":    func(d Disk) error { return os.WriteFile(d.journal(), nil, 0o600) },
		"and both journals": func(d Disk) error {
			return errors.Join(os.WriteFile(d.journal(), nil, 0o600), os.WriteFile(d.previous(), nil, 0o600))
		},
	} {
		d := In(t.TempDir())
		save := func(n uint64) {
			if err := d.Save(n, bundle("global_defs {\n}\n")); err != nil {
				t.Fatal(err)
			}
		}
		save(1)
		inForce(t, d, 1)
		for undone := uint64(2); undone < 6; undone++ {
			save(undone)
			try(t, d, undone, at(0).In(time.Minute))
			if _, back, err := d.Expire(at(time.Hour)); back == nil || err != nil {
				t.Fatal(back, err)
			}
		}
		save(6)
		try(t, d, 6, at(0).In(time.Minute))
		kept := versions.Agreed{Cluster: "c", Revision: 1, Kept: 6}
		if err := d.Update(func(j *Journal) error { j.Agree(kept, at(0).Wall); return nil }); err != nil {
			t.Fatal(err)
		}
		save(7) // and was never tried
		d.Tidy()
		if err := errors.Join(os.WriteFile(filepath.Join(d.version(6), "files/keepalived.conf"), nil, 0o600), os.Remove(d.copyOf(6)), damage(d)); err != nil {
			t.Fatal(err)
		}
		if _, err := d.Repair(); err != nil {
			t.Fatal(err)
		}
		if got, err := d.Choose("/etc/own.conf"); err != nil || got.Mark.Version != 1 {
			t.Errorf("%s is damaged: version %d runs, %v", name, got.Mark.Version, err)
		}
	}
}

func TestStartingAloneRollsBackATrial(t *testing.T) {
	j := Journal{Version: 2, Trial: &Trial{Push: "p", Former: 1, Until: at(0).In(time.Minute)}}
	if back := j.StartAlone("it is alone", at(0).Wall); back == nil || back.Version != 2 || j.Version != 1 {
		t.Errorf("it runs version %d, %+v", j.Version, back)
	}
	if back := j.StartAlone("it is alone", at(0).Wall); back != nil || j.Version != 1 {
		t.Errorf("with nothing on trial: %+v", back)
	}
}

func TestDetachmentIgnoresClockSteps(t *testing.T) {
	j := Journal{Version: 3}
	if err := j.Detach(at(0), time.Hour); err != nil {
		t.Fatal(err)
	}
	ahead, later := at(time.Minute), at(time.Hour)
	ahead.Wall = ahead.Wall.AddDate(1, 0, 0)
	later.Wall = later.Wall.AddDate(-1, 0, 0)
	if j.Expire(ahead); j.Detached == nil {
		t.Error("it ends when the clock is set ahead")
	}
	if j.Expire(later); j.Detached != nil {
		t.Error("it does not end when the clock was set back")
	}
}

// A copy repairs its version, and is kept for as long as the version is.
func TestCopiesOfVersions(t *testing.T) {
	d := In(t.TempDir())
	for n := uint64(1); n <= 9; n++ {
		if err := d.Save(n, bundle("x\n")); err != nil {
			t.Fatal(err)
		}
		inForce(t, d, n)
	}
	if err := os.RemoveAll(d.copies()); err != nil { // as an older release leaves it
		t.Fatal(err)
	}
	inForce(t, d, 6, 8, 9)
	if err := os.RemoveAll(d.version(9)); err != nil {
		t.Fatal(err)
	}
	d.Tidy()
	for n, want := range map[uint64]bool{1: false, 5: false, 6: true, 8: true, 9: true} {
		if _, err := os.Stat(d.copyOf(n)); (err == nil) != want {
			t.Errorf("the copy of version %d exists: %v", n, err == nil)
		}
	}
	b, err := d.Bundle(9)
	if err != nil {
		t.Fatal(err)
	}
	if err := d.Save(9, b); err != nil {
		t.Fatal(err)
	}
	if _, err := d.plain(9); err != nil {
		t.Errorf("the version was not repaired: %v", err)
	}
}
