package config

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"
)

// liveBytes returns the heap that a loaded configuration retains, including its source text.
func liveBytes(text string) (cfg *Config, bytes uint64) {
	var before, after runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&before)
	cfg, _ = Load(bundleOf(strings.Clone(text)), Options{NodeID: "x"})
	runtime.GC()
	runtime.ReadMemStats(&after)
	runtime.KeepAlive(text)
	return cfg, after.HeapAlloc - min(before.HeapAlloc, after.HeapAlloc)
}

// load reads the file as `keepmesh check` does, and fails the test if it has problems.
func load(t *testing.T, file string) time.Duration {
	t.Helper()
	begin := time.Now()
	cfg, problems := Load(File(file), Options{NodeID: "x"})
	if cfg == nil || KeepalivedCode(problems) != 0 {
		t.Fatalf("the text does not load: %.500s", problemLines(problems))
	}
	return time.Since(begin)
}

// TestLoadedConfigurationRetainsLittleMemory compares the memory that a loaded configuration
// retains, including its source text, with the size of that text.
func TestLoadedConfigurationRetainsLittleMemory(t *testing.T) {
	Load(bundleOf("global_defs {\n}\n"), Options{NodeID: "x"}) // build the keyword table first
	for _, perService := range []int{1000, 20000} {
		text := bigText(20000, perService)
		cfg, bytes := liveBytes(text)
		ratio := float64(bytes) / float64(len(text))
		runtime.KeepAlive(cfg)
		t.Logf("20000 real servers, %d in each service, %d bytes of text: %.2f times the text is kept", perService, len(text), ratio)
		if ratio > 3 {
			t.Errorf("%.2f times the text is kept, want at most 3", ratio)
		}
	}
}

// peak runs a program and returns its run time and its peak memory in kB, as last sampled before it
// exits.
func peak(t *testing.T, name string, args ...string) (time.Duration, int) {
	t.Helper()
	var out bytes.Buffer
	cmd := exec.Command(name, args...)
	cmd.Stdout, cmd.Stderr = &out, &out
	begin := time.Now()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	most := 0
	for {
		select {
		case err := <-ended:
			if err != nil {
				t.Fatalf("%s: %v: %.500s", name, err, out.Bytes())
			}
			return time.Since(begin), most
		case <-time.After(time.Millisecond):
			status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", cmd.Process.Pid))
			if _, after, ok := bytes.Cut(status, []byte("VmHWM:")); ok {
				kB, _ := strconv.Atoi(string(bytes.Fields(after)[0]))
				most = max(most, kB)
			}
		}
	}
}

// TestAgainstKeepalived compares the time to load and check many real servers with `keepalived -t`,
// taking the best of several runs. It runs only if KEEPMESH_BENCH is set. With KEEPMESH_BIN it also
// prints the time and memory of a complete `keepmesh check`.
func TestAgainstKeepalived(t *testing.T) {
	if os.Getenv("KEEPMESH_BENCH") == "" {
		t.Log("KEEPMESH_BENCH=1 compares with keepalived -t")
		return
	}
	needKeepalived(t)
	for _, c := range []struct{ servers, perService int }{{12500, 1000}, {50000, 1000}, {2500, 2500}, {10000, 10000}} {
		text := bigText(c.servers, c.perService)
		file := filepath.Join(t.TempDir(), "big.conf")
		if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		ours, theirs, theirPeak := time.Duration(1<<62), time.Duration(1<<62), 0
		whole, wholePeak := time.Duration(1<<62), 0
		for range 4 {
			ours = min(ours, load(t, file))
			took, memory := peak(t, "unshare", "-rn", "keepalived", "-t", "-f", file)
			theirs, theirPeak = min(theirs, took), max(theirPeak, memory)
			if bin := os.Getenv("KEEPMESH_BIN"); bin != "" {
				took, memory := peak(t, bin, "check", file)
				whole, wholePeak = min(whole, took), max(wholePeak, memory)
			}
		}
		t.Logf("%d real servers, %d in each service: ours %v (%.1f ns for each byte), keepalived -t %v: %.3f of its time",
			c.servers, c.perService, ours, float64(ours)/float64(len(text)), theirs, float64(ours)/float64(theirs))
		if wholePeak > 0 {
			t.Logf("  the whole of keepmesh check: %v, %.3f of its time; %d kB at most, %.2f of its %d kB, %.1f times the text",
				whole, float64(whole)/float64(theirs), wholePeak, float64(wholePeak)/float64(theirPeak), theirPeak, 1024*float64(wholePeak)/float64(len(text)))
		}
	}
}
