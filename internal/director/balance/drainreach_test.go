package balance

import "testing"

// track_checks compares the directors by the servers that could take clients. A director that alone
// reaches a drained server, or one of weight 0, is no better than the others.
func TestDrainedServerDoesNotCountForTrackChecks(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	kept, drained := newServer(t), newServer(t)
	r.load(service(kept.checked(), drained.checked(), newServer(t).checked("weight 0")))
	r.Mesh(&Cluster{Self: "lb1", Quorum: true, Others: []ClusterNode{{Name: "lb2"}}})
	counts := func(what string, want int) {
		t.Helper()
		var got int
		r.eventually(what, func() bool {
			_, services := r.Reach()
			if len(services) != 1 {
				return false
			}
			got = len(services[0].Servers)
			return got == want
		}, func() any { return got })
	}
	counts("the two servers with a weight to count", 2)
	r.eventually("all servers in the kernel", func() bool { return len(r.dests()) == 3 }, func() any { return r.dests() })
	r.drain(drained.addr)
	counts("only the server that is not drained to count", 1)
}
