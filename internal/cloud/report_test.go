package cloud

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/cloud/provider"
	"github.com/keepmesh/keepmesh/lab/virtual"
	"github.com/keepmesh/keepmesh/mesh"
)

// The provider confirms the address here, and then its API fails. This node becomes a backup, lb2 dies, and
// this node holds again. Only a dead holder can have moved the address in between.
func TestAlarmWarnsIfADeadHolderMayHaveMovedTheAddress(t *testing.T) {
	for lastState, want := range map[string]bool{"MASTER": true, "BACKUP": false} {
		virtual.Run(t, "lb2 dies as "+lastState, func(t *testing.T) {
			n, _ := holding(t, &faultyProvider{})
			n.change(func() {
				n.refuse = &provider.Error{Kind: provider.Unreached}
				n.blind = n.refuse
			})
			n.hold("BACKUP", 0)
			n.editMember(0, func(i *mesh.Instance) { i.State = lastState })
			time.Sleep(2 * surveyInterval)

			n.change(func() { n.members = n.members[1:] })
			n.hold("MASTER", 0)
			n.eventually(t, "the alarm", n.alarmHas("the provider returns errors"))

			n.mu.Lock()
			defer n.mu.Unlock()
			isInDoubt := strings.Contains(fmt.Sprint(n.alarms), "may be unreachable")
			if n.severity != status.Warning || isInDoubt != want {
				t.Errorf("got the severity %s and %q; want a warning, with a doubt: %t", n.severity, n.alarms, want)
			}
		})
	}
}

// All nodes have started while the API fails, so nothing suggests that the holder has the address.
func TestAlarmIsCriticalIfTheAddressWasNeverLocated(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		n, _ := single(t, &faultyProvider{}, func(*Instance) {})
		n.change(func() {
			n.refuse = &provider.Error{Kind: provider.Unreached}
			n.blind = n.refuse
		})
		n.hold("MASTER", 0)
		n.eventually(t, "the alarm", n.alarmHas("the provider returns errors"))

		n.mu.Lock()
		defer n.mu.Unlock()
		if n.severity != status.Critical {
			t.Errorf("the severity is %s: %q", n.severity, n.alarms)
		}
	})
}
