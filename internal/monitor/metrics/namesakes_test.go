package metrics

import (
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
)

func TestVerdictOfAnotherRouterWithTheSameNameIsNotExported(t *testing.T) {
	in := Input{Node: status.Node{Instances: []ipc.InstanceStatus{{Name: "VI_1", Family: 4}}}}
	for _, state := range []status.ServiceState{status.Redundant, status.NotServed} {
		in.Cluster.Instances = append(in.Cluster.Instances, status.Instance{Name: "VI_1", Family: "ipv4", Service: status.Service{State: state}})
	}
	if want := `keepmesh_instance_service_state{instance="VI_1",family="ipv4",state="not_served"} 0`; !strings.Contains(text(t, &in), want) {
		t.Errorf("the metrics lack %s", want)
	}
}
