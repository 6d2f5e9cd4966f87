package configstore

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/versions"
	"github.com/keepmesh/keepmesh/internal/util/clock"
)

func bundle(text string) *config.Bundle {
	return &config.Bundle{Name: "keepalived.conf", Dir: "/etc/keepalived", Files: []config.BundleFile{
		{Path: "keepalived.conf", Text: text}, {Path: "conf.d/a.conf", Text: "a\n"}, {Path: "/srv/shared.conf", Text: "b\n"},
	}}
}

func at(wall time.Duration) clock.Time {
	return clock.Time{Boot: "one", Since: time.Hour + wall, Wall: time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC).Add(wall)}
}

func try(t *testing.T, d Disk, version uint64, until clock.Deadline) {
	t.Helper()
	err := d.Update(func(j *Journal) error {
		j.Trial = &Trial{Push: "p", Former: j.Version, Until: until}
		j.Version = version
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// inForce activates the given versions in order.
func inForce(t *testing.T, d Disk, versions ...uint64) {
	t.Helper()
	for _, n := range versions {
		if err := d.Update(func(j *Journal) error { j.Version = n; return nil }); err != nil {
			t.Fatal(err)
		}
	}
}

func TestVersionsAreStoredAsPrivatePlainFiles(t *testing.T) {
	d := In(t.TempDir())
	want := bundle("global_defs {\n}\n")
	if err := d.Save(3, want); err != nil {
		t.Fatal(err)
	}
	got, err := d.Bundle(3)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("read back (-want +got):\n%s", diff)
	}
	text, err := os.ReadFile(filepath.Join(d.dir, "v3/files/keepalived.conf"))
	if err != nil || string(text) != want.Files[0].Text {
		t.Errorf("the main file has %q, %v", text, err)
	}
	err = filepath.WalkDir(d.dir, func(path string, e os.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := e.Info()
		if err == nil && info.Mode().Perm()&0o077 != 0 {
			t.Errorf("%s has mode %s", path, info.Mode())
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestANameCannotLeadOutOfTheDirectory(t *testing.T) {
	b := bundle("")
	b.Files[1].Path = "../../../root/.profile"
	if err := In(t.TempDir()).Save(1, b); err == nil || !strings.Contains(err.Error(), "is outside") {
		t.Errorf("got %v", err)
	}
}

func TestDeadlineRestoresPreviousVersion(t *testing.T) {
	d := In(t.TempDir())
	for n, text := range map[uint64]string{1: "one\n", 2: "two\n"} {
		if err := d.Save(n, bundle(text)); err != nil {
			t.Fatal(err)
		}
	}
	runs := func(want string) {
		t.Helper()
		c, err := d.Choose("/etc/own.conf")
		if err != nil {
			t.Fatal(err)
		}
		if c.Mark.Version == 0 {
			if want != "own" {
				t.Errorf("the own file is active, not %q", want)
			}
			return
		}
		if text, _ := c.Source.Read(c.Source.Main()); text != want {
			t.Errorf("%q is active, not %q", text, want)
		}
	}
	runs("own")
	try(t, d, 1, at(0).In(time.Minute))
	runs("one\n")
	if _, back, err := d.Expire(at(59 * time.Second)); back != nil || err != nil {
		t.Errorf("before the deadline: %+v, %v", back, err)
	}
	if _, back, err := d.Expire(at(time.Minute)); back == nil || back.Version != 1 || err != nil {
		t.Errorf("at the deadline: %+v, %v", back, err)
	}
	runs("own")
	if err := d.Update(func(j *Journal) error { j.Version = 1; return nil }); err != nil {
		t.Fatal(err)
	}
	try(t, d, 2, at(0).In(time.Minute))
	runs("two\n")
	if _, _, err := d.Expire(at(2 * time.Minute)); err != nil {
		t.Fatal(err)
	}
	runs("one\n")
}

func TestADamagedVersionIsNotRunAndNeitherIsTheOwnFile(t *testing.T) {
	d := In(t.TempDir())
	for n, text := range map[uint64]string{4: "four\n", 6: "six\n"} {
		if err := d.Save(n, bundle(text)); err != nil {
			t.Fatal(err)
		}
	}
	inForce(t, d, 4, 6)
	if err := os.WriteFile(filepath.Join(d.dir, "v6/files/keepalived.conf"), []byte("edited\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if got, err := d.Choose("/etc/own.conf"); err != nil || got.Mark.Version != 6 || got.Doubt != nil {
		t.Errorf("with a copy of it, it chose %+v, %v", got.Mark, err)
	}
	if err := os.WriteFile(d.copyOf(6), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	got, err := d.Choose("/etc/own.conf")
	if err != nil || got.Mark.Version != 4 || got.Doubt == nil {
		t.Errorf("it chose %+v, %v", got.Mark, err)
	}
	if err := errors.Join(os.RemoveAll(filepath.Join(d.dir, "v4")), os.RemoveAll(d.copies())); err != nil {
		t.Fatal(err)
	}
	if got, err := d.Choose("/etc/own.conf"); err == nil {
		t.Errorf("without any version it chose %+v", got)
	}
}

// An unreadable journal is recreated, and the node still has a configuration.
func TestDamagedJournalIsRecreated(t *testing.T) {
	for _, versions := range []uint64{0, 7} {
		for name, damage := range map[string]func(string) error{
			"empty":    func(path string) error { return os.WriteFile(path, nil, 0o600) },
			"garbage":  func(path string) error { return os.WriteFile(path, []byte("\x00\xff{"), 0o600) },
			"a folder": func(path string) error { return errors.Join(os.Remove(path), os.Mkdir(path, 0o700)) },
		} {
			d := In(t.TempDir())
			if versions > 0 {
				for n := range versions {
					if err := d.Save(n+1, bundle("global_defs {\n}\n")); err != nil {
						t.Fatal(err)
					}
				}
				if err := errors.Join(os.Remove(d.copyOf(versions)), os.Remove(filepath.Join(d.version(versions), "files/keepalived.conf"))); err != nil {
					t.Fatal(err)
				}
			}
			for n := range versions {
				inForce(t, d, n+1)
			}
			inForce(t, d, versions)
			if wrong, err := d.Repair(); wrong != nil || err != nil {
				t.Errorf("%s: a valid journal was repaired: %v, %v", name, wrong, err)
			}
			if err := damage(d.journal()); err != nil {
				t.Fatal(err)
			}
			if wrong, err := d.Repair(); wrong == nil || err != nil {
				t.Errorf("%s: Repair returned %v, %v", name, wrong, err)
			}
			want := max(versions, 1) - 1 // the newest version is incomplete
			if got, err := d.Choose("/etc/own.conf"); err != nil || got.Mark.Version != want {
				t.Errorf("%s: version %d is chosen, want %d: %v", name, got.Mark.Version, want, err)
			}
			if _, err := os.Lstat(d.journal() + ".damaged"); err != nil {
				t.Errorf("%s: the damaged journal was not kept: %v", name, err)
			}
		}
	}
}

// The active version and its rollback version are kept, however many newer ones exist.
func TestTidyLeavesWhatIsNeeded(t *testing.T) {
	d := In(t.TempDir())
	for n := uint64(1); n <= 9; n++ {
		if err := d.Save(n, bundle("x\n")); err != nil {
			t.Fatal(err)
		}
	}
	if err := d.Update(func(j *Journal) error { j.Version = 1; return nil }); err != nil {
		t.Fatal(err)
	}
	try(t, d, 3, at(0).In(time.Minute))
	d.Tidy()
	for n, want := range map[uint64]bool{1: true, 2: false, 3: true, 4: false, 7: true, 9: true} {
		if _, err := d.Bundle(n); (err == nil) != want {
			t.Errorf("version %d exists: %v", n, err == nil)
		}
	}
}

// The first push in a newly formed cluster does not bring back the nodes' own files, which are older
// than the version that they run.
func TestNewClusterKeepsTheActiveVersion(t *testing.T) {
	for _, end := range []versions.Agreed{{Push: "p"}, {Push: "p", Undoing: true}, {}} {
		end.Cluster, end.Revision, end.Never = "new", 9, true
		for name, j := range map[string]Journal{
			"before the trial": {Version: 7, Cluster: "old", Revision: 100},
			"on trial":         {Version: 8, Cluster: "old", Revision: 100, Trial: &Trial{Push: "p", Former: 7}},
		} {
			want := uint64(7)
			if j.Trial != nil && end.Push != "" && !end.Undoing {
				want = 8
			}
			if j.Agree(end, time.Time{}); j.Version != want {
				t.Errorf("%s, %+v: it runs version %d", name, end, j.Version)
			}
		}
	}
	j := Journal{Version: 7, Cluster: "old"}
	if j.Agree(versions.Agreed{Cluster: "new", Revision: 9}, time.Time{}); j.Version != 0 {
		t.Errorf("released: it runs version %d", j.Version)
	}
}

// A node's reaction to the log depends on what it runs and how much it has read.
func TestNodeReactionToTheLog(t *testing.T) {
	j := Journal{Version: 2, Cluster: "c", Revision: 5}
	trial := Journal{Version: 3, Cluster: "c", Revision: 5, Trial: &Trial{Push: "p", Former: 2}}
	detached := Journal{Version: 2, Cluster: "c", Revision: 5, Detached: &Detached{}}
	for name, c := range map[string]struct {
		j     Journal
		a     versions.Agreed
		runs  uint64
		whole bool
		want  Course
	}{
		"nothing is new":                        {j, versions.Agreed{Revision: 5, Kept: 2}, 2, true, Stay},
		"another version, with more to read":    {j, versions.Agreed{Revision: 6, Kept: 3}, 2, false, ReadOn},
		"another version, and that is all":      {j, versions.Agreed{Revision: 6, Kept: 3}, 2, true, Change},
		"a push goes on":                        {trial, versions.Agreed{Revision: 6, Kept: 2, Push: "p"}, 3, false, Change},
		"it is rolled back, with more to read":  {trial, versions.Agreed{Revision: 6, Kept: 2}, 3, false, Change},
		"it is kept":                            {trial, versions.Agreed{Revision: 6, Kept: 3}, 3, false, Change},
		"a fallback replaces a damaged version": {j, versions.Agreed{Revision: 5, Kept: 2}, 1, false, Change},
		"it is detached and runs its own file":  {detached, versions.Agreed{Revision: 5, Kept: 2}, 0, true, Stay},
	} {
		c.a.Cluster, c.a.Whole = "c", c.whole
		if got := c.j.Course(c.a, c.runs); got != c.want {
			t.Errorf("%s: %d, want %d", name, got, c.want)
		}
	}
}

// A node that rolls back by itself, or starts alone, is outdated until a majority has confirmed the
// active version and no push is running.
func TestNodeThatActsAloneIsOutdated(t *testing.T) {
	trial := func() *Journal {
		return &Journal{Version: 3, Cluster: "c", Revision: 5, Trial: &Trial{Push: "p", Former: 2, Until: at(0).In(time.Minute)}}
	}
	back, told, started := trial(), trial(), &Journal{Version: 2, Cluster: "c", Revision: 5}
	back.Expire(at(time.Hour))
	told.Undo("p", "it is bad", false, time.Time{})
	started.StartAlone("nobody answers", time.Time{})
	for _, c := range []struct {
		name  string
		j     *Journal
		alone bool
		kept  uint64 // the version that it runs after learning that version 3 was kept without it
		stays bool   // still outdated, because that was not compared with version 3
	}{{"already rolled back", back, true, 3, false}, {"told to go back", told, false, 2, false}, {"started", started, true, 2, true}} {
		if mark, _ := c.j.Runs(nil, nil); mark.Version != 2 || (mark.Alone != "") != c.alone {
			t.Errorf("%s: it runs %+v", c.name, mark)
		}
		for _, a := range []versions.Agreed{{Kept: 2, Revision: 5}, {Kept: 2, Revision: 5, Whole: true, Push: "q"}} {
			a.Cluster = "c"
			if c.j.Agree(a, time.Time{}); (c.j.Alone != "") != c.alone {
				t.Errorf("%s: after %+v it is alone: %q", c.name, a, c.j.Alone)
			}
		}
		if news := (versions.Agreed{Cluster: "c", Kept: 2, Revision: 5}); c.alone && c.j.Course(news, 2) != ReadOn {
			t.Errorf("%s: it does not query the active version", c.name)
		}
		changed := c.j.Agree(versions.Agreed{Cluster: "c", Kept: 3, Revision: 6, Without: true, Whole: true}, time.Time{})
		if (c.j.Alone != "") != c.stays || c.j.Version != c.kept || changed != (c.kept == 3) {
			t.Errorf("%s: in the end %+v, changed: %v", c.name, c.j, changed)
		}
	}
}

// The same applies to the node's own file, even while it is detached.
func TestOwnFileMayBeOutdated(t *testing.T) {
	d := In(t.TempDir())
	for _, j := range []Journal{{Alone: "x"}, {Alone: "x", Version: 1, Detached: &Detached{}}} {
		if err := d.Update(func(now *Journal) error { *now = j; return nil }); err != nil {
			t.Fatal(err)
		}
		if text, err := d.Choose("/etc/own.conf"); err != nil || text.Mark != (versions.Mark{Alone: "x"}) {
			t.Errorf("%+v: %+v, %v", j, text.Mark, err)
		}
	}
}
