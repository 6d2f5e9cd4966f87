package balance

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/lvs"
)

func TestTheSyncDaemonFollowsItsInstance(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	a := newServer(t)
	r.kernel.without(errors.New("not yet"))
	load := func(more string) {
		r.load("global_defs {\n lvs_sync_daemon eth9 VI_1" + more + "\n}\nvrrp_instance VI_1 {\n interface eth0\n virtual_router_id 51\n virtual_ipaddress { 10.9.9.9 }\n}\n" +
			service(a.checked()))
	}
	load("")
	daemons := func() string {
		list, err := r.kernel.Daemons(t.Context())
		if err != nil {
			return err.Error()
		}
		var words []string
		for _, d := range list {
			words = append(words, fmt.Sprint(d.Role, " ", d.Sync.Interface, " ", d.Sync.ID))
		}
		return strings.Join(words, ", ")
	}
	problem := func() string {
		if all := r.Status(t.Context()).SyncDaemons; len(all) == 1 {
			return all[0].Problem
		}
		return "none has to run"
	}
	role := func(master bool) lvs.SyncRole {
		if master {
			return lvs.SyncMaster
		}
		return lvs.SyncBackup
	}
	for _, step := range []struct {
		master bool
		late   bool // the kernel has no IPVS at first
		want   string
	}{{false, true, "backup eth9 51"}, {true, false, "master eth9 51"}, {false, false, "backup eth9 51"}} {
		r.VRRP("VI_2", !step.master)
		r.VRRP("VI_1", step.master)
		if step.late {
			r.eventually("a problem that is shown", func() bool { return problem() != "" }, func() any { return daemons() })
			r.kernel.without(nil)
		}
		r.eventually(step.want, func() bool { return daemons() == step.want }, func() any { return daemons() })
		if err := r.kernel.StopSync(t.Context(), lvs.SyncDaemon{Role: role(step.master)}); err != nil {
			t.Fatal(err)
		}
		r.eventually(step.want+" again", func() bool { return daemons() == step.want && problem() == "" }, func() any { return daemons() })
	}
	r.says(&r.events, "another program stopped the connection sync daemon (master on eth9)")
	load(" id 7")
	r.eventually("a daemon with the new ID", func() bool { return daemons() == "backup eth9 7" }, func() any { return daemons() })
}
