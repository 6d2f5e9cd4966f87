package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/lab"
)

// This file tests the global_defs settings that affect the whole daemon.

// IPv6 instances use the configured multicast group.
func TestIPv6MulticastGroup(t *testing.T) {
	t.Parallel()
	lab.Require(t, lab.Netns, lab.Keepalived)
	for _, program := range []string{"keepalived", "keepmesh"} {
		w := newWorld(t)
		h := w.host("n1", "eth0", "10.9.0.1/24")
		w.run(h, "ip", "addr", "add", "fe80::9/64", "dev", "eth0", "nodad")
		programs[program](w, h, "global_defs {\n    vrrp_mcast_group6 ff02::77\n}\n"+
			"vrrp_instance VI_6 {\n    interface eth0\n    virtual_router_id 6\n    advert_int 0.2\n    virtual_ipaddress {\n        fe80::77/64\n    }\n}\n")
		w.eventually(program+" listens to the group", func() bool { return w.sees(h, "ip maddr show dev eth0", "ff02::77") },
			func() string { return w.run(h, "ip", "maddr", "show", "dev", "eth0").Stdout })
		if w.sees(h, "ip maddr show dev eth0", "ff02::12") {
			t.Errorf("%s listens to the usual group as well", program)
		}
	}
}

// If configured, scripts get their user's supplementary groups and run under the name of their
// symlink.
func TestScriptGroupsAndSymlinks(t *testing.T) {
	t.Parallel()
	lab.Require(t, lab.Netns, lab.Root)
	w := newWorld(t)
	h := w.host("n1", "eth0", "10.9.0.1/24")
	w.write(h, "/etc/passwd", 0o644, "root:x:0:0::/:/bin/sh\nwatcher:x:4001:4001::/:/bin/sh\n")
	w.write(h, "/etc/group", 0o644, "root:x:0:\nwatcher:x:4001:\nadm:x:4002:watcher\n")
	w.write(h, "/etc/real/told.sh", 0o755, "#!/bin/sh\necho $0 $(id -G) >>/run/told\n")
	w.run(h, "sh", "-c", "mkdir /etc/linked && ln -s /etc/real/told.sh /etc/linked/told && touch /run/told && chmod 666 /run/told")
	for globals, want := range map[string]string{
		"": "/etc/real/told.sh 4001 4002\n/etc/real/told.sh 4001\n",
		"set_supplementary_groups\n    use_symlink_paths": "/etc/linked/told 4001 4002\n/etc/linked/told 4001 4002\n",
	} {
		w.run(h, "truncate", "-s", "0", "/run/told")
		// With a short interval both scripts could run at once, and finish in any order.
		instance := alertInstance(1, "notify_backup /etc/linked/told watcher :\n    notify_master /etc/linked/told watcher")
		p := w.keepmesh(h, "global_defs {\n    "+globals+"\n}\n"+edit(t, instance, "advert_int 0.1", "advert_int 1"))
		if got := w.text(h, "/run/told", "\n.*\n"); got != want {
			t.Errorf("with %q:\n%s, want\n%s", globals, got, want)
		}
		w.stop(p)
	}
}

// The global policy sets the socket's buffer size for instances without a setting of their own.
func TestReceiveBufferPolicy(t *testing.T) {
	t.Parallel()
	lab.Require(t, lab.Netns, lab.Keepalived)
	w := newWorld(t)
	h := w.host("n1", "eth0", "10.9.0.1/24")
	for policy, want := range map[string]int{
		"MTU\n    vrrp_rx_bufs_multiplier 7":      2 * (7*1500 + 7*1500),
		"ADVERT\n    vrrp_rx_bufs_multiplier 200": 2 * (200*32 + 200*32),
		"30000": 2 * (30000 + 30000),
	} {
		for _, program := range []string{"keepalived", "keepmesh"} {
			p := programs[program](w, h, "global_defs {\n    vrrp_rx_bufs_policy "+policy+"\n}\n"+alertInstance(1, "")+alertInstance(2, ""))
			w.holds("10.9.0.102", "n1")
			pid, _ := p.PID()
			if got := receiveBuffers(t, pid); !slices.Contains(got, want) {
				t.Errorf("%s with %q: buffers of %v bytes, want %d", program, policy, got, want)
			}
			w.stop(p)
		}
	}
}

