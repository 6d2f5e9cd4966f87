package translate

import (
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/config"
)

func TestInstanceThatNeedsAClusterIsNoted(t *testing.T) {
	for line, needsCluster := range map[string]bool{"fencing_policy quorum": true, "advert_transport udp": true, "nopreempt": false} {
		text := "vrrp_instance VI_1 {\ninterface eth0\nvirtual_router_id 1\n" + line + "\nvirtual_ipaddress {\n10.0.0.1/24\n}\n}\n"
		model, _ := config.Load(config.Bundle{Name: "k.conf", Files: []config.BundleFile{{Path: "k.conf", Text: text}}}, config.Options{})
		got := ClusterAdvice(model, nil)
		isNoted := len(got) == 1 && strings.HasPrefix(got[0].Message, line+" needs a cluster")
		if isNoted != needsCluster {
			t.Errorf("%s without a cluster: got %v", line, got)
		}
		if got := ClusterAdvice(model, &config.Mesh{}); len(got) > 0 {
			t.Errorf("%s in a cluster: got %v, want no advice", line, got)
		}
	}
}
