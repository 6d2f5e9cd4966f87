package e2e

import (
	"fmt"
	"os"
	"testing"
	"time"
)

// logPressure makes a failed lab log when it ran, and how long the machine's programs waited meanwhile.
// That shows whether several labs have failed for one reason. It excuses no failure.
func logPressure(t *testing.T) {
	began, forDisk, forCPU := time.Now(), readPressure("io"), readPressure("cpu")
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("this lab ran from %s to %s, while programs of this machine waited %s for a disk and %s for a CPU",
				began.Format(time.TimeOnly), time.Now().Format(time.TimeOnly), readPressure("io")-forDisk, readPressure("cpu")-forCPU)
		}
	})
}

func readPressure(resource string) time.Duration {
	text, _ := os.ReadFile("/proc/pressure/" + resource) // a kernel without it reports no waits
	return waitedTime(string(text))
}

// waitedTime returns how long some program has waited, from the text of a file in /proc/pressure.
func waitedTime(pressure string) time.Duration {
	var average float64
	var microseconds int64
	_, _ = fmt.Sscanf(pressure, "some avg10=%f avg60=%f avg300=%f total=%d", &average, &average, &average, &microseconds)
	return (time.Duration(microseconds) * time.Microsecond).Truncate(time.Millisecond)
}

func TestWaitedTimeIsThatOfAnyProgram(t *testing.T) {
	const pressure = "some avg10=0.69 avg60=2.46 avg300=1.75 total=10030717\nfull avg10=0.21 avg60=1.65 avg300=1.25 total=7133906\n"
	if got, want := waitedTime(pressure), 10030*time.Millisecond; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
