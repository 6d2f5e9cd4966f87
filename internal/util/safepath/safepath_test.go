package safepath

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/lab/otheruser"
)

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func wantContent(t *testing.T, path, want string) {
	t.Helper()
	if got, err := os.ReadFile(path); string(got) != want {
		t.Errorf("%s has %q (%v), want %q", path, got, err, want)
	}
}

// enterHost changes to a directory with root's private/file and another user's directory app.
func enterHost(t *testing.T) {
	t.Chdir(t.TempDir())
	must(t, os.Mkdir("private", 0o700), os.WriteFile("private/file", []byte("precious"), 0o600), os.Mkdir("app", 0o755))
	otheruser.Own(t, "app")
}

func TestLinksOfOtherUsersAreNotFollowed(t *testing.T) {
	enterHost(t)
	otheruser.Link(t, "../private/file", "app/file")
	otheruser.Link(t, "../private/new", "app/dangling")
	otheruser.Link(t, "../private", "app/dir")
	otheruser.Link(t, "private/file", "in-roots-dir")
	must(t, os.Symlink("../private/file", "app/roots-link"), os.Symlink("app/file", "chain"), os.Link("private/file", "app/hard"))
	results := map[string]error{
		"Remove":      Remove("app/dir/file"),
		"MkdirAll":    MkdirAll("app/dir/new/below", 0o700),
		"ReplaceFile": ReplaceFile("app/dir/file", nil, 0o600),
	}
	for _, path := range []string{"app/file", "app/dangling", "app/dir/file", "in-roots-dir", "app/roots-link", "chain", "app/hard"} {
		results[path] = WriteFile(path, []byte("x"), 0o600)
	}
	for name, err := range results {
		if !errors.Is(err, ErrUntrusted) {
			t.Errorf("%s: got %v, want a refusal", name, err)
		}
	}
	must(t, ReplaceFile("app/file", nil, 0o600), WriteFile("app/plain", nil, 0o600))
	wantContent(t, "private/file", "precious")
	if entries, _ := os.ReadDir("private"); len(entries) != 1 {
		t.Errorf("root's directory has %v", entries)
	}
}

func TestOwnLinksAreFollowed(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	must(t, MkdirAll("disk/logs/", 0o700), os.Symlink(dir+"/disk/logs", "logs"), os.Symlink("logs/../real", "log"), os.Symlink("loop", "loop"))
	must(t, WriteFile("log", []byte("a longer text"), 0o600), WriteFile(dir+"//./log", []byte("short"), 0o600))
	wantContent(t, "disk/real", "short")
	for path, want := range map[string]error{"loop": unix.ELOOP, "": fs.ErrNotExist, "none/x": fs.ErrNotExist, "log/": unix.ENOTDIR, "logs": unix.EISDIR} {
		if err := WriteFile(path, nil, 0o600); !errors.Is(err, want) {
			t.Errorf("%q: got %v, want %v", path, err, want)
		}
	}

	r, w, err := os.Pipe() // as /dev/stdout in a container
	must(t, err)
	defer r.Close()
	must(t, WriteFile(fmt.Sprintf("/dev/fd/%d", w.Fd()), []byte("line"), 0o600), w.Close())
	if got, _ := io.ReadAll(r); string(got) != "line" {
		t.Errorf("the pipe got %q", got)
	}
}

func TestFIFOBlocksNothing(t *testing.T) {
	path := t.TempDir() + "/fifo"
	must(t, unix.Mkfifo(path, 0o600))
	if err := WriteFile(path, nil, 0o600); !errors.Is(err, unix.ENXIO) {
		t.Errorf("writing: %v", err)
	}
	writer, err := os.OpenFile(path, os.O_RDWR, 0)
	must(t, err)
	defer writer.Close()
	if _, err := ReadInput(path, 64); !errors.Is(err, errNotRegular) {
		t.Errorf("reading: %v", err)
	}
}

func TestInputOfAnotherUserRevealsNoPrivateFile(t *testing.T) {
	enterHost(t)
	must(t, os.WriteFile("app/own", []byte("precious"), 0o600))
	otheruser.Own(t, "app/own")
	for _, path := range []string{"private/file", otheruser.Link(t, "own", "app/current")} {
		if text, err := ReadInput(path, 3); string(text) != "pre" {
			t.Errorf("%s: got %q, %v", path, text, err)
		}
	}
	if text, err := ReadInput(otheruser.Link(t, "../private/file", "app/secret"), 64); !errors.Is(err, ErrUntrusted) {
		t.Errorf("got %q, %v, want a refusal", text, err)
	}
}
