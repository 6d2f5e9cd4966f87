package balance

import (
	"testing"
	"time"
)

func TestCrashRemovesNoHealthyServer(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	healthy, dead := newServer(t), newServer(t)
	dead.end()
	conf := "global_defs {\n lvs_flush\n}\n" + service("alpha", "sorry_server 192.0.2.9 80", healthy.checked(), dead.checked())
	startAgain := func() (operations []string) {
		before := len(r.kernel.log())
		r.start()
		r.load(conf)
		<-r.Settle()
		time.Sleep(300 * time.Millisecond)
		r.table(healthy.addr + " 1")
		return r.kernel.log()[before:]
	}
	r.load(conf)
	r.table(healthy.addr + " 1")
	r.Close(t.Context(), true)
	if got := startAgain(); len(got) == 0 {
		t.Error("a start after an orderly stop changed nothing, want a flush as in keepalived")
	}
	r.HandOver() // without a successor that inherits the state
	if got := startAgain(); len(got) != 0 {
		t.Errorf("a start after a crash ran %q, want nothing", got)
	}
	healthy.end()
	r.table("192.0.2.9:80 1")
}
