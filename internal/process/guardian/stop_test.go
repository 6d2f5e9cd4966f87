package guardian

import (
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/fencing/timing"
	"github.com/keepmesh/keepmesh/internal/settings"
	"github.com/keepmesh/keepmesh/lab/testlog"
	"golang.org/x/sys/unix"
)

// withDemotionScripts returns a version whose instance has a lease and a BACKUP script.
func withDemotionScripts() *Version {
	v := &Version{ChildWait: time.Second}
	v.VRRP.Instances = []*settings.Instance{{Policy: "quorum", Scripts: timing.Scripts{Demote: true}}}
	return v
}

// The vrrp process may need longer than child_wait_time, because it keeps its lease for the scripts.
func TestStopLetsTheVRRPProcessWaitForScripts(t *testing.T) {
	ours, theirs, err := ipc.Pair()
	if err != nil {
		t.Fatal(err)
	}
	defer theirs.Close()
	defer ours.Close()
	socket, err := ipc.New(dup(t, ours), true)
	if err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		log := new(testlog.Log)
		g := &Guardian{log: slog.New(slog.NewTextHandler(log, nil)), messages: make(chan fromChild, 1), version: withDemotionScripts()}
		g.vrrp = &child{role: "vrrp", cmd: &exec.Cmd{Process: &os.Process{}}, control: socket, log: g.log}
		g.control = &child{role: "cluster"}
		g.version.VRRP.Instances[0].Scripts.StopDelay = time.Minute
		time.AfterFunc(timing.DemotionTimeout+time.Minute, func() { g.messages <- fromChild{child: g.vrrp} })
		g.stop()
		if strings.Contains(log.String(), "killing") {
			t.Errorf("the guardian gave up:\n%s", log)
		}
	})
}

