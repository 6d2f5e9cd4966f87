package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/lab"
)

// conditions is the state of everything that the test's instances track.
type conditions struct {
	up           map[string]bool // scripts, by name
	file1, file2 int
	eth1         bool
	process      bool
}

// sum returns the effective priority of VI_1. For scripts and interfaces, a positive weight counts
// while up and a negative one while down, and reverse negates the amount, not the condition. For
// files, the product of value and weight counts.
func (c *conditions) sum() uint8 {
	n := 100 + c.file1 - 2*c.file2
	for name, x := range map[string]struct {
		amount int
		on     bool
	}{"plus": {10, true}, "minus": {-20, false}, "plusrev": {-10, true}, "minusrev": {10, false}} {
		if c.up[name] == x.on {
			n += x.amount
		}
	}
	if c.eth1 {
		n += 5
	}
	if !c.process {
		n -= 7
	}
	return uint8(min(max(n, 1), 254))
}

const trackedConf = `
global_defs {
    script_user root
}
%s
track_file one {
    file /etc/one
    weight 1
}
vrrp_track_file two {
    file /etc/two
    weight 2 reverse
}
track_file three {
    file /etc/three
    weight 0
    init_file 3
}
vrrp_track_process napper {
    process napper
    weight -7
}
`

// trackedScript is one vrrp_script, which is up while its flag exists.
func trackedScript(name, weight string) string {
	return fmt.Sprintf("vrrp_script %s {\n    script \"/etc/keepalived/flag.sh %s\"\n    interval 1\n    rise 1\n    fall 1\n    weight %s\n}\n", name, name, weight)
}

// The same sequence of conditions gives the same priorities and faults under both programs.
func TestTrackerWeightsMatchKeepalived(t *testing.T) {
	t.Parallel()
	for _, program := range []string{"keepalived", "keepmesh"} {
		t.Run(program, func(t *testing.T) {
			t.Parallel()
			lab.Require(t, lab.Netns, lab.Root, lab.Keepalived)
			w := newWorld(t, "lan", "other")
			a := w.twoPorts(1)
			now := conditions{up: map[string]bool{}, eth1: true}
			w.write(a, "/etc/keepalived/flag.sh", 0o755, "#!/bin/sh\ntest -e /etc/flag.$1\n")
			scripts := ""
			for name, weight := range map[string]string{
				"plus": "10", "minus": "-20", "plusrev": "10 reverse", "minusrev": "-10 reverse", "zero": "0", "zerorev": "0 reverse",
			} {
				scripts += trackedScript(name, weight)
				if name != "zerorev" {
					w.write(a, "/etc/flag."+name, 0o644, "")
					now.up[name] = true
				}
			}
			w.write(a, "/etc/one", 0o644, "0\n")
			w.write(a, "/etc/two", 0o644, "0\n")
			body := "track_script {\n        plus\n        minus\n        plusrev\n        minusrev\n    }\n    track_file {\n        one\n        two\n    }\n" +
				"    track_interface {\n        eth1 weight 5\n    }\n    track_process {\n        napper\n    }"
			programs[program](w, a, fmt.Sprintf(trackedConf, scripts)+
				quick("VI_1", 51, 100, body, "10.9.0.100/24")+
				quick("VI_2", 52, 100, "track_script {\n        zero\n    }", "10.9.0.102/24")+
				quick("VI_3", 53, 100, "track_script {\n        zerorev\n    }", "10.9.0.103/24")+
				quick("VI_4", 54, 100, "track_file {\n        three\n    }", "10.9.0.104/24")+
				quick("VI_5", 55, 100, "track_file {\n        one weight 2\n    }\n    track_script {\n        plus weight 30\n    }", "10.9.0.105/24"))
			settle := func(what string) {
				t.Helper()
				w.next(t, lab.Now(), waitTimeout, fmt.Sprintf("%s: priority %d", what, now.sum()), func(x heard) bool { return x.VRID == 51 && x.Priority == now.sum() })
			}
			set := func(name string, up bool) {
				t.Helper()
				if now.up[name] = up; up {
					w.write(a, "/etc/flag."+name, 0o644, "")
				} else if err := a.Remove("/etc/flag." + name); err != nil {
					t.Fatal(err)
				}
				settle(fmt.Sprintf("%s up %t", name, up))
			}
			settle("start")
			w.text(a, "/etc/three", `^3\n$`) // created by init_file
			w.write(a, "/etc/three", 0o644, "0\n")
			for _, name := range []string{"plus", "minus", "plusrev", "minusrev"} {
				set(name, false)
			}
			set("plus", true)
			set("minusrev", true)
			for _, step := range [][2]int{{20, 0}, {20, 15}, {-30, 15}, {-30, -40}, {300, 0}, {-200, 0}, {0, 0}} {
				now.file1, now.file2 = min(step[0], 253), step[1]
				w.write(a, "/etc/one", 0o644, fmt.Sprintln(step[0]))
				w.write(a, "/etc/two", 0o644, fmt.Sprintln(step[1]))
				settle(fmt.Sprintf("files %v", step))
			}
			fault, err := a.CarrierDown("eth1")
			if err != nil {
				t.Fatal(err)
			}
			now.eth1 = false
			settle("eth1 down")
			w.undo(fault)
			now.eth1 = true
			settle("eth1 up")
			if program == "keepmesh" { // in a pid namespace, keepalived gets no process events from the kernel
				w.run(a, "sh", "-c", "mount -t tmpfs none /usr/local/bin && cp $(command -v sleep) /usr/local/bin/napper")
				napper, err := a.Start(lab.Cmd{Argv: []string{"/usr/local/bin/napper", "600"}})
				w.started(a, napper, err)
				now.process = true
				settle("process runs")
			}

			// A weight on the tracking line overrides that of the file or the script.
			w.next(t, lab.Now(), waitTimeout, "VI_5 130", func(x heard) bool { return x.VRID == 55 && x.Priority == 130 })
			w.write(a, "/etc/one", 0o644, "4\n")
			w.next(t, lab.Now(), waitTimeout, "VI_5 138", func(x heard) bool { return x.VRID == 55 && x.Priority == 138 })

			// Weight 0 causes FAULT: for a script while it is down (with reverse, while it is up),
			// and for a file while it is not 0. A product of -254 causes FAULT too.
			for _, x := range []struct {
				vip, cause, repair string
			}{
				{"10.9.0.102", "rm /etc/flag.zero", "touch /etc/flag.zero"},
				{"10.9.0.103", "touch /etc/flag.zerorev", "rm /etc/flag.zerorev"},
				{"10.9.0.104", "echo 1 >/etc/three", "echo 0 >/etc/three"},
				{"10.9.0.100", "echo -254 >/etc/one", "echo 0 >/etc/one"},
			} {
				w.holds(x.vip, "n1")
				w.run(a, "sh", "-c", x.cause)
				w.holds(x.vip)
				w.run(a, "sh", "-c", x.repair)
				w.holds(x.vip, "n1")
			}
			if got := w.sequence(0, 52); len(got) == 0 || !strings.HasPrefix(got[0], "n1 100") {
				t.Errorf("the adverts of VI_2 are %v", got)
			}
		})
	}
}