// names returns the names of a daemon's processes as ps shows them.
func (w *world) names(h *lab.Host, files string) string {
	w.t.Helper()
	for f := range strings.FieldsSeq(files) {
		w.text(h, "/run/"+f+".pid", "^[0-9]+\n") // the pid file is empty during startup
	}
	return strings.Join(strings.Fields(w.run(h, "sh", "-c", "for f in "+files+"; do cat /proc/$(cat /run/$f.pid)/comm; done").Stdout), " ")
}

// Processes get the configured names, and their default names again when the setting is removed.
func TestProcessNames(t *testing.T) {
	t.Parallel()
	lab.Require(t, lab.Netns, lab.Keepalived)
	w := newWorld(t)
	h := w.host("n1", "eth0", "10.9.0.1/24")
	flags := []string{"-p", "/run/k.pid", "-r", "/run/v.pid", "-c", "/run/c.pid"}
	conf := func(words string) string { return "global_defs {\n    " + words + "\n}\n" + alertInstance(1, "") }
	var p *lab.Proc
	for _, program := range []string{"keepalived", "keepmesh"} {
		p = programs[program](w, h, conf("process_names\n    process_name first"), flags...)
		w.holds("10.9.0.101", "n1")
		if got := w.names(h, "k v"); got != "first keepalived_vrrp" {
			t.Errorf("%s: %s", program, got)
		}
		if program == "keepalived" {
			w.stop(p)
		}
	}
	if got := w.names(h, "c"); got != "keepalived_lvs" {
		t.Errorf("the process of the checkers is %s", got)
	}
	for words, want := range map[string]string{
		"vrrp_process_name second\n    checker_process_name third": "keepalived second third",
		"lvs_process_name fourth":                                  "keepalived keepalived fourth",
	} {
		w.reload(h, p, conf(words))
		w.eventually(want, func() bool { return w.names(h, "k v c") == want }, func() string { return w.names(h, "k v c") })
	}
}

// Every thread of a process is scheduled as its keywords say. The vrrp process runs BFD, so the BFD
// keywords apply to it.
func TestProcessesAreScheduledAsConfigured(t *testing.T) {
	t.Parallel()
	lab.Require(t, lab.Root, lab.RealTime)
	w := newWorld(t)
	h := w.host("n1", "eth0", "10.9.0.1/24")
	p := w.keepmesh(h, `global_defs {
    vrrp_cpu_affinity 0
    bfd_priority -7
    bfd_rt_priority 30
    checker_rt_priority 12
    checker_rlimit_rttime 20000000
}
bfd_instance b {
    neighbor_ip 10.9.0.2
}
`+alertInstance(1, ""), "-p", "/run/k.pid", "-r", "/run/v.pid", "-c", "/run/c.pid")
	w.says(p, "Startup complete")
	w.holds("10.9.0.101", "n1")
	// For each thread: nice value, priority, policy (2 is SCHED_RR) and allowed CPUs.
	threads := func(file string) map[string]int {
		seen := map[string]int{}
		out := w.run(h, "sh", "-c", "for t in /proc/$(cat /run/"+file+".pid)/task/*; do echo $(cut -d ' ' -f 19,40,41 $t/stat) $(sed -n 's/Cpus_allowed_list:.//p' $t/status); done").Stdout
		for l := range strings.Lines(out) {
			seen[strings.TrimSpace(l)]++
		}
		return seen
	}
	got := threads("v")
	for l := range got {
		if l != "-7 30 2 0" && l != "-7 32 2 0" { // the event loop may have a higher priority
			t.Errorf("threads of the vrrp process: %v", got)
		}
	}
	others := 0
	got = threads("c")
	for l, n := range got {
		if !strings.Contains(l, " 12 2 ") {
			others += n
		}
	}
	if others > 1 || len(got) == 0 { // the thread that starts scripts is ordinary
		t.Errorf("threads of the checkers' process: %v", got)
	}
	if limits := w.run(h, "sh", "-c", "cat /proc/$(cat /run/c.pid)/limits").Stdout; !strings.Contains(limits, "20000000") {
		t.Errorf("no RLIMIT_RTTIME:\n%s", limits)
	}
	w.reload(h, p, alertInstance(1, ""))
	w.eventually("ordinary scheduling", func() bool {
		for l := range threads("c") {
			if !strings.Contains(l, " 0 0 ") {
				return false
			}
		}
		return true
	}, func() string { return fmt.Sprint(threads("c")) })
}

