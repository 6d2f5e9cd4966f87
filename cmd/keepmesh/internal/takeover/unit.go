package takeover

import (
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
)

// This file derives the drop-ins that make keepalived.service run keepmesh from the unit's own files.

// unitSetting is one assignment in a unit file.
type unitSetting struct{ file, key, value string }

func (s unitSetting) String() string { return fmt.Sprintf("%s: %s=%s", s.file, s.key, s.value) }

// unitSettings are assignments in the order in which systemd applies them.
type unitSettings []unitSetting

// parseUnit reads the syntax of systemd.syntax(7). It ignores sections, since the keys are unique.
func parseUnit(file, text string) (settings unitSettings) {
	continued := ""
	for line := range strings.SplitSeq(text+"\n", "\n") {
		line = strings.TrimSpace(line)
		if strings.HasPrefix(line, "#") || strings.HasPrefix(line, ";") {
			continue
		}
		if start, continues := strings.CutSuffix(line, `\`); continues {
			continued += start + " "
			continue
		}
		if key, value, found := strings.Cut(continued+line, "="); found {
			settings = append(settings, unitSetting{file, strings.TrimSpace(key), strings.TrimSpace(value)})
		}
		continued = ""
	}
	return settings
}

// all returns the assignments to a key since the last empty one, which resets it.
func (u unitSettings) all(key string) (found unitSettings) {
	for _, s := range u {
		switch {
		case s.key != key:
		case s.value == "":
			found = nil
		default:
			found = append(found, s)
		}
	}
	return found
}

// last returns the effective assignment to a key, or the zero value.
func (u unitSettings) last(key string) unitSetting {
	if found := u.all(key); len(found) > 0 {
		return found[len(found)-1]
	}
	return unitSetting{}
}

// optionsFile returns the file of options that belongs to keepalived's package, or "" if the unit reads none.
func (u unitSettings) optionsFile() string {
	for _, s := range u.all("EnvironmentFile") {
		if file := strings.TrimPrefix(s.value, "-"); file == "/etc/default/keepalived" || file == "/etc/sysconfig/keepalived" {
			return file
		}
	}
	return ""
}

// isTrue reports whether the setting is a boolean that is on.
func (s unitSetting) isTrue() bool {
	return slices.Contains([]string{"1", "yes", "y", "true", "t", "on"}, strings.ToLower(s.value))
}

// isOperators reports whether the setting is in one of the operator's own files.
func (s unitSetting) isOperators() bool {
	return s.file != unitCopy && (strings.HasPrefix(s.file, "/etc/") || strings.HasPrefix(s.file, "/run/"))
}

// inheritedRealtimeBan returns RestrictRealtime= if the unit has it from its vendor, as on openSUSE.
func (u unitSettings) inheritedRealtimeBan() (unitSetting, bool) {
	s := u.last("RestrictRealtime")
	return s, s.isTrue() && !s.isOperators()
}

// execPrefixes may precede the program of a command; see systemd.service(5).
const execPrefixes = "@-:+!"

// startCommand is an ExecStart= that runs keepalived.
type startCommand struct {
	prefixes  string // without @
	program   string
	arguments string // as written, with variables
}

var usualStart = startCommand{program: "/usr/sbin/keepalived", arguments: "$DAEMON_ARGS $KEEPALIVED_OPTIONS"}

// start returns the unit's command. If that is not keepalived itself, it returns the usual one and false.
func (u unitSettings) start() (startCommand, bool) {
	line := strings.ReplaceAll(u.last("ExecStart").value, "\t", " ")
	command := strings.TrimLeft(line, execPrefixes)
	prefixes := strings.TrimSuffix(line, command)
	program, arguments, _ := strings.Cut(command, " ")
	if strings.Contains(prefixes, "@") { // the second word is the process's name
		program, arguments, _ = strings.Cut(strings.TrimSpace(arguments), " ")
	}
	if path.Base(program) != "keepalived" {
		return usualStart, false
	}
	return startCommand{strings.ReplaceAll(prefixes, "@", ""), program, strings.TrimSpace(arguments)}, true
}

// obstacles names the settings that keepmesh cannot run with.
func (u unitSettings) obstacles() (problems []string) {
	if _, isKeepalived := u.start(); !isKeepalived {
		problems = append(problems, u.last("ExecStart").String()+" does not run keepalived directly, and would be replaced; move its other steps to ExecStartPre=")
	}
	if s := u.last("User"); !slices.Contains([]string{"", "root", "0"}, s.value) {
		problems = append(problems, s.String()+" cannot be honoured, because keepmesh needs root; remove the line")
	}
	for _, key := range []string{"RootDirectory", "RootImage", "SystemCallFilter", "RestrictAddressFamilies", "LimitAS"} {
		if s := u.last(key); s.value != "" && s.value != "infinity" {
			problems = append(problems, s.String()+" may keep keepmesh from working; remove the line, and see hardening.md in the manual")
		}
	}
	if s := u.last("RestrictRealtime"); s.isTrue() && s.isOperators() {
		problems = append(problems, s.String()+" forbids real-time scheduling, which slows a quick failover to over 3 s; remove the line")
	}
	return problems
}

// generatedHeader begins each unit file that takeover writes.
const generatedHeader = "# Written by `keepmesh takeover`, and removed by `keepmesh takeover --back`.\n"

// stopDropIn stops the daemon while a mask makes keepmesh.service a second unit. A reference from
// keepalived.service would keep that stopped unit loaded. Without the mask they are one unit again, which
// may get the state of the stopped one. systemd then aborts when the daemon exits.
const stopDropIn = generatedHeader + "[Unit]\n# For `systemctl mask --now keepmesh`.\nPropagatesStopTo=" + KeepalivedUnit + "\n"

// partOfAlias replaces stopDropIn on other versions of systemd. It is in the unit's copy, so that at least
// a mask of keepalived.service hides the reference: systemd may read the drop-ins of a masked unit too.
const (
	partOfAlias        = "[Unit]\n" + partOfAliasComment + partOfAliasSetting + "\n"
	partOfAliasComment = "# For `systemctl mask --now keepmesh`. keepalived itself must not have this dependency.\n"
	partOfAliasSetting = "PartOf=" + KeepmeshUnit + "\n"
)

// withoutPartOfAlias removes the dependency from a file that an operator has made from the unit's copy.
// Otherwise removing keepmesh's package would stop keepalived.
func withoutPartOfAlias(text string) string {
	return strings.NewReplacer(partOfAliasComment, "", partOfAliasSetting, "").Replace(text)
}

// copyOfUnit returns the text of the unit's copy for a main file, which may be an earlier copy.
func copyOfUnit(text string, needsPartOf bool) string {
	if needsPartOf {
		return generatedHeader + partOfAlias + originalOf(text)
	}
	return generatedHeader + originalOf(text)
}

// originalOf returns a main file without the lines that takeover has added.
func originalOf(text string) string {
	return strings.TrimPrefix(strings.TrimPrefix(text, generatedHeader), partOfAlias)
}

// defaultsDropIn returns keepmesh's settings, as far as the unit's main file has none of its own.
// needsPartOf adds partOfAlias, for a host on which the operator's main file hides the unit's copy.
func defaultsDropIn(main unitSettings, configFile string, needsPartOf bool) string {
	var text strings.Builder
	setDefaults := func(lines ...string) {
		for _, line := range lines {
			if key, _, _ := strings.Cut(line, "="); main.last(key).value == "" {
				text.WriteString(line + "\n")
			}
		}
	}
	text.WriteString(generatedHeader)
	if needsPartOf {
		text.WriteString(partOfAlias)
	}
	text.WriteString("[Unit]\nDescription=keepmesh in place of keepalived\nWants=keepmesh-leftovers.service\n")
	setDefaults("StartLimitIntervalSec=0")
	text.WriteString("# A mask hides the alias keepmesh.service. These lines make it apply to this unit too.\n")
	for _, dir := range []string{operatorUnits, runtimeUnits} {
		text.WriteString("AssertPathIsSymbolicLink=!" + dir + KeepmeshUnit + "\n")
	}
	text.WriteString("# This directory takes precedence over `systemctl mask --runtime`.\n")
	text.WriteString("AssertPathIsSymbolicLink=!" + runtimeUnits + KeepalivedUnit + "\n")
	text.WriteString("# A member of a cluster needs no keepalived.conf.\nConditionFileNotEmpty=\n")
	fmt.Fprintf(&text, "ConditionFileNotEmpty=|%s\nConditionPathExists=|%s\n", strings.ReplaceAll(configFile, "%", "%%"), config.DefaultMeshFile)
	for _, s := range main { // the empty assignment has reset conditions of every kind
		if strings.HasPrefix(s.key, "Condition") && s.value != configFile && s.value != config.DefaultFile {
			fmt.Fprintf(&text, "%s=%s\n", s.key, s.value)
		}
	}
	text.WriteString("\n[Service]\nRuntimeDirectory=keepmesh\nStateDirectory=keepmesh\nConfigurationDirectory=keepmesh\n")
	text.WriteString("# This is for journalctl -u keepmesh, which does not resolve aliases.\nLogExtraFields=OBJECT_SYSTEMD_UNIT=" + KeepmeshUnit + "\n")
	setDefaults("Restart=on-failure", "RestartSec=1", "OOMPolicy=continue", "OOMScoreAdjust=-900",
		"RuntimeDirectoryPreserve=yes", "StateDirectoryMode=0700", "LimitMEMLOCK=infinity")
	if _, isBanned := main.inheritedRealtimeBan(); isBanned {
		text.WriteString("# A quick failover needs real-time scheduling.\nRestrictRealtime=no\n")
	}
	if options := main.optionsFile(); options != "" {
		text.WriteString("# The copy keeps the options when keepalived's package is removed.\n")
		fmt.Fprintf(&text, "ExecStartPre=-/bin/sh -c '[ ! -e %s ] || exec cp %[1]s %s'\n", options, optionsCopy)
		text.WriteString("EnvironmentFile=\nEnvironmentFile=-" + optionsCopy + "\n")
		for _, s := range main.all("EnvironmentFile") {
			text.WriteString("EnvironmentFile=" + phrase.Either(s.value == options, "-", "") + s.value + "\n")
		}
	}
	text.WriteString("\n[Install]\n# A purge of keepalived's package deletes the link in multi-user.target.wants.\nWantedBy=" + spareTarget + "\n")
	return text.String()
}

// commandsDropIn returns the commands that run the given binary with keepalived's name and options.
func commandsDropIn(u unitSettings, binary string, options *Options) string {
	var text strings.Builder
	start, _ := u.start()
	if !slices.Contains(strings.Fields(start.arguments), "--dont-fork") {
		start.arguments = "--dont-fork " + start.arguments
	}
	text.WriteString(generatedHeader + "# Run `keepmesh takeover` again after you change ExecStart= or ExecReload= in another file.\n")
	text.WriteString("[Service]\nType=notify\nPIDFile=\nExecStart=\n")
	fmt.Fprintf(&text, "ExecStart=%s@%s %s %s\n", start.prefixes, binary, start.program, start.arguments)
	if options.Namespace != "" {
		return text.String() // the commands below would look for the daemon in the wrong network namespace
	}
	text.WriteString("ExecReload=\n")
	reload := binary + " reload"
	if options.Node.ConfigFile != config.DefaultFile { // another daemon may run the default file
		reload += " -f " + unitWord(options.Node.ConfigFile)
	}
	reloads := u.all("ExecReload")
	if len(reloads) == 0 {
		fmt.Fprintf(&text, "ExecReload=%s\n", reload)
	}
	for _, s := range reloads {
		program, _, _ := strings.Cut(strings.TrimLeft(s.value, execPrefixes), " ")
		if path.Base(program) == "kill" && strings.Contains(s.value, "HUP") && strings.Contains(s.value, "MAINPID") {
			s.value = reload // unlike a signal, it reports a rejected configuration
		}
		fmt.Fprintf(&text, "ExecReload=%s\n", s.value)
	}
	if !options.Node.KeepVIPs {
		fmt.Fprintf(&text, "ExecStopPost=%s purge -f %s --node %s\n", binary, unitWord(options.Node.ConfigFile), unitWord(options.Node.NodeID))
	}
	return text.String()
}

// unitWord quotes an argument of a unit's command.
func unitWord(word string) string {
	return strings.NewReplacer("%", "%%", "$", "$$").Replace(strconv.Quote(word))
}
