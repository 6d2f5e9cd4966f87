package control

import (
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
	"github.com/keepmesh/keepmesh/reasoncode"
)

func TestServicesStartInOrderAndStopInReverse(t *testing.T) {
	var calls []string
	step := func(name string) func() { return func() { calls = append(calls, name) } }
	named := func(name string) host.Service {
		return host.Service{
			Prepare: func(*host.Offer) (func(), error) { step("prepare " + name)(); return step("apply " + name), nil },
			Quiesce: step("quiesce " + name),
			Stop:    step("stop " + name),
		}
	}
	p, o := &process{services: []host.Service{named("a"), {Name: "without any phase"}, named("b")}}, &offer{}
	must(t, p.prepareServices(o))
	for _, apply := range o.applies {
		apply()
	}
	p.stopServices()
	want := []string{"prepare a", "prepare b", "apply a", "apply b", "quiesce a", "quiesce b", "stop b", "stop a"}
	if !slices.Equal(calls, want) {
		t.Errorf("got %q, want %q", calls, want)
	}
}

func TestAHungBackgroundStopDelaysNoOtherService(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began, hung := time.Now(), make(chan struct{})
		defer close(hung)
		firstStopped := time.Duration(-1)
		p := &process{log: slog.New(slog.DiscardHandler), services: []host.Service{
			{Stop: func() { firstStopped = time.Since(began) }},
			{Stop: func() { <-hung }, StopInBackground: true},
		}}
		p.stopServices()
		if took := time.Since(began); firstStopped != 0 || took < backgroundStopTimeout {
			t.Errorf("the first service stopped after %s, and all after %s", firstStopped, took)
		}
	})
}

func TestAServiceMustDeclareItsHandOver(t *testing.T) {
	list := []host.Service{{Name: "status", HandOver: host.Stateless}, {Name: "webhook"}}
	if err := checkServices(list); err == nil || !strings.Contains(err.Error(), "webhook") {
		t.Errorf("got %v", err)
	}
}

func TestAServiceMustFollowItsPredecessors(t *testing.T) {
	named := func(name string, after ...host.Predecessor) host.Service {
		return host.Service{Name: name, HandOver: host.Stateless, After: after}
	}
	files, reader := named("files"), named("reader", host.Predecessor{Name: "files", Reason: "it reads them"})
	must(t, checkServices([]host.Service{files, named("other"), reader}))
	for _, c := range []struct {
		list []host.Service
		want string
	}{
		{[]host.Service{reader, files}, `"reader" must run after "files", because it reads them`},
		{[]host.Service{reader}, `"reader" must run after "files"`},
		{[]host.Service{files, reader, files}, `two services have the name "files"`},
		{[]host.Service{files, named("reader", host.Predecessor{Name: "files"})}, "gives no reason"},
	} {
		if err := checkServices(c.list); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("got %v, want %s", err, c.want)
		}
	}
}

// Clients wait for a cloud provider, so it hears of a transition before the scripts. After a crash,
// the scripts are demoted before the resignation lets another node promote its own.
func TestTheOrderOfSubscribers(t *testing.T) {
	p, err := newProcess("test", slog.New(slog.DiscardHandler))
	must(t, err)
	var calls []string
	for s := range xslices.Refs(p.services) {
		if s.StateChanged != nil {
			s.StateChanged = func(*ipc.State) { calls = append(calls, s.Name) }
		}
		if s.VRRPCrashed != nil {
			s.VRRPCrashed = func() { calls = append(calls, s.Name) }
		}
	}
	p.stateChanged(&ipc.State{Kind: ipc.Instance, Name: "VI_1", From: ipc.Backup, To: ipc.Master})
	if want := []string{"clouds", "notify scripts"}; !slices.Equal(calls[:2], want) {
		t.Errorf("a transition goes to %q, want %q first", calls, want)
	}
	calls = nil
	p.handleNotice(&ipc.Notice{Code: reasoncode.ProcessExited, Released: true})
	if want := []string{"notify scripts", "resignation after a crash", "history of moves"}; !slices.Equal(calls, want) {
		t.Errorf("a crash goes to %q, want %q", calls, want)
	}
}