// The reload happens at the time given in the file, and the file is removed.
func TestScheduledReload(t *testing.T) {
	t.Parallel()
	lab.Require(t, lab.Netns)
	w := newWorld(t)
	h := w.host("n1", "eth0", "10.9.0.1/24")
	p := w.keepmesh(h, "global_defs {\n    reload_time_file /run/at\n}\n"+alertInstance(1, ""))
	w.holds("10.9.0.101", "n1")
	w.write(h, lab.KeepalivedConf, 0o644, alertInstance(2, ""))
	w.run(h, "sh", "-c", "date -d '+2 seconds' +%T >/run/at")
	w.holds("10.9.0.102", "n1")
	w.says(p, "starting the scheduled reload")
	if w.sees(h, "ls /run", "at\n") {
		t.Error("the file was not removed")
	}
}

// Each kind of netlink socket gets its configured buffer size, which the kernel doubles.
func TestNetlinkBuffersHaveTheConfiguredSize(t *testing.T) {
	t.Parallel()
	lab.Require(t, lab.Root)
	w := newWorld(t)
	h := w.host("n1", "eth0", "10.9.0.1/24")
	want := []int{22_000_000, 24_000_000, 26_000_000, 28_000_000} // the kernel doubles them
	p := w.keepmesh(h, `global_defs {
    vrrp_netlink_cmd_rcv_bufs 11000000
    vrrp_netlink_cmd_rcv_bufs_force on
    vrrp_netlink_monitor_rcv_bufs 12000000
    vrrp_netlink_monitor_rcv_bufs_force on
    lvs_netlink_cmd_rcv_bufs 13000000
    lvs_netlink_cmd_rcv_bufs_force on
    lvs_netlink_monitor_rcv_bufs 14000000
    lvs_netlink_monitor_rcv_bufs_force on
}
`+alertInstance(1, "")+`virtual_server 10.9.0.101 80 {
    ha_suspend
    protocol TCP
    lb_algo rr
    lb_kind NAT
    real_server 10.9.0.2 80 {
        TCP_CHECK {
        }
    }
}
`)
	pid, _ := p.PID()
	var got []int
	w.eventually("the buffers", func() bool {
		got = buffersOf(t, pid, unix.SO_DOMAIN, unix.AF_NETLINK)
		return !slices.ContainsFunc(want, func(size int) bool { return !slices.Contains(got, size) })
	}, func() string { return fmt.Sprintf("%v, want %v", got, want) })
}

// Without flags the pid files are where use_pid_dir and instance put them.
func TestPIDFilesUseTheConfiguredPaths(t *testing.T) {
	t.Parallel()
	lab.Require(t, lab.Netns, lab.Keepalived)
	w := newWorld(t)
	h := w.host("n1", "eth0", "10.9.0.1/24")
	for words, want := range map[string]string{
		"":               "/run/keepalived.pid",
		"use_pid_dir\n":  "/run/keepalived/keepalived.pid",
		"instance one\n": "/run/keepalived/keepalived_one.pid",
	} {
		w.write(h, lab.KeepalivedConf, 0o644, words+alertInstance(1, ""))
		for _, program := range [][]string{{"keepalived"}, {binary, "keepalived"}} {
			p, err := h.Start(lab.Cmd{Argv: append(program, "-n", "-l", "-G", "-f", lab.KeepalivedConf)})
			w.started(h, p, err)
			w.holds("10.9.0.101", "n1")
			w.text(h, want, "^[0-9]+\n")
			w.stop(p)
		}
	}
}

