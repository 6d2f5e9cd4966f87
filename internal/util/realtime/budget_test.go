package realtime

import (
	"bytes"
	"os"
	"os/exec"
	"runtime"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// policies counts the threads of the process by their policy.
func policies(t *testing.T) map[uint32]int {
	t.Helper()
	out := map[uint32]int{}
	if err := EachThread(func(tid int) error {
		attr, err := unix.SchedGetAttr(tid, 0)
		if err == nil {
			out[attr.Policy]++
		}
		return err
	}); err != nil {
		t.Fatal(err)
	}
	return out
}

// The test changes the scheduling of its whole process, so it runs in a child process.
func TestExceedingTheBudgetSuspendsRealTime(t *testing.T) {
	const inner = "KEEPMESH_TEST_BUDGET"
	if os.Getenv(inner) == "" {
		cmd := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$", "-test.v")
		cmd.Env = append(os.Environ(), inner+"=1")
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		if bytes.Contains(out, []byte("--- SKIP")) {
			t.Skipf("%s", out)
		}
		t.Logf("%s", out)
		return
	}
	runtime.GOMAXPROCS(1) // as in the vrrp process
	changes := make(chan bool, 4)
	b := Budget{OnChange: func(on bool) { changes <- on }}
	if err := b.Begin(0); err != nil {
		if os.Getenv("HA_REQUIRE") == "all" {
			t.Fatal(err)
		}
		t.Skipf("this machine gives no real-time scheduling: %v", err)
	}
	if p := policies(t); !b.Now() || p[unix.SCHED_NORMAL] > 0 {
		t.Fatalf("threads by policy: %v", p)
	}
	// A runaway loop keeps the runtime's only P busy.
	began := cpuTime()
	for n := 0; b.Now(); n++ {
		if cpuTime()-began > 4*time.Second {
			t.Fatal("the process is still real-time after 4 s of computing")
		}
	}
	if on := <-changes; on || policies(t)[unix.SCHED_RR] > 0 {
		t.Errorf("OnChange got %v; threads by policy: %v", on, policies(t))
	}
	t.Logf("normal scheduling after %s of computing", cpuTime()-began)
	if err := b.End(); err != nil || b.Begun() {
		t.Errorf("%v", err)
	}
	// The budget can be started again, and its new threads are real-time too.
	if err := b.Begin(0); err != nil || !b.Now() {
		t.Fatal(err)
	}
	if err := b.End(); err != nil || b.Now() || policies(t)[unix.SCHED_RR] > 0 {
		t.Errorf("%v; threads by policy: %v", err, policies(t))
	}
}

// cpuTime returns the CPU time that this process has used.
func cpuTime() time.Duration {
	var usage unix.Rusage
	_ = unix.Getrusage(unix.RUSAGE_SELF, &usage)
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
