package lvs_test

import (
	"slices"
	"testing"

	"github.com/keepmesh/keepmesh/lvs"
)

func withSync(instance string, id uint8) lvs.Config {
	cfg := web()
	cfg.Sync = &lvs.Sync{Interface: "eth0", Instance: instance, ID: id}
	return cfg
}

// sync returns only the actions about the sync daemons.
func sync(actions []lvs.Action) []lvs.Action {
	return slices.DeleteFunc(actions, func(a lvs.Action) bool { _, is := a.(lvs.SyncDaemons); return !is })
}

func TestBothSyncDaemonsRunWithoutAnInstance(t *testing.T) {
	b := newBench(t)
	b.expect(sync(b.start(withSync("", 3))), "2 sync daemons", "sync 1 on eth0 id 3", "sync 2 on eth0 id 3")
	b.expect(sync(b.step(lvs.VRRPState{Master: true})))
	b.expect(sync(b.commit(withSync("", 3))))
	b.expect(sync(b.commit(withSync("", 4))), "2 sync daemons", "sync 1 on eth0 id 4", "sync 2 on eth0 id 4")
	b.expect(sync(b.step(lvs.Stop{})), "0 sync daemons")
}

func TestTheSyncDaemonFollowsItsInstance(t *testing.T) {
	b := newBench(t)
	b.expect(sync(b.start(withSync("VI_1", 51))), "0 sync daemons")
	b.expect(sync(b.step(lvs.VRRPState{})), "1 sync daemons", "sync 2 on eth0 id 51")
	b.expect(sync(b.step(lvs.VRRPState{})))
	b.expect(sync(b.step(lvs.VRRPState{Master: true})), "1 sync daemons", "sync 1 on eth0 id 51")
	b.expect(sync(b.commit(withSync("VI_1", 51))))
	b.expect(sync(b.commit(web())), "0 sync daemons")
	b.expect(sync(b.commit(withSync("VI_1", 52))), "1 sync daemons", "sync 1 on eth0 id 52")
}

func TestTheInstancesStateMayBeKnownBeforeTheStart(t *testing.T) {
	b := newBench(t)
	b.commit(withSync("VI_1", 51))
	b.expect(b.step(lvs.VRRPState{Master: true}))
	b.expect(sync(b.step(lvs.Start{})), "1 sync daemons", "sync 1 on eth0 id 51")
}