// Each configuration, and the state before and after a reload, is saved under keepalived's file
// names.
func TestConfigurationsAreSavedAcrossReloads(t *testing.T) {
	t.Parallel()
	lab.Require(t, lab.Netns)
	w := newWorld(t)
	h := w.host("n1", "eth0", "10.9.0.1/24")
	const globals = "global_defs {\n    config_save_dir /run/saved\n}\n"
	p := w.keepmesh(h, globals+alertInstance(1, ""))
	w.says(p, "Startup complete") // by both processes
	w.holds("10.9.0.101", "n1")
	w.reload(h, p, globals+alertInstance(2, ""))
	list := func() string {
		return w.run(h, "sh", "-c", "cd /run/saved && grep -l VI_1 * | sed 's/[.][0-9]*[.]/./'; echo; grep -l VI_2 * | sed 's/[.][0-9]*[.]/./'").Stdout
	}
	const want = "keepalived.conf.0\nkeepalived_vrrp.1.pre\n\nkeepalived.conf.1\nkeepalived_vrrp.1.post\n"
	w.eventually("four files", func() bool { return list() == want }, list)
}

// A process whose timers fire late raises its own priority, up to the configured limit.
func TestLateTimersRaiseTheProcessPriority(t *testing.T) {
	t.Parallel()
	lab.Require(t, lab.Root, lab.RealTime)
	w := newWorld(t)
	h := w.host("n1", "eth0", "10.9.0.1/24")
	w.keepmesh(h, "global_defs {\n    max_auto_priority 2\n    min_auto_priority_delay 1\n}\n"+alertInstance(1, ""), "-r", "/run/v.pid")
	// Every timer is late by a microsecond.
	policies := func() string {
		return w.run(h, "sh", "-c", "for t in /proc/$(cat /run/v.pid)/task/*; do cut -d ' ' -f 40,41 $t/stat; done | sort -u").Stdout
	}
	w.eventually("priority 2 under SCHED_RR", func() bool { return policies() == "2 2\n" }, policies)
}

// umask determines whether others may read the FIFO and the files that scripts write.
func TestUmaskOfScriptsAndFIFOs(t *testing.T) {
	t.Parallel()
	lab.Require(t, lab.Netns, lab.Root, lab.Keepalived)
	for _, tt := range []struct{ globals, flag, want string }{
		{"", "", "600 600"}, {"umask 022", "", "644 644"}, {"umask 022", "--umask=077", "600 600"},
	} {
		for _, program := range []string{"keepalived", "keepmesh"} {
			w := newWorld(t)
			h := w.host("n1", "eth0", "10.9.0.1/24")
			w.write(h, "/etc/note.sh", 0o755, "#!/bin/sh\necho $(stat -c %a /run/fifo) >/etc/state.$3\nstat -c %a /etc/state.$3 >>/etc/state.$3\n")
			flags := strings.Fields(tt.flag)
			p := programs[program](w, h, "global_defs {\n    script_user root\n    notify_fifo /run/fifo\n    "+tt.globals+"\n}\n"+
				alertInstance(1, "notify /etc/note.sh"), flags...)
			if got := strings.Fields(w.text(h, "/etc/state.MASTER", "\n.*\n")); strings.Join(got, " ") != tt.want {
				t.Errorf("%s with %q %s: %v, want %s", program, tt.globals, tt.flag, got, tt.want)
			}
			w.stop(p)
		}
	}
}
