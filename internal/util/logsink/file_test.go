package logsink

import (
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"
)

// The test runs itself again, so that its standard error is a pipe.
func TestLogFileKeepsNoCopyOfStandardError(t *testing.T) {
	const variable = "KEEPMESH_TEST_LOG_FILE"
	path := os.Getenv(variable)
	if path == "" {
		cmd := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
		cmd.Env = append(os.Environ(), variable+"="+filepath.Join(t.TempDir(), "log"))
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("%v: %s", err, out)
		}
		return
	}
	f, err := openFile(path, func([]byte) {})
	if err != nil {
		t.Fatal(err)
	}
	defer f.close()
	var copied, own string
	f.thread.Do(func() {
		copied, _ = os.Readlink("/proc/thread-self/fd/2")
		own, _ = os.Readlink("/proc/self/fd/2")
	})
	inMainTable, _ := os.Readlink("/proc/self/fd/" + strconv.Itoa(f.fd))
	if isShared := filepath.Base(inMainTable) == filepath.Base(path); copied == own && !isShared {
		t.Errorf("the thread keeps %s open", copied)
	}
}