// A group's trackers count for its members, and the members' interface weights always count.
// Tracked files are read before the first state, so no spurious BACKUP is notified.
func TestGroupsAndFilesCountFromTheStart(t *testing.T) {
	compared(t, func(t *testing.T, program string) []string {
		lab.Require(t, lab.Root) // keepalived runs no script in a user namespace
		w := newWorld(t, "lan", "other")
		a := w.twoPorts(1)
		w.write(a, "/etc/keepalived/note.sh", 0o755, "#!/bin/sh\nf=$1\nshift\necho \"$*\" >>/etc/notes.$f\n")
		w.write(a, "/etc/level", 0o644, "5\n")
		p := programs[program](w, a, `
track_file level {
    file /etc/level
    weight 3
}
vrrp_sync_group VG_1 {
    group {
        VI_1
        VI_2
    }
    track_interface {
        eth1 weight 10
    }
    track_file {
        level
    }
}
`+quick("VI_1", 51, 100, "", "10.9.0.100/24")+quick("VI_2", 52, 100, "", "10.9.0.101/24")+
			"vrrp_sync_group VG_2 {\n    group {\n        VI_4\n    }\n}\n"+
			quick("VI_4", 54, 100, "track_interface {\n        eth1 weight 30\n    }", "10.9.0.103/24")+
			quick("VI_3", 53, 100, hooks("three")+"\n    track_file {\n        level weight -100\n    }", "10.9.0.102/24"))
		begin, other := w.from(t, 0, "n1", 51, 125).At-1, w.from(t, 0, "n1", 54, 130).At-1
		fault, err := a.CarrierDown("eth1")
		if err != nil {
			t.Fatal(err)
		}
		lower := max(w.from(t, begin, "n1", 51, 115).At, w.from(t, begin, "n1", 54, 100).At)
		w.undo(fault)
		w.from(t, lower, "n1", 51, 125)
		w.from(t, lower, "n1", 54, 130)
		w.stop(p)
		return append(append(w.sequence(begin, 51), w.sequence(other, 54)...), w.text(a, "/etc/notes.three.any", `STOP`))
	})
}
