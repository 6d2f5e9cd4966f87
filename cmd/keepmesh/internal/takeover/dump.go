package takeover

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/dump"
)

// Both daemons write their state in keepalived's format on SIGUSR1, which is the only interface that
// every build of keepalived has.

const (
	dumpTime         = 5 * time.Second
	dumpPollInterval = 50 * time.Millisecond
)

// observeDaemon reads the health of the process, which runs the given configuration.
func observeDaemon(pid string, c *config.Config) (health, error) {
	text, err := readDumps(pid, c)
	if err != nil {
		return nil, err
	}
	return parseDump(text), nil
}

// readDumps has the process write its dumps, and returns their text.
func readDumps(pid string, c *config.Config) (string, error) {
	number, err := strconv.Atoi(pid)
	if err != nil || c == nil {
		return "", errors.New("the configuration cannot be read")
	}
	// Versions before 2.3.3 lack the keywords that move the dumps.
	parent, vrrp, checks := dumpPaths(pid, &c.Global)
	usualParent, usualVRRP, usualChecks := dumpPaths(pid, &config.Global{})
	var wanted [][]string
	if len(c.Instances) > 0 {
		wanted = append(wanted, []string{vrrp, usualVRRP})
	}
	if len(c.VirtualServers) > 0 {
		wanted = append(wanted, []string{checks, usualChecks})
	}
	if len(wanted) == 0 {
		return "", nil
	}
	// Under SELinux, keepalived cannot replace a dump of keepmesh. The new ones have passwords.
	removeDumps := func() {
		for _, name := range []string{parent, vrrp, checks, usualParent, usualVRRP, usualChecks} {
			_ = syscall.Unlink(name) // most do not exist
		}
	}
	removeDumps()
	defer removeDumps()
	if err := syscall.Kill(number, syscall.SIGUSR1); err != nil {
		return "", fmt.Errorf("the daemon cannot be signalled (%w)", err)
	}
	var all strings.Builder
	for _, names := range wanted {
		text, err := awaitDump(names)
		if err != nil {
			return "", err
		}
		all.WriteString(text)
	}
	return all.String(), nil
}

// dumpPaths returns the paths of a process's dumps as this process sees them, as with PrivateTmp=.
func dumpPaths(pid string, g *config.Global) (parent, vrrp, checks string) {
	dir := "/tmp"
	environment, _ := os.ReadFile("/proc/" + pid + "/environ") // the signal will fail too
	for variable := range strings.SplitSeq(string(environment), "\x00") {
		if value, found := strings.CutPrefix(variable, "TMPDIR="); found && filepath.IsAbs(value) {
			dir = value
		}
	}
	path := func(process string) string { return "/proc/" + pid + "/root" + dump.DataPath(dir, g, process) }
	return path("_parent"), path(""), path("_check")
}

// awaitDump returns the first of the files that appears, once it has stopped growing.
func awaitDump(names []string) (string, error) {
	previous := ""
	for end := time.Now().Add(dumpTime); time.Now().Before(end); time.Sleep(dumpPollInterval) {
		var text strings.Builder
		for _, name := range slices.Compact(slices.Clone(names)) {
			text.WriteString(readOwnFile(name))
		}
		if text.String() == previous && strings.HasSuffix(text.String(), "\n") {
			return text.String(), nil
		}
		previous = text.String()
	}
	return "", fmt.Errorf("the daemon has not written %s on SIGUSR1", filepath.Base(names[0]))
}

// readOwnFile returns the text of a regular file of this user, or "". Anybody may create files in /tmp.
func readOwnFile(name string) string {
	f, err := os.OpenFile(name, os.O_RDONLY|syscall.O_NOFOLLOW|syscall.O_NONBLOCK, 0)
	if err != nil {
		return ""
	}
	defer f.Close()
	var st syscall.Stat_t
	if syscall.Fstat(int(f.Fd()), &st) != nil || st.Mode&syscall.S_IFMT != syscall.S_IFREG || int(st.Uid) != os.Geteuid() {
		return ""
	}
	text, _ := io.ReadAll(f) // a partial text is read again
	return string(text)
}

// parseDump returns the health that the dumps describe.
func parseDump(text string) health {
	found := health{}
	eachBlock(text, func(s healthSubject, fields map[string]string) {
		if c := conditionOf(s.kind, fields); c != absent {
			found[s] = max(found[s], c) // a real server may have several checks
		}
	})
	return found
}

// mastersIn returns the names of the instances that a dump shows as MASTER.
func mastersIn(text string) map[string]bool {
	isMaster := map[string]bool{}
	eachBlock(text, func(s healthSubject, fields map[string]string) {
		if s.kind == kindInstance && fields["State"] == "MASTER" {
			isMaster[s.name] = true
		}
	})
	return isMaster
}

// eachBlock reads keepalived.data and keepalived_check.data. A block begins with a line that is indented
// by one space, and its fields are indented further.
func eachBlock(text string, visit func(s healthSubject, fields map[string]string)) {
	var current healthSubject
	fields := map[string]string{}
	endBlock := func() {
		visit(current, fields)
		current = healthSubject{}
		clear(fields)
	}
	for line := range strings.Lines(text) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), " = ")
		if strings.HasPrefix(line, "  ") {
			if _, isRepeated := fields[key]; !isRepeated {
				fields[key] = value
			}
			continue
		}
		endBlock()
		service, server, isChecker := strings.Cut(key, " -> ")
		switch {
		case key == "VRRP Instance":
			current = healthSubject{kindInstance, value}
		case key == "VRRP Script":
			current = healthSubject{kindScript, value}
		case isChecker:
			current = healthSubject{kindRealServer, server + " of " + service}
		}
	}
	endBlock()
}

// conditionOf interprets the fields of a block.
func conditionOf(kind subjectKind, fields map[string]string) condition {
	var hasResult, passes bool
	switch kind {
	case kindInstance:
		hasResult = fields["State"] != "INIT"
		passes = fields["State"] == "MASTER" || fields["State"] == "BACKUP"
	case kindScript: // keepalived 2.1 has no Init state
		hasResult = !strings.HasPrefix(fields["Init state"], "INIT") && !strings.HasPrefix(fields["Status"], "INIT")
		passes = fields["Status"] == "GOOD"
	case kindRealServer:
		if fields["Enabled"] != "yes" {
			return absent
		}
		passes = fields["Up"] == "yes"
		isRetrying := passes && !slices.Contains([]string{"", "0"}, fields["Retries iterations"])
		hasResult = fields["Has run"] == "yes" && !isRetrying
	default:
		return absent
	}
	switch {
	case !hasResult:
		return pending
	case passes:
		return passing
	}
	return failing
}
