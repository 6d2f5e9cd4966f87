package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"

	"github.com/keepmesh/keepmesh/config"
)

// checkSwitch lists what would not work as before under keepmesh, and fails if there is anything.
func (t takeover) checkSwitch(service keepalivedService, options *keepalivedFlags, running string, isKeepmesh bool) error {
	file, nodeID := options.node.ConfigFile, options.node.NodeID
	obstacles, err := t.unitObstacles(service)
	if err != nil {
		return err
	}
	if running == keepmeshUnit && file != config.DefaultFile {
		obstacles = append(obstacles, "keepalived.service would run "+file+" instead of "+config.DefaultFile+"; remove its option -f")
	}
	for _, text := range obstacles {
		fmt.Fprintln(t.out, "warning: "+text)
	}
	differs := !isKeepmesh && writeConfigProblems(t.out, t.inspect(file, nodeID))
	if differs || len(obstacles) > 0 {
		return errors.New("nothing was done; fix the errors and warnings above, or accept them with --anyway")
	}
	if isKeepmesh {
		return nil
	}
	pushed, err := t.pushed()
	if err != nil {
		return err
	}
	pushed.keepalivedID = nodeID
	if err := checkStoredVersion(t.out, pushed, file); err != nil {
		return err
	}
	writeNotes(t.out, options.ignored)
	writeDivergences(t.out, file, machine(nodeID))
	return nil
}

// writeConfigProblems lists problems, and reports whether any of them is a reason not to switch.
func writeConfigProblems(w io.Writer, problems []config.Problem) (blocks bool) {
	for _, p := range problems {
		switch {
		case p.Degrades() || p.Diverges:
			fmt.Fprintf(w, "%s: %s\n", p.Severity, p)
			blocks = true
		case p.Severity == config.Warning:
			fmt.Fprintf(w, "as with keepalived: %s\n", p)
		}
	}
	return blocks
}

// unitObstacles names the settings of both units that cannot stay in effect.
func (t takeover) unitObstacles(service keepalivedService) ([]string, error) {
	obstacles := service.settings.obstacles()
	for _, limit := range []struct {
		key, advice string
		min         uint64
	}{{"MemoryMax", "128M", 128 << 20}, {"MemoryHigh", "128M", 128 << 20}, {"MemoryLimit", "128M", 128 << 20}, {"TasksMax", "128", 128}} {
		setting := service.settings.last(limit.key)
		if setting.value == "" {
			continue
		}
		value, err := t.property(keepalivedUnit, limit.key) // systemd resolves suffixes and percentages
		if err != nil {
			return nil, err
		}
		if n, err := strconv.ParseUint(value, 10, 64); err == nil && n < limit.min {
			obstacles = append(obstacles, setting.String()+" is too low for keepmesh; raise it to at least "+limit.advice)
		}
	}
	own, err := t.overrides(keepmeshUnit)
	if s := own.last("ExecStart"); s.value != "" {
		obstacles = append(obstacles, s.String()+" would be replaced; give its options to keepalived.service instead")
	}
	return obstacles, err
}

// writeHostNotes names what does not prevent the switch, but matters afterwards.
func (t takeover) writeHostNotes(service keepalivedService) {
	var notes []string
	start, _ := service.settings.start()
	for _, key := range []string{"ExecCondition", "ExecStartPre", "ExecReload"} {
		for _, s := range service.settings.all(key) {
			if strings.Contains(s.value, start.program+" ") {
				notes = append(notes, s.String()+" still runs keepalived's binary; use `keepmesh keepalived` there before you remove that")
			}
		}
	}
	if t.exists(policyFile) && !t.isGenerated(policyFile) {
		notes = append(notes, "removing keepalived's package stops keepmesh, unless your "+policyFile+" forbids that")
	}
	if t.exists(manualUnit) {
		notes = append(notes, manualUnit+" no longer applies, and gets the suffix "+disabledSuffix)
	}
	writeNotes(t.out, notes)
	writeSELinuxNote(t.out, t.root+"/sys/fs/selinux/enforce")
}

// writeSELinuxNote prints a note if the given file of selinuxfs says that SELinux is enforcing.
func writeSELinuxNote(w io.Writer, enforce string) {
	if text, _ := os.ReadFile(enforce); strings.TrimSpace(string(text)) == "1" { // there is no file without SELinux
		fmt.Fprintln(w, "note: keepmesh has no SELinux policy, so it runs unconfined where keepalived may be confined")
	}
}
