package realtime

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// explainRefusal adds the cause and a remedy to an error of sched_setscheduler.
func explainRefusal(err error, priority int) error {
	if !errors.Is(err, unix.EPERM) {
		return err
	}
	var limit unix.Rlimit
	mayRaise := hasCapability(unix.CAP_SYS_NICE) || unix.Getrlimit(unix.RLIMIT_RTPRIO, &limit) == nil && limit.Cur >= uint64(priority)
	return fmt.Errorf("%w; %s", err, refusalRemedy("/", mayRaise))
}

// refusalRemedy looks at the /proc and /sys below root. With CONFIG_RT_GROUP_SCHED the kernel
// refuses real-time scheduling in a cpu cgroup without a budget, whatever the privileges.
func refusalRemedy(root string, mayRaise bool) string {
	const privilege = "give the service CAP_SYS_NICE, or LimitRTPRIO="
	file := emptyBudget(root)
	budget := fmt.Sprintf("its cgroup has no real-time budget, so write 50000 to %s (parent cgroups first) and reload", file)
	switch {
	case file != "" && mayRaise:
		return budget
	case file != "":
		return budget + ", and " + privilege
	case mayRaise && hasSeccompFilter(root):
		return "the process has the privilege, so a system call filter such as RestrictRealtime= of its unit probably forbids it; " +
			"otherwise its cgroup has no real-time budget (cpu.rt_runtime_us)"
	case mayRaise:
		return "the process has the privilege, so its cgroup probably has no real-time budget (cpu.rt_runtime_us); " +
			"with cgroup v2, disable the cpu controller for the service"
	}
	return privilege
}

func hasSeccompFilter(root string) bool {
	status, _ := os.ReadFile(filepath.Join(root, "proc/self/status"))
	return strings.Contains(string(status), "\nSeccomp:\t2\n")
}

// emptyBudget returns the path of cpu.rt_runtime_us in the process's cgroup if it holds 0.
func emptyBudget(root string) string {
	groups, _ := os.ReadFile(filepath.Join(root, "proc/self/cgroup"))
	for line := range strings.Lines(string(groups)) {
		fields := strings.SplitN(strings.TrimSpace(line), ":", 3) // ID:CONTROLLERS:PATH
		if len(fields) < 3 || !slices.Contains(strings.Split(fields[1], ","), "cpu") {
			continue
		}
		// A container sees its own cgroup at the top of the mount.
		for _, group := range []string{fields[2], "/"} {
			file := filepath.Join("/sys/fs/cgroup/cpu", group, "cpu.rt_runtime_us")
			if text, err := os.ReadFile(filepath.Join(root, file)); err == nil {
				if strings.TrimSpace(string(text)) != "0" {
					return ""
				}
				return file
			}
		}
	}
	return ""
}

// hasCapability reports whether the process has a capability in the initial user namespace,
// which is where scheduling and memory locking look for it.
func hasCapability(capability int) bool {
	header := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
	var data [2]unix.CapUserData
	if unix.Capget(&header, &data[0]) != nil || data[capability/32].Effective&(1<<(capability%32)) == 0 {
		return false
	}
	users, err := os.ReadFile("/proc/self/uid_map")
	return err != nil || slices.Equal(strings.Fields(string(users)), []string{"0", "0", "4294967295"})
}
