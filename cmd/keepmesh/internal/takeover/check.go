package takeover

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/keepmesh/keepmesh/config"
)

// checkUnits fails in the states of the units that --anyway cannot overcome.
func (t takeover) checkUnits(h hostState, isInPlace bool) error {
	switch {
	case isInPlace:
	case h.unit == "" && h.service.file == "":
		return errors.New("this host has no keepalived.service, so there is nothing to take over; start keepmesh with: systemctl enable --now keepmesh")
	case t.isMasked(KeepmeshUnit) && (h.unit != "" || !t.hasDropIn()):
		return errors.New("nothing was done because keepmesh.service is masked; run `systemctl unmask keepmesh` first")
	case h.unit == KeepalivedUnit && t.isMasked(KeepalivedUnit):
		return errMaskedAndRunning
	}
	return t.checkLayout()
}

var errMaskedAndRunning = errors.New("nothing was done because keepalived.service is masked, and could not be started; unmask it, or stop the daemon first")

// checkSwitch lists what would not work as before under keepmesh, and fails if there is anything.
func (t takeover) checkSwitch(h hostState) error {
	file, nodeID := h.options.Node.ConfigFile, h.options.Node.NodeID
	obstacles, err := t.unitObstacles(h.service)
	if err != nil {
		return err
	}
	if h.unit == KeepmeshUnit && file != config.DefaultFile {
		obstacles = append(obstacles, "keepalived.service would run "+file+" instead of "+config.DefaultFile+"; remove its option -f")
	}
	if err := t.checkNextStart(h, optionsCopy); err != nil && !t.isInPlace(h) {
		obstacles = append(obstacles, err.Error())
	}
	for _, text := range obstacles {
		fmt.Fprintln(t.out, "warning: "+text)
	}
	// A stopped host may have switched already, or have no configuration yet.
	wasKeepalived := !h.isKeepmesh
	if h.unit == "" {
		info, err := os.Stat(t.root + file)
		wasKeepalived = err == nil && info.Size() > 0 && !t.hasDropIn() && !t.exists(keepmeshBootLink)
	}
	differs := wasKeepalived && t.writeDifferences(h)
	if differs || len(obstacles) > 0 {
		return errors.New("nothing was done; fix the errors and warnings above, or accept them with --anyway")
	}
	if !wasKeepalived {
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
	writeNotes(t.out, h.options.Ignored)
	for _, p := range t.divergences(file, nodeID) {
		fmt.Fprintf(t.out, "unlike keepalived: %s\n", p)
	}
	return nil
}

// writeDifferences lists the problems of the configuration, and reports whether any is a reason not to switch.
func (t takeover) writeDifferences(h hostState) (blocks bool) {
	problems := t.inspect(h.options.Node.ConfigFile, h.options.Node.NodeID, t.keepalivedRelease(h.service))
	answered, silent := t.probeDropped(h)
	if len(answered) > 0 { // that warning is wrong about this keepalived
		problems = slices.DeleteFunc(problems, func(p config.Problem) bool { return p.Kind == config.KindDropsTraffic })
	}
	blocks = writeConfigProblems(t.out, problems)
	writeProbeResults(t.out, answered, silent)
	return blocks || len(answered) > 0
}

// checkNextStart fails if a restart of keepalived.service would change its configuration file.
func (t takeover) checkNextStart(h hostState, fallback string) error {
	next, err := t.keepalivedOptions(t.nextArguments(h.service.settings, fallback))
	if err != nil || h.unit != KeepalivedUnit {
		return err
	}
	_, isKeepalived := h.service.settings.start()
	file := next.Node.ConfigFile
	if isKeepalived && file != h.options.Node.ConfigFile && !strings.Contains(file, "%") { // systemd expands specifiers
		return fmt.Errorf("keepalived.service runs %s, but would start with %s; correct its option -f in %s",
			h.options.Node.ConfigFile, file, cmp.Or(h.service.settings.optionsFile(), "the unit"))
	}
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
		value, err := t.property(KeepalivedUnit, limit.key) // systemd resolves suffixes and percentages
		if err != nil {
			return nil, err
		}
		if n, err := strconv.ParseUint(value, 10, 64); err == nil && n < limit.min {
			obstacles = append(obstacles, setting.String()+" is too low for keepmesh; raise it to at least "+limit.advice)
		}
	}
	missing, err := t.missingCapabilities(service)
	if err != nil {
		return nil, err
	}
	obstacles = append(obstacles, missing...)
	own, err := t.overrides(KeepmeshUnit)
	if s := own.last("ExecStart"); s.value != "" {
		obstacles = append(obstacles, s.String()+" would be replaced; give its options to keepalived.service instead")
	}
	for _, s := range own.all("AssertPathExists") {
		if s.value == "!"+unitCopy { // as in unprivileged.conf
			obstacles = append(obstacles, s.String()+" would keep the daemon from starting after the switch; remove that drop-in, "+
				"or remove keepalived and use keepmesh.service")
		}
	}
	return obstacles, err
}

// missingCapabilities names the capabilities that keepmesh needs beyond keepalived's, and that the unit drops.
func (t takeover) missingCapabilities(service keepalivedService) (missing []string, err error) {
	setting := service.settings.last("CapabilityBoundingSet")
	if setting.value == "" {
		return nil, nil
	}
	allowed, err := t.property(KeepalivedUnit, setting.key) // systemd merges the lines
	for _, need := range []struct{ capability, purpose string }{
		{"CAP_SYS_NICE", "a quick failover"}, {"CAP_IPC_LOCK", "a quick failover"}, {"CAP_BPF", "silencing a stalled daemon"},
	} {
		if !slices.Contains(strings.Fields(strings.ToUpper(allowed)), need.capability) {
			missing = append(missing, fmt.Sprintf("%s drops %s, which is needed for %s; allow it", setting, need.capability, need.purpose))
		}
	}
	return missing, err
}

// writeHostNotes names what does not prevent the switch, but matters afterwards.
func (t takeover) writeHostNotes(h hostState) {
	service := h.service
	var notes []string
	start, _ := service.settings.start()
	for _, key := range []string{"ExecCondition", "ExecStartPre", "ExecReload"} {
		for _, s := range service.settings.all(key) {
			if strings.Contains(s.value, start.program+" ") {
				notes = append(notes, s.String()+" still runs keepalived's binary; use `keepmesh keepalived` there before you remove that")
			}
		}
	}
	if s, isBanned := service.settings.inheritedRealtimeBan(); isBanned {
		notes = append(notes, s.String()+" would slow a quick failover to over 3 s, so it is turned off while the unit runs keepmesh")
	}
	if t.hasOwnPolicy() && !t.isGenerated(policyFile) {
		notes = append(notes, "removing keepalived's package stops keepmesh, unless your "+policyFile+" forbids that")
	}
	if t.isMaskObsolete(h) {
		notes = append(notes, "keepalived.service is unmasked, because it becomes the unit that keepmesh.service is now")
	}
	if t.hasManualUnit() {
		notes = append(notes, manualUnit+" no longer applies, and gets the suffix "+disabledSuffix)
	}
	writeNotes(t.out, notes)
	writeSELinuxNote(t.out, t.root+selinuxEnforceFile)
}
