package config

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/keepmesh/keepmesh/internal/fsguard"
	"github.com/keepmesh/keepmesh/internal/scriptscan"
)

// maxScannedScripts limits the files that are read for one command.
const maxScannedScripts = 32

// daemonControl is a line that stops, starts or signals keepalived.
type daemonControl struct {
	file string // empty for the command in the configuration itself
	scriptscan.Finding
}

// checkDaemonControl warns of scripts that control keepalived by its name. Many tutorials move an
// address that way, by stopping the daemon when the service is dead.
func (d *decoder) checkDaemonControl(uses []scriptUse) {
	reported := map[daemonControl]bool{}
	for n := range uses {
		u := &uses[n]
		controls := d.daemonControls(u.spec)
		if u.tracked != nil && slices.ContainsFunc(controls, func(c daemonControl) bool { return c.Action == scriptscan.Stops }) {
			d.noteIneffective(u)
		}
		for _, c := range controls {
			if reported[c] {
				continue
			}
			reported[c] = c.file != ""
			message, hint := c.describe(u.tracked != nil)
			d.out(Problem{Pos: u.spec.Pos, Severity: divergent, Code: OursOnly, Kind: KindControlsKeepalived, Path: u.path, Keyword: u.keyword, Message: message, Hint: hint})
		}
	}
}

// daemonControls scans a command, and the scripts that it runs directly or indirectly.
func (d *decoder) daemonControls(spec *ScriptSpec) (all []daemonControl) {
	if len(spec.Args) == 0 {
		return nil
	}
	var queue []string
	scan := func(file, text, dir string) {
		found, paths := scriptscan.Scan(text, "keepalived")
		if stopsKeepmesh, _ := scriptscan.Scan(text, "keepmesh"); len(stopsKeepmesh) > 0 {
			found = nil // it was written for both daemons
		}
		for _, f := range found {
			all = append(all, daemonControl{file, f})
		}
		for _, p := range paths {
			// The last form is for $(dirname $0)/other.sh.
			for _, name := range []string{path.Join("/", p), path.Join(dir, p), path.Join(dir, path.Base(p))} {
				if !slices.Contains(queue, name) && path.Base(name) != "keepalived" {
					queue = append(queue, name)
				}
			}
		}
	}
	program := d.scriptFile(spec.Args[0]).file
	if program != "" && path.Base(program) != "keepalived" {
		queue = append(queue, program)
	}
	scan("", spec.Line, path.Join("/", d.opt.Dir))
	for n, scanned := 0, 0; n < len(queue) && scanned < maxScannedScripts; n++ {
		if text := d.textIfScript(queue[n], queue[n] == program); text != "" {
			scan(queue[n], text, path.Dir(queue[n]))
			scanned++
		}
	}
	return all
}

// textIfScript returns the start of a file if it is a script. Unless it is known to be run, only its
// #! line or its extension tells it from a log or a configuration.
func (d *decoder) textIfScript(file string, isRun bool) string {
	if strings.HasPrefix(file, "/proc/") || strings.HasPrefix(file, "/sys/") {
		return "" // reading may block or have an effect
	}
	text, _ := fsguard.Do(file, func() (string, error) { // checkScriptFile reports an unreadable program
		if _, err := findCommand(d.opt.Scripts, file); err != nil {
			return "", err
		}
		return scriptHead(d.opt.Scripts, file), nil
	})
	if isRun || strings.HasPrefix(text, "#!") || slices.Contains([]string{".sh", ".bash", ".py", ".pl"}, path.Ext(file)) {
		return text
	}
	return ""
}

func (c daemonControl) describe(tracked bool) (message, hint string) {
	place := "the command"
	if c.file != "" {
		place = fmt.Sprintf("%s:%d", printable(c.file), c.Line)
	}
	const dropIn = ", or switch with `keepmesh takeover`, whose drop-in keeps keepalived's name"
	switch {
	case c.Action == scriptscan.Starts:
		return place + " starts keepalived, which would replace keepmesh", "name keepmesh.service there" + dropIn
	case c.Action == scriptscan.Signals:
		return place + " signals keepalived, which has no effect on keepmesh", "use `keepmesh reload` or /run/keepmesh/keepmesh.pid there" + dropIn
	case tracked:
		hint = "use `exit 1` there instead, and track the script with weight 0" + dropIn
	default:
		hint = "use `systemctl stop keepmesh` there" + dropIn
	}
	return place + " stops keepalived, which has no effect on keepmesh, so the addresses would stay on this node", hint
}