// dup returns a descriptor that an ipc.Conn may own. The file's own would be closed twice, and the
// second time its number may belong to another test.
func dup(t *testing.T, file *os.File) int {
	t.Helper()
	fd, err := unix.FcntlInt(file.Fd(), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	return fd
}

// Only the control process can start the STOP scripts that the vrrp process waits for.
func TestStopStartsACrashedControlProcessFirst(t *testing.T) {
	program := filepath.Join(t.TempDir(), "control")
	marker := program + ".started"
	if err := os.WriteFile(program, []byte("#!/bin/sh\n: >'"+marker+"'\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	null, err := os.Open(os.DevNull)
	if err != nil {
		t.Fatal(err)
	}
	defer null.Close()
	var stopping atomic.Pointer[Guardian]
	hasStarted := make(chan bool, 1)
	g := talking(t, func(_ string, m *ipc.Message) []ipc.Message {
		if m.Stop != nil {
			_, err := os.Stat(marker)
			hasStarted <- err == nil
			g := stopping.Load()
			g.messages <- fromChild{child: g.vrrp}
		}
		return nil
	})
	g.version, g.startsAgain = withDemotionScripts(), true
	g.version.ChildWait = time.Hour
	g.control = &child{role: "cluster", program: program, events: null, life: 1, log: g.log, out: g.messages}
	stopping.Store(g)
	g.stop()
	if !<-hasStarted {
		t.Error("the vrrp process was stopped while no control process was running")
	}
}

// The service stops together with the daemon, so clients must not wait for the vote.
func TestStopGivesUpTheAddressesBeforeTheVote(t *testing.T) {
	for name, c := range map[string]struct {
		reply ipc.Message // of the control process to Stopping
		want  string
	}{
		"the vote takes long":         {ipc.Message{StopDelayed: &ipc.StopDelayed{}}, "cloud, resign, vote, stop"},
		"there is no vote to hand on": {ipc.Message{VoteHandedOn: &ipc.VoteHandedOn{}}, "cloud, resign, stop"},
		"no other node is ready":      {ipc.Message{VoteHandedOn: &ipc.VoteHandedOn{IsLastHolder: true}}, "cloud, stop"},
		"no node would serve":         {ipc.Message{VoteHandedOn: &ipc.VoteHandedOn{IsUnserved: true}}, "cloud, resign, stop at once"},
	} {
		var stopping atomic.Pointer[Guardian]
		steps := make(chan string, 8)
		g := talking(t, func(_ string, m *ipc.Message) []ipc.Message {
			g := stopping.Load()
			switch {
			case m.Leave != nil:
				steps <- "cloud"
				return []ipc.Message{{Left: &ipc.Left{}}}
			case m.Resign != nil && c.reply.StopDelayed != nil:
				steps <- "resign"
				time.AfterFunc(50*time.Millisecond, func() {
					steps <- "vote"
					g.messages <- fromChild{child: g.control, msg: &ipc.Message{VoteHandedOn: &ipc.VoteHandedOn{}}}
				})
			case m.Resign != nil:
				steps <- "resign"
			case m.Stop != nil && m.Stop.IsUnserved:
				steps <- "stop at once"
				g.messages <- fromChild{child: g.vrrp}
			case m.Stop != nil:
				steps <- "stop"
				g.messages <- fromChild{child: g.vrrp}
			}
			return nil
		})
		told := make(chan struct{})
		close(told)
		g.told, g.version.ChildWait = told, time.Hour
		g.version.Control.Mesh = &config.Mesh{}
		g.messages <- fromChild{child: g.control, msg: &c.reply}
		stopping.Store(g)
		g.stop()
		var got []string
		for len(steps) > 0 {
			got = append(got, <-steps)
		}
		if strings.Join(got, ", ") != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

// A busy control process may reply after the addresses have gone. A hung one never does.
func TestStopWaitsForALateReplyAboutTheVote(t *testing.T) {
	const handover = 20 * time.Second
	for name, c := range map[string]struct {
		reply    time.Duration // until StopDelayed
		min, max time.Duration // until Stop
	}{
		"busy": {3 * time.Second, handover, handover},
		"hung": {time.Hour, voteReplyTime, 10 * time.Second},
	} {
		g := talking(t, func(string, *ipc.Message) []ipc.Message { return nil })
		synctest.Test(t, func(t *testing.T) {
			told := make(chan struct{})
			close(told)
			g.told, g.messages = told, make(chan fromChild, 2)
			g.version.Control.Mesh, g.version.Control.Clouds = &config.Mesh{}, nil
			sendAfter := func(d time.Duration, m *ipc.Message) {
				timer := time.AfterFunc(d, func() { g.messages <- fromChild{child: g.control, msg: m} })
				t.Cleanup(func() { timer.Stop() })
			}
			sendAfter(c.reply, &ipc.Message{StopDelayed: &ipc.StopDelayed{}})
			sendAfter(handover, &ipc.Message{VoteHandedOn: &ipc.VoteHandedOn{}})
			began := time.Now()
			g.handOnAddressesAndVote()
			if took := time.Since(began); took < c.min || took > c.max {
				t.Errorf("%s: the handover took %s, want %s to %s", name, took, c.min, c.max)
			}
		})
	}
}

// The wait for the reply to Stopping is part of the time that a hung control process gets to exit.
func TestHungControlProcessDelaysTheStopOnce(t *testing.T) {
	for name, c := range map[string]struct {
		repliesAt time.Duration
		want      time.Duration // until it is killed
	}{
		"hung":         {time.Hour, voteReplyTime + 8*time.Second},
		"replies late": {6 * time.Second, 6*time.Second + 8*time.Second},
	} {
		g := talking(t, func(string, *ipc.Message) []ipc.Message { return nil })
		g.control.cmd.Process = &os.Process{} // Kill has no effect
		synctest.Test(t, func(t *testing.T) {
			told := make(chan struct{})
			close(told)
			g.told, g.messages = told, make(chan fromChild, 1)
			g.version.Control.Mesh, g.version.Control.Clouds = &config.Mesh{}, nil
			reply := fromChild{child: g.control, msg: &ipc.Message{VoteHandedOn: &ipc.VoteHandedOn{}}}
			defer time.AfterFunc(c.repliesAt, func() { g.messages <- reply }).Stop()
			began := time.Now()
			g.handOnAddressesAndVote()
			g.end(g.control, 8*time.Second)
			if took := time.Since(began) - prepareTime; took != c.want {
				t.Errorf("%s: killed after %s, want %s", name, took, c.want)
			}
		})
	}
}

// A child that alone has received SIGTERM need not wait for a stop of the whole daemon.
func TestSignalledChildLearnsWhetherTheDaemonStops(t *testing.T) {
	for _, isTold := range []bool{false, true} {
		received := make(chan *ipc.Message, 2)
		g := talking(t, func(_ string, m *ipc.Message) []ipc.Message {
			received <- m
			return nil
		})
		synctest.Test(t, func(t *testing.T) {
			told := make(chan struct{})
			g.told, g.signalled = told, make(chan fromChild)
			if isTold {
				time.AfterFunc(signalSpread/2, func() { close(told) })
			}
			if err := g.handle(fromChild{child: g.vrrp, msg: &ipc.Message{Signalled: &ipc.Signalled{}}}); err != nil {
				t.Fatal(err)
			}
			g.replyToSignalled(<-g.signalled)
		})
		g.vrrp.send(&ipc.Message{Stopping: &ipc.Stopping{}}, nil)
		if first := <-received; (first.NotStopping == nil) != isTold {
			t.Errorf("signal to the guardian %t: the child got %+v", isTold, first)
		}
	}
}
