package cloud

import (
	"context"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/internal/cloud/provider"
	"github.com/keepmesh/keepmesh/lab/virtual"
)

// judgingProvider takes a while for each check, and fails it if there is more than one address.
type judgingProvider struct {
	*node
	takes    time.Duration
	checkErr error
	loginErr error
}

func (p *judgingProvider) Ready(context.Context) error { return p.loginErr }

func (p *judgingProvider) Check(_ context.Context, addresses []netip.Addr) error {
	if len(addresses) == 1 {
		return nil
	}
	time.Sleep(p.takes)
	return p.checkErr
}

func TestOnlyARefusalIsAVerdict(t *testing.T) {
	failure := func(kind provider.Kind) error { return &provider.Error{Kind: kind, Words: "the reason"} }
	for name, c := range map[string]struct {
		checkErr, loginErr error
		takes              time.Duration
		isRefused          bool
	}{
		"accepted":          {takes: time.Second},
		"no slot":           {checkErr: failure(provider.Refused), takes: time.Second, isRefused: true},
		"no such table":     {checkErr: failure(provider.Misplaced), takes: time.Second, isRefused: true},
		"no permission":     {checkErr: failure(provider.Denied), takes: time.Second, isRefused: true},
		"a wrong token":     {loginErr: failure(provider.Expired), isRefused: true},
		"throttled":         {checkErr: failure(provider.Throttled), takes: time.Second},
		"a timeout":         {checkErr: context.DeadlineExceeded, takes: time.Second},
		"unreachable":       {loginErr: failure(provider.Unreached)},
		"a killed program":  {loginErr: failure(provider.Uncertain)},
		"a server error":    {loginErr: &provider.Error{Kind: provider.Refused, IsServerError: true}},
		"no reply for long": {takes: verdictTime + 2*time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				n := &node{news: make(chan struct{}), alarms: map[string]string{}, at: map[netip.Addr]provider.Target{}}
				n.hold("BACKUP", 0)
				p := &judgingProvider{node: n, takes: c.takes, checkErr: c.checkErr, loginErr: c.loginErr}
				s := New(n, Settings{Last: n.last, Open: func(*Instance) (provider.Provider, error) { return p, nil }})
				t.Cleanup(s.Close)
				apply := func(addresses ...netip.Addr) {
					s.Apply("lb1", []Instance{{Instance: "out", Provider: "hetzner", Addresses: addresses}})
					time.Sleep(time.Millisecond)
				}
				apply(outVIP)
				apply(outVIP, outVIP.Next())
				if isPending, _ := s.Verdict("out"); isPending != (c.takes > 0) {
					t.Errorf("pending is %t after the change", isPending)
				}
				time.Sleep(min(c.takes+time.Second, verdictTime))
				if isPending, refusal := s.Verdict("out"); isPending || (refusal != nil) != c.isRefused {
					t.Errorf("pending is %t, and the refusal %v", isPending, refusal)
				}
				time.Sleep(c.takes)
			})
		})
	}
}

func TestANodeWithItsOwnAddressIsUnfitAndMovesNothing(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		n, s := single(t, &faultyProvider{}, func(i *Instance) { i.Own = outVIP })
		n.eventually(t, "the alarm", n.alarmHas("own address"))
		if report := s.Report("out"); !strings.Contains(report.Unfit, "own address") {
			t.Errorf("the report is %+v", report)
		}
		n.hold("MASTER", 0)
		time.Sleep(2 * time.Second)
		if report := s.Report("out"); report.Moves > 0 || report.Failures == 0 {
			t.Errorf("the holder's report is %+v", report)
		}
	})
}
