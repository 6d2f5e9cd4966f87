package takeover

import (
	"cmp"
	"fmt"
	"os"
	"regexp"

	"github.com/keepmesh/keepmesh/config"
)

// A keepalived that was built from source may read another file than config.DefaultFile without an option.
var (
	// defaultInHelp follows the option -f since keepalived 2.2.5, whose default depends on --prefix.
	defaultInHelp = regexp.MustCompile(`--use-file.*\n\s*default '([^']+)'`)
	// defaultInVersion is among the configure options, and is the only way to change it before 2.2.5.
	defaultInVersion = regexp.MustCompile(`--with-default-config-file=([^\s']+)`)
)

// builtInFile returns the file that the host's keepalived reads without -f. It returns "" if that is the
// file that keepmesh reads, or if the host has switched.
func (t takeover) builtInFile(h hostState) string {
	hasSwitched := h.pid == "" && (t.hasDropIn() || t.exists(keepmeshBootLink))
	if h.isKeepmesh || hasSwitched {
		return ""
	}
	start, _ := h.service.settings.start()
	file := t.defaultFileOf(start.program)
	if h.pid != "" { // a wrapper may have started another program
		file = cmp.Or(t.defaultFileOf("/proc/"+h.pid+"/exe"), file)
	}
	own, err := os.Stat(t.root + file)
	if file == "" || err != nil {
		return "" // keepalived then falls back to config.DefaultFile
	}
	if usual, err := os.Stat(t.root + config.DefaultFile); err == nil && os.SameFile(own, usual) {
		return ""
	}
	return file
}

// defaultFileOf returns the default file that a keepalived names, or "".
func (t takeover) defaultFileOf(program string) string {
	help, _ := t.command(program, "--help") // without a program, there is no text
	if found := defaultInHelp.FindStringSubmatch(help); found != nil {
		return found[1]
	}
	banner, _ := t.command(program, "--version")
	if found := defaultInVersion.FindStringSubmatch(banner); found != nil {
		return found[1]
	}
	return ""
}

// checkBuiltInFile fails if keepalived runs its built-in file, and the unit's options do not name a file.
func (t takeover) checkBuiltInFile(h hostState) error {
	if h.builtInFile == "" {
		return nil
	}
	next, err := t.keepalivedOptions(t.nextArguments(h.service.settings, optionsCopy))
	if err != nil || next.NamesFile {
		return err
	}
	return fmt.Errorf("nothing was done because this keepalived reads %s by default, and keepmesh would read %s; add `-f %[1]s` to the options of keepalived.service",
		h.builtInFile, config.DefaultFile)
}
