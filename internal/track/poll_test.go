package track

import (
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/keepmesh/keepmesh/internal/settings"
)

// Kernel files change without an inotify event. The test uses one whose value it can change without
// touching the file.
func TestKernelFileIsPolled(t *testing.T) {
	f := newFilesFixture(t)
	before, err := os.ReadFile("/proc/self/oom_score_adj")
	if err != nil {
		t.Fatal(err)
	}
	link := filepath.Join(t.TempDir(), "link")
	if err := os.Symlink("/proc/self/oom_score_adj", link); err != nil {
		t.Fatal(err)
	}
	value, _ := ParseValue(string(before))
	step := 1
	if value > 990 { // 1000 is the highest
		step = -1
	}
	defer os.WriteFile("/proc/self/oom_score_adj", before, 0)
	for i, path := range []string{"/proc/self/oom_score_adj", link} {
		f.Apply([]settings.File{{ID: "a", Path: path}})
		f.want(t, "a="+strconv.Itoa(value+i*step)+" holds "+strconv.Itoa(value+i*step))
		put(t, "/proc/thread-self/oom_score_adj", strconv.Itoa(value+(i+1)*step)) // the same value by another name
		f.want(t, "a="+strconv.Itoa(value+(i+1)*step)+" holds "+strconv.Itoa(value+(i+1)*step))
	}
}

func TestFilesWithInotifySupportAreNotPolled(t *testing.T) {
	for path, want := range map[string]bool{
		t.TempDir(): false, filepath.Join(t.TempDir(), "later"): false, "/proc/uptime": true, "/proc/none": true, "/sys/kernel": true, "/no/such/folder": false,
	} {
		if got := needsPolling(path); got != want {
			t.Errorf("%s: %v, want %v", path, got, want)
		}
	}
}
