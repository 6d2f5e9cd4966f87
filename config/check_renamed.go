package config

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/keepmesh/keepmesh/config/internal/scriptscan"
	"github.com/keepmesh/keepmesh/internal/util/fsguard"
)

// maxScannedScripts limits the files that are read for one command.
const maxScannedScripts = 32

// daemonControl is a line that stops, starts or signals keepalived.
type daemonControl struct {
	file string // empty for the command in the configuration itself
	scriptscan.Finding
}

// checkDaemonControl marks the checks that stop this daemon. Under its own name, it warns of scripts that
// control keepalived. Many tutorials move an address by stopping the daemon when the service is dead.
func (d *decoder) checkDaemonControl(uses []scriptUse) {
	reported, cache := map[daemonControl]bool{}, scanCache{}
	for n := range uses {
		u := &uses[n]
		if u.tracked == nil && !d.opt.OwnName {
			continue
		}
		controls, stopsKeepmesh := d.daemonControls(u.spec, cache)
		stopsKeepalived := slices.ContainsFunc(controls, func(c daemonControl) bool { return stops(c.Finding) })
		if u.tracked != nil {
			u.tracked.StopsDaemon = stopsKeepmesh || (stopsKeepalived && !d.opt.OwnName)
		}
		if !d.opt.OwnName {
			continue
		}
		if u.tracked != nil && stopsKeepalived {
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

func stops(f scriptscan.Finding) bool { return f.Action == scriptscan.Stops }

// scriptScan is what the text of one script does to the daemons.
type scriptScan struct {
	keepalived    []scriptscan.Finding
	stopsKeepmesh bool
	named         []string // the files that it may run
}

// scanCache has the scans by path, and nil for a file that is no script.
type scanCache map[string]*scriptScan

func scanText(text, dir string) *scriptScan {
	found, paths := scriptscan.Scan(text, "keepalived")
	own, _ := scriptscan.Scan(text, "keepmesh")
	s := &scriptScan{stopsKeepmesh: slices.ContainsFunc(own, stops)}
	if len(own) == 0 { // otherwise it was written for both daemons
		s.keepalived = found
	}
	for _, p := range paths {
		// The last form is for $(dirname $0)/other.sh.
		s.named = append(s.named, path.Join("/", p), path.Join(dir, p), path.Join(dir, path.Base(p)))
	}
	return s
}

// scanned scans the program of a command, and returns nil unless that is a script.
func (x *scriptFile) scanned() *scriptScan {
	if x.scan == nil && x.head != "" && path.Base(x.file) != "keepalived" {
		x.scan = scanText(x.head, path.Dir(x.file))
	}
	return x.scan
}

// scanNamed scans a file that a script names, and returns nil unless that is a script too.
func (d *decoder) scanNamed(file string, cache scanCache) *scriptScan {
	s, isKnown := cache[file]
	if !isKnown {
		if text := d.textIfScript(file); text != "" {
			s = scanText(text, path.Dir(file))
		}
		cache[file] = s
	}
	return s
}

// daemonControls scans a command, and the scripts that it runs directly or indirectly.
func (d *decoder) daemonControls(spec *ScriptSpec, cache scanCache) (all []daemonControl, stopsKeepmesh bool) {
	if len(spec.Args) == 0 {
		return nil, false
	}
	program := d.scriptFile(spec.Args[0])
	var queue []string
	scanned := 0
	add := func(file string, s *scriptScan) {
		if s == nil {
			return
		}
		scanned++
		stopsKeepmesh = stopsKeepmesh || s.stopsKeepmesh
		for _, f := range s.keepalived {
			all = append(all, daemonControl{file, f})
		}
		for _, name := range s.named {
			if name != program.file && !slices.Contains(queue, name) && path.Base(name) != "keepalived" {
				queue = append(queue, name)
			}
		}
	}
	add("", scanText(spec.Line, path.Join("/", d.opt.Dir)))
	add(program.file, program.scanned())
	for n := 0; n < len(queue) && scanned <= maxScannedScripts; n++ {
		add(queue[n], d.scanNamed(queue[n], cache))
	}
	return all, stopsKeepmesh
}

// textIfScript returns the start of a file if it is a script. Only its #! line or its extension tells
// it from a log or a configuration.
func (d *decoder) textIfScript(file string) string {
	if strings.HasPrefix(file, "/proc/") || strings.HasPrefix(file, "/sys/") {
		return "" // reading may block or have an effect
	}
	text, _ := fsguard.Do(file, func() (string, error) { // checkScriptFile reports an unreadable program
		if _, err := findCommand(d.opt.Scripts, file); err != nil {
			return "", err
		}
		return scriptHead(d.opt.Scripts, file), nil
	})
	if strings.HasPrefix(text, "#!") || slices.Contains([]string{".sh", ".bash", ".py", ".pl"}, path.Ext(file)) {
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
