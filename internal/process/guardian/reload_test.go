package guardian

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/internal/settings"
)

// reload_file tells a program that writes the configuration that it is being read.
func TestReloadFileExistsWhileFilesAreRead(t *testing.T) {
	file := filepath.Join(t.TempDir(), "busy")
	if err := os.WriteFile(file, []byte("written, reload!"), 0o644); err != nil {
		t.Fatal(err)
	}
	g := &Guardian{log: slog.New(slog.DiscardHandler), control: &child{}, version: &Version{Reload: Reload{File: file}}}
	looked := false
	g.opt.Load = func(running *Version) (*Version, error) {
		looked = true
		if b, err := os.ReadFile(file); err != nil || len(b) > 0 || running.Reload != g.version.Reload {
			t.Errorf("while files are read: %q, %v", b, err)
		}
		return nil, errors.New("bad")
	}
	g.reload()
	if _, err := os.Stat(file); !errors.Is(err, os.ErrNotExist) || !looked {
		t.Errorf("afterwards: %v", err)
	}
	g.planned.close()
}

func TestParseReloadTime(t *testing.T) {
	now := time.Date(2026, 12, 17, 12, 0, 0, 0, time.UTC)
	for text, want := range map[string]string{
		"12:00:01Z":            "2026-12-17 12:00:01",
		"12:00:00Z":            "2026-12-18 12:00:00",
		"27-01-02 03:04:05Z":   "2027-01-02 03:04:05",
		"2027-01-02 03:04:05Z": "2027-01-02 03:04:05",
		"2026-12-17 11:59:59Z": "", "1:02:03Z": "", "25:00:00Z": "", " 12:00:01Z": "", "2027-02-30 00:00:00Z": "", "soon": "",
	} {
		at, _, err := parseTime(text, now)
		if got := at.UTC().Format(time.DateTime); (err == nil) != (want != "") || err == nil && got != want {
			t.Errorf("%q: %s, %v; want %q", text, got, err, want)
		}
	}
}

// The file may appear, change and disappear. The reload that it schedules removes it, or with
// reload_repeat keeps it for the next day.
func TestReloadTimeFileSchedulesAReload(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "at")
	write := func(at time.Time) {
		t.Helper()
		if err := os.WriteFile(file, []byte(at.Format(time.TimeOnly)+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	for _, repeat := range []bool{false, true} {
		a := scheduleReload(file, repeat, slog.New(slog.NewTextHandler(t.Output(), nil)))
		limit := time.After(time.Minute)
		next := func(what string, ok func() bool) {
			for !ok() {
				select {
				case <-a.changed:
					a.read()
				case <-limit:
					t.Fatalf("repeat %v: timed out waiting for %s", repeat, what)
				}
			}
		}
		write(time.Now().Add(time.Hour))
		next("the schedule", func() bool { return !a.at.IsZero() })
		if err := os.Remove(file); err != nil {
			t.Fatal(err)
		}
		next("its cancellation", func() bool { return a.at.IsZero() })
		for a.at.IsZero() || time.Until(a.at) > time.Hour { // after a stall, that time of day means tomorrow
			previous := a.at
			write(time.Now().Add(2 * time.Second))
			next("the new schedule", func() bool { return !a.at.IsZero() && !a.at.Equal(previous) })
		}
		for rung := false; !rung; {
			select {
			case <-a.timer.C:
				rung = a.due()
			case <-limit:
				t.Fatalf("repeat %v: the timer never fires", repeat)
			}
		}
		if _, err := os.Stat(file); (err == nil) != repeat {
			t.Errorf("repeat %v: afterwards the file is %v", repeat, err)
		}
		a.close()
	}
}

// Without a vrrp process nothing manages the addresses, so exactly those of the active configuration
// are silenced.
func TestReloadWithoutVRRPProcessSilencesNewAddresses(t *testing.T) {
	next := &Version{Summary: "next"}
	var silent *settings.VRRP
	g := &Guardian{log: slog.New(slog.DiscardHandler), vrrp: &child{role: "vrrp"}, control: &child{role: "cluster"}, version: &Version{}}
	g.opt.Load = func(*Version) (*Version, error) { return next, nil }
	g.opt.Purge = func(*settings.VRRP) (int, error) { return 0, nil }
	g.opt.Silence = func(v *settings.VRRP, _ func()) error { silent = v; return nil }
	g.reload()
	g.planned.close()
	if g.version != next || silent != &next.VRRP {
		t.Errorf("the active version is %q, silenced is %p, want %p", g.version.Summary, silent, &next.VRRP)
	}
}

// Other nodes take over as soon as they learn that a process has died, so they must not be notified
// while an address may still be configured.
func TestReleaseIsAnnouncedOnlyAfterPurge(t *testing.T) {
	for _, purged := range []error{nil, errors.New("the kernel refuses")} {
		g := &Guardian{log: slog.New(slog.DiscardHandler), version: &Version{}}
		cleaned, released := false, 0
		g.opt.Purge = func(*settings.VRRP) (int, error) { cleaned = true; return 1, purged }
		g.opt.Silence = func(_ *settings.VRRP, silent func()) error { silent(); return nil }
		g.purge("in a test", true, func() {
			if released++; !cleaned {
				t.Error("released before the purge")
			}
		})
		if (released == 1) != (purged == nil) {
			t.Errorf("with error %v, released %d times", purged, released)
		}
	}
}
