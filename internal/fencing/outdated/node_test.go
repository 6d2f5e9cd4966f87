package outdated

import "testing"

func TestPreemption(t *testing.T) {
	unconfirmed := nodeIn(Standing{})
	unconfirmed.SetUnconfirmed(true)
	for name, c := range map[string]struct {
		node        *Node
		may, freely bool
	}{
		"current":     {nodeIn(Standing{}), true, true},
		"apart":       {nodeIn(Standing{Apart: true}), true, true},
		"may be old":  {&Node{MayBeOld: true}, true, false},
		"unconfirmed": {unconfirmed, true, false},
		"outdated":    {nodeIn(Standing{Outdated: true}), false, false},
		"removed":     {nodeIn(Standing{Outside: true}), false, false},
	} {
		var i Instance
		if may, freely := c.node.MayPreempt(), i.PreemptsFreely(c.node); may != c.may || freely != c.freely {
			t.Errorf("%s: it may preempt: %t, and freely: %t", name, may, freely)
		}
		i.SetHolderFails(true)
		if !i.PreemptsFreely(c.node) {
			t.Errorf("%s: it leaves a failing holder in place", name)
		}
	}
}

func TestUnconfirmedNodeWaitsAfterItsLinkReturns(t *testing.T) {
	var i Instance
	n := nodeIn(Standing{})
	i.SetLink(now, n, false)
	i.SetLink(now, n, true)
	if i.IsRejoining(now, n) {
		t.Error("a node with a quorum waits")
	}
	n.SetUnconfirmed(true)
	if !i.IsRejoining(now.Add(RejoinTime-1), n) || i.IsRejoining(now.Add(RejoinTime), n) {
		t.Errorf("it does not wait for exactly %s", RejoinTime)
	}
}
