package launch

import (
	"encoding/json"
	"os"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/config"
)

// namingPaths names a path below DIR in each way that a configuration can.
const namingPaths = `global_defs {
    dynamic_interfaces
    startup_script DIR/startup
    shutdown_script DIR/shutdown
    notify_fifo DIR/fifo
    notify_fifo_script DIR/reader
    reload_check_config DIR/log
    reload_time_file DIR/time
    reload_file DIR/reload
    config_save_dir DIR/saved
    iproute_etc_dir DIR/names
    enable_snmp_vrrp
    snmp_socket unix:DIR/agentx
}
vrrp_script program {
    script DIR/check
}
vrrp_script builtin {
    url https://127.0.0.1/
    tls_ca DIR/ca
}
track_file F {
    file DIR/tracked
    init_file 1
}
vrrp_track_process P {
    process DIR/process
}
vrrp_instance VI {
    interface eth7
    virtual_router_id 1
    unicast_peer {
        192.0.2.2
    }
    auth_hmac {
        key 1 file:DIR/hmac
        active_key 1
    }
    cloud_address hetzner token DIR/token
    notify DIR/notify
    virtual_ipaddress {
        192.0.2.100
    }
    virtual_routes {
        198.51.100.0/24 dev eth7 table named
    }
    track_script {
        program
        builtin
    }
    track_file {
        F
    }
    track_process {
        P
    }
}
`

// A version records each file that its loading has examined, and has the paths that the processes use.
func TestWitnessUsesNoPathThatAPushNames(t *testing.T) {
	for role, usesPaths := range map[string]bool{"voter": true, "witness": false} {
		dir := t.TempDir()
		n := newPushedNode(t, "role "+role)
		n.store(1, strings.ReplaceAll(namingPaths, "DIR", dir), false)
		v, err := n.load(nil)
		if err != nil {
			t.Fatal(err)
		}
		v.Control.Bundle = config.Bundle{}
		used, err := json.Marshal([]any{v.Facts.Record(), v.Control, v.VRRP, v.Reload, v.Startup})
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(namingPaths) {
			_, name, hasPath := strings.Cut(strings.TrimSpace(line), "DIR")
			if hasPath && strings.Contains(string(used), dir[1:]+name) != usesPaths {
				t.Errorf("a %s uses the path in %q: %t, want %t", role, line, !usesPaths, usesPaths)
			}
		}
		if written, _ := os.ReadDir(dir); (len(written) > 0) != usesPaths {
			t.Errorf("a %s has written %v", role, written)
		}
	}
}

// A witness may be the only node that is left to report an outage.
func TestWitnessKeepsNotifyAlarmIfPushedCommandsAllowsIt(t *testing.T) {
	for setting, want := range map[string]bool{"any": true, "none": false} {
		n := newPushedNode(t, "role witness\npushed_commands "+setting)
		n.store(1, "global_defs {\n notify_alarm /bin/true\n}\n", false)
		v, err := n.load(nil)
		if err != nil {
			t.Fatal(err)
		}
		if got := v.Control.NotifyAlarm != nil; got != want {
			t.Errorf("with pushed_commands %s, notify_alarm runs: %t, want %t", setting, got, want)
		}
	}
}

func TestWitnessSkipsNotifyAlarmByDefault(t *testing.T) {
	for program, want := range map[string]string{"/opt/alarms/page": "/opt/alarms", "page": "any"} {
		n := newPushedNode(t, "role witness")
		n.store(1, "global_defs {\n notify_alarm "+program+"\n}\n", false)
		v, err := n.load(nil)
		if err != nil {
			t.Fatal(err)
		}
		if c := &v.Control; c.NotifyAlarm != nil || c.AlarmNeeds != want {
			t.Errorf("%s: notify_alarm is %v and needs %q, want %q", program, c.NotifyAlarm, c.AlarmNeeds, want)
		}
	}
}
