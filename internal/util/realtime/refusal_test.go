package realtime

import (
	"os"
	"strings"
	"testing"
	"testing/fstest"
)

func TestARefusalNamesARemedyThatWorks(t *testing.T) {
	const service = "sys/fs/cgroup/cpu/system.slice/keepmesh.service/cpu.rt_runtime_us"
	const top = "sys/fs/cgroup/cpu/cpu.rt_runtime_us"
	for name, c := range map[string]struct {
		file, budget       string
		mayRaise           bool
		want               string
		advisesACapability bool
	}{
		"a service's cgroup":      {service, "0", true, "/" + service, false},
		"a container":             {top, "0", true, "/" + top, false},
		"both are missing":        {service, "0", false, "/" + service, true},
		"only the privilege":      {service, "50000", false, "LimitRTPRIO=", true},
		"a system call filter":    {"proc/self/status", "Name:\tkeepmesh\nSeccomp:\t2", true, "RestrictRealtime=", false},
		"the cgroup is not shown": {"other", "0", true, "cpu.rt_runtime_us", false},
	} {
		root := t.TempDir()
		if err := os.CopyFS(root, fstest.MapFS{
			"proc/self/cgroup": {Data: []byte("3:cpuset:/\n2:cpu,cpuacct:/system.slice/keepmesh.service\n0::/\n")},
			c.file:             {Data: []byte(c.budget + "\n")},
		}); err != nil {
			t.Fatal(err)
		}
		if got := refusalRemedy(root, c.mayRaise); !strings.Contains(got, c.want) || strings.Contains(got, "CAP_SYS_NICE") != c.advisesACapability {
			t.Errorf("%s: %s", name, got)
		}
	}
}
