package aws

import (
	"slices"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/internal/cloud/provider"
	"github.com/keepmesh/keepmesh/lab/cloud"
	"github.com/keepmesh/keepmesh/lab/virtual"
)

func TestKeysAreFetchedAgainAfterADenialOrAReload(t *testing.T) {
	for name, doubt := range map[string]func(*testing.T, *cloud.EC2, *Provider){
		"a denial": func(t *testing.T, e *cloud.EC2, p *Provider) {
			t.Helper()
			e.Deny("DescribeNetworkInterfaces")
			if denial(p.Ready(soon(t))) == nil {
				t.Fatal("the call was not denied")
			}
			e.Deny()
		},
		"a reload": func(_ *testing.T, _ *cloud.EC2, p *Provider) { p.Reset() },
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				e := region()
				p := node(t, e, 2, false)
				must(t, p.Ready(soon(t)))
				doubt(t, e, p)
				e.Renew(time.Hour)
				must(t, p.Move(soon(t), addresses("10.0.1.100"), "eni-02"))
			})
		})
	}
}

func TestDenialsFetchKeysAtABoundedRate(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		e := region()
		p := node(t, e, 2, false)
		must(t, p.Ready(soon(t)))
		before := len(e.Calls())
		e.Deny("DescribeNetworkInterfaces")
		for range 30 {
			_ = p.Ready(soon(t))
			time.Sleep(refetchInterval / 10)
		}
		requests := slices.DeleteFunc(e.Calls()[before:], func(c cloud.Call) bool { return c.Name != "metadata" })
		if len(requests) != 3*2 { // the role's name, and its keys
			t.Errorf("%d requests to the metadata service in three intervals", len(requests))
		}
	})
}

func TestKeysStayIfFetchingThemAgainFails(t *testing.T) {
	for name, fault := range map[string]cloud.Fault{
		"an error": {Call: "metadata", Status: 500},
		"no role":  {Call: "metadata", Status: 404},
		"no reply": {Call: "metadata", Mute: true},
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				e := region()
				p := node(t, e, 2, false)
				must(t, p.Ready(soon(t)))
				p.doubtRole()
				e.Break(fault)
				began := time.Now()
				must(t, p.Move(soon(t), addresses("10.0.1.100"), "eni-02"))
				if took := time.Since(began); took > 2*refetchTime {
					t.Errorf("the move took %s", took)
				}
			})
		})
	}
}

func TestAnOverloadedMetadataServiceRefusesNothing(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		for status, want := range map[int]bool{403: true, 429: false, 503: false} {
			e := region()
			e.Break(cloud.Fault{Call: "metadata", Status: status})
			if err := node(t, e, 2, false).Ready(soon(t)); provider.As(err, false).IsRefusal() != want {
				t.Errorf("status %d: %v", status, err)
			}
		}
	})
}
