package balance

import (
	"errors"
	"strings"
	"syscall"
	"testing"

	"github.com/keepmesh/keepmesh/lvs/ipvs"
)

// drain drains a server and waits for the kernel.
func (r *rig) drain(real string) {
	r.t.Helper()
	if _, err := r.Drain(real, "", 0); err != nil {
		r.t.Fatal(err)
	}
	<-r.Settle()
}

// hasSysctls waits for the values of expire_nodest_conn and expire_quiescent_template.
func (r *rig) hasSysctls(want string) {
	r.t.Helper()
	var got string
	r.eventually("the sysctls "+want, func() bool {
		nodest, _ := r.kernel.Sysctl(ipvs.ExpireNodestConn)
		template, _ := r.kernel.Sysctl(ipvs.ExpireQuiescentTemplate)
		got = nodest + " " + template
		return got == want
	}, func() any { return got })
}

func TestSysctlsAreOnOnlyWhileADrainNeedsThem(t *testing.T) {
	t.Parallel()
	plain, persistent := farm("10.0.0.1 80", "protocol TCP"), farm("10.0.0.1 80", "protocol TCP", "persistence_timeout 60")
	r := newRig(t)
	undrain := func() {
		if _, err := r.Undrain("192.0.2.1", ""); err != nil {
			t.Fatal(err)
		}
	}
	r.load(plain)
	r.drain("192.0.2.1")
	r.hasSysctls("1 0")
	r.load(persistent)
	r.hasSysctls("1 1")

	r.HandOver() // like a crash, it leaves the kernel alone
	r.start()
	r.load(persistent)
	r.hasSysctls("1 1")
	undrain()
	r.hasSysctls("0 0")

	r.drain("192.0.2.1")
	r.Close(t.Context(), false)
	r.hasSysctls("0 0")
	r.start()
	r.load(persistent)
	r.hasSysctls("1 1")
	r.HandOver()
	if err := RestoreSysctls(r.state, r.kernel); err != nil {
		t.Fatal(err)
	}
	r.hasSysctls("0 0")

	// The operator's own setting stays.
	_ = r.kernel.SetSysctl(ipvs.ExpireNodestConn, "1")
	r.start()
	r.load(persistent)
	r.hasSysctls("1 1")
	undrain()
	r.hasSysctls("1 0")
}

func TestASysctlThatCannotBeSetIsReported(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.kernel.readOnly = syscall.EROFS
	r.load(farm("10.0.0.1 80", "protocol TCP", "persistence_timeout 60"))
	r.drain("192.0.2.1")
	r.says(&r.wrong, "net.ipv4.vs.expire_quiescent_template cannot be set to 1 (read-only file system)")
}

func TestTheLastHealthyServerNeedsForce(t *testing.T) {
	t.Parallel()
	r, other := newRig(t), newRig(t)
	conf := farm("10.0.0.1 80", "protocol TCP")
	r.load(conf)
	other.load(conf)
	health := r.Status(t.Context())
	refuses := func(before []byte, order DrainOrder) bool {
		t.Helper()
		_, err := r.Propose(&order, before, &health)
		_, isRefusal := errors.AsType[*LastServerError](err)
		if err != nil && (!isRefusal || !strings.Contains(err.Error(), "--force")) {
			t.Fatal(err)
		}
		return isRefusal
	}
	first, second := []string{"192.0.2.1"}, []string{"192.0.2.2:8080"}
	if refuses(nil, DrainOrder{Reals: first}) || !refuses(nil, DrainOrder{Reals: append(first, second...)}) {
		t.Error("one of two servers may be drained, but not both")
	}
	// Another node has just drained the first server, and this one has not applied that yet.
	stored, err := other.Propose(&DrainOrder{Reals: first}, nil, &health)
	if err != nil {
		t.Fatal(err)
	}
	if !refuses(stored.List, DrainOrder{Reals: second}) || refuses(stored.List, DrainOrder{Reals: second, Force: true}) {
		t.Error("the second drain must need --force")
	}
	if refuses(stored.List, DrainOrder{Reals: first}) {
		t.Error("a repeated drain is refused")
	}
	health.VirtualServers[0].RealServers[0].Alive = false // on the holder
	if !refuses(nil, DrainOrder{Reals: second}) || refuses(nil, DrainOrder{Reals: first}) {
		t.Error("the dead server may be drained, but not the healthy one")
	}
}
