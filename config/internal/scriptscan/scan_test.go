package scriptscan

import (
	"slices"
	"strings"
	"testing"
)

// Each script acts on keepalived in its last line, or not at all.
func TestScan(t *testing.T) {
	for want, scripts := range map[Action][]string{
		Stops: {
			"systemctl stop keepalived", "sudo /usr/bin/systemctl stop nginx keepalived.service", "systemctl disable --now keepalived",
			"service keepalived stop", "/etc/init.d/keepalived stop >/dev/null 2>&1", "/etc/rc.d/init.d/keepalived stop", "rc-service keepalived stop",
			"killall keepalived", "killall -9 /usr/sbin/keepalived", "pkill -TERM -f '^keepalived$'", "pkill -F /run/keepalived.pid",
			"kill $(cat /run/keepalived.pid) 2> /dev/null", "kill -15 `cat /var/run/keepalived.pid`", "kill $(</run/keepalived/keepalived_a.pid)",
			"kill -9 $(pidof keepalived)", "ps -ef | grep [k]eepalived | awk '{print $2}' | xargs kill -9",
			"if [ $(ps -C nginx --no-header | wc -l) -eq 0 ]; then killall keepalived; fi",
			"killall -0 nginx || systemctl stop keepalived", "echo 'nginx is dead' && pkill keepalived # at once",
			"F=/run/keepalived.pid\nPID=$(cat \"$F\")\nkill \"${PID}\"", "UNIT=\"keepalived\"\nsystemctl stop $UNIT",
			"for p in $(pgrep keepalived); do\n  kill $p; done", "echo it's dead\nservice keepalived stop\r",
			`sh -c "pidof nginx || systemctl stop keepalived"`, `    os.system("systemctl stop keepalived")`,
			`subprocess.call(["systemctl", "stop", "keepalived"])`, "[ $# = 0 ] && pkill keepalived",
		},
		Starts:  {"systemctl restart keepalived", "service keepalived start"},
		Signals: {"kill -HUP $(cat /run/keepalived.pid)", "killall -s SIGUSR1 keepalived", "systemctl reload keepalived"},
		0: {
			"# systemctl stop keepalived", "exit 1 # killall keepalived", `echo "dead; killall keepalived"`, "logger -t keepalived kill nginx",
			"killall -0 haproxy", "killall -0 keepalived", "kill -s 0 $(cat /run/keepalived.pid)", "systemctl is-active keepalived",
			"systemctl stop nginx >> /var/log/keepalived", "systemctl stop nginx; logger keepalived", "systemctl stop keepalived-exporter",
			"systemctl restart nginx | logger -t keepalived", "kill $(cat /etc/keepalived/helper.pid)", "pkill -f /etc/keepalived/helper.sh",
			"ps ax | grep nginx | grep -v keepalived | xargs kill", "P=$(pidof keepalived)\nP=$(pidof nginx)\nkill $P",
			"A=x\n" + strings.Repeat("A=$A$A\n", 100), "", "$(", "'",
		},
	} {
		for _, script := range scripts {
			var lines []Finding
			if want != 0 {
				lines = []Finding{{strings.Count(script, "\n") + 1, want}}
			}
			if got, _ := Scan(script, "keepalived"); !slices.Equal(got, lines) {
				t.Errorf("%q: got %v, want %v", script, got, lines)
			}
		}
	}
}

func TestContinuedLineCountsWhereItStarts(t *testing.T) {
	got, _ := Scan("#!/bin/sh\nsystemctl stop \\\n keepalived\npkill keepalived\n", "keepalived")
	if want := []Finding{{2, Stops}, {4, Stops}}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
