package guardian

import (
	"log/slog"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/settings"
	"github.com/keepmesh/keepmesh/vrrp"
)

// with returns a version with the named cloud instances; VI_1 and VI_2 form a sync group.
func with(names ...string) *Version {
	v := &Version{}
	group := vrrp.GroupConfig{Name: "G"}
	for _, name := range names {
		v.VRRP.Router.Instances = append(v.VRRP.Router.Instances, vrrp.InstanceConfig{Name: name})
		v.Control.Clouds = append(v.Control.Clouds, settings.Cloud{Instance: name, Addresses: []netip.Addr{netip.AddrFrom4([4]byte{10, 0, 0, name[len(name)-1]})}})
		if name < "VI_3" {
			group.Members = append(group.Members, name)
		}
	}
	v.VRRP.Router.Groups = []vrrp.GroupConfig{group}
	return v
}

// talking returns a guardian whose child processes are faked by answer.
func talking(t *testing.T, answer func(role string, m *ipc.Message) []ipc.Message) *Guardian {
	t.Helper()
	g := &Guardian{log: slog.New(slog.DiscardHandler), messages: make(chan fromChild, 16), version: with("VI_1", "VI_3"), gen: 1, lastGen: 1}
	process := func(role string) *child {
		ours, its, err := ipc.Pair()
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { // stops the readers
			for _, f := range []*os.File{ours, its} {
				_ = unix.Shutdown(int(f.Fd()), unix.SHUT_RDWR)
				f.Close()
			}
		})
		control, err := ipc.New(dup(t, ours), false)
		if err != nil {
			t.Fatal(err)
		}
		end, err := ipc.New(dup(t, its), false)
		if err != nil {
			t.Fatal(err)
		}
		c := &child{role: role, cmd: &exec.Cmd{Process: &os.Process{Pid: os.Getpid()}}, control: control, ready: true, log: g.log, out: g.messages}
		go c.read(0, control)
		go func() {
			for {
				m, file, err := end.Receive()
				if err != nil {
					return
				}
				if file != nil {
					file.Close()
				}
				for _, a := range answer(role, m) {
					_ = end.Send(&a, nil)
				}
			}
		}()
		return c
	}
	g.vrrp, g.control = process("vrrp"), process("cluster")
	return g
}

// Instances that a reload removes are handed over only once nothing but the vrrp process can reject
// it.
func TestRejectedReloadHandsNothingOver(t *testing.T) {
	for refusal, want := range map[string][]string{"": {"cluster prepares", "it leaves [VI_3]", "vrrp prepares"}, "no": {"cluster prepares"}} {
		said := make(chan string, 16)
		g := talking(t, func(role string, m *ipc.Message) []ipc.Message {
			switch {
			case m.Prepare != nil:
				said <- role + " prepares"
				return []ipc.Message{{Prepared: &ipc.Prepared{Gen: m.Prepare.Gen, Err: refusal}}, {Committed: &ipc.Committed{Gen: m.Prepare.Gen}}}
			case m.Leave != nil:
				said <- "it leaves [" + m.Leave.Instances[0] + "]"
				return []ipc.Message{{Left: &ipc.Left{Gen: m.Leave.Gen}}}
			}
			return nil
		})
		g.opt.Load = func(*Version) (*Version, error) { return with("VI_1"), nil }
		if err := g.follow(g.opt.Load); (err == nil) != (refusal == "") {
			t.Errorf("with the rejection %q, follow returned %v", refusal, err)
		}
		g.planned.close()
		var got []string
		for len(said) > 0 {
			got = append(got, <-said)
		}
		if !slices.Equal(got, want) {
			t.Errorf("refused with %q: %q", refusal, got)
		}
	}
}

// A stop waits for its own reply, not for the reply to an earlier reload.
func TestStopWaitsForItsOwnReply(t *testing.T) {
	var gone atomic.Bool
	g := talking(t, func(_ string, m *ipc.Message) []ipc.Message {
		if m.Leave == nil {
			return nil
		}
		time.Sleep(50 * time.Millisecond) // the provider's move
		gone.Store(true)
		return []ipc.Message{{Left: &ipc.Left{Gen: m.Leave.Gen}}}
	})
	g.messages <- fromChild{child: g.control, msg: &ipc.Message{Left: &ipc.Left{Gen: 2}}}
	if g.handOver(); !gone.Load() {
		t.Error("the stop does not wait for the handover")
	}
}

func TestInstancesThatAReloadHandsOver(t *testing.T) {
	before := with("VI_1", "VI_2", "VI_3")
	for _, c := range []struct{ stay, want []string }{
		{[]string{"VI_1", "VI_2", "VI_3"}, nil},
		{[]string{"VI_1", "VI_2"}, []string{"VI_3"}},
		{[]string{"VI_1", "VI_3"}, nil}, // VI_1 would go with VI_2
		{[]string{"VI_3"}, []string{"VI_1", "VI_2"}},
	} {
		if got := takenAway(before, with(c.stay...)); !slices.Equal(got, c.want) {
			t.Errorf("%v stay, %v go", c.stay, got)
		}
	}
}
