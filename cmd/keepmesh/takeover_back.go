package main

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"time"

	"github.com/keepmesh/keepmesh/internal/atomicfile"
	"github.com/keepmesh/keepmesh/internal/phrase"
)

// back gives keepalived.service back to keepalived and starts it. It also works while keepmesh fails
// to start.
func (t takeover) back() error {
	running, isKeepmesh := t.runningUnit()
	switch {
	case running != "" && !isKeepmesh:
		return errors.New("keepalived is already running")
	case running == "" && !t.hasDropIn():
		return errors.New("keepmesh is not running, so there is nothing to switch back; start keepalived with: systemctl enable --now keepalived")
	}
	if err := t.checkKeepalivedInstalled(); err != nil {
		return fmt.Errorf("nothing was done because %w; install its package first", err)
	}
	pushed, file, err := t.configuration(running)
	if err == nil && !t.anyway {
		err = checkExported(t.out, pushed, file)
	}
	if err != nil && !t.anyway {
		return err
	}
	if active := pushed.load(file); active != nil {
		_, limits := active.ForKeepalived()
		writeNotes(t.out, limits)
	}
	if err := t.replace(cmp.Or(running, keepalivedUnit), t.filesForKeepalived()); err != nil {
		return err
	}
	fmt.Fprintln(t.out, "keepalived runs in place of keepmesh")
	return nil
}

func (t takeover) checkKeepalivedInstalled() error {
	service, err := t.readService()
	if err != nil {
		return err
	}
	start, _ := service.settings.start()
	if _, err := exec.LookPath(t.root + start.program); err != nil {
		return fmt.Errorf("%s is not installed", start.program)
	}
	return nil
}

// configuration returns the version that keepmesh runs, and the file that keepalived would read.
func (t takeover) configuration(running string) (pushedVersion, string, error) {
	options, err := t.options(running)
	if err != nil {
		return pushedVersion{}, "", err
	}
	pushed, err := t.pushed()
	pushed.keepalivedID = options.node.NodeID
	return pushed, options.node.ConfigFile, err
}

// uninstall is back for the removal of the package, which nobody can repeat after a refusal. It exports
// the active configuration itself. If keepalived cannot run that, both daemons end up stopped.
func (t takeover) uninstall() error {
	if !t.hasDropIn() {
		return nil
	}
	if !t.exists("/run/systemd/system") { // in an image, no unit runs
		return t.write(t.filesForKeepalived())
	}
	running, _ := t.runningUnit()
	wasEnabled := t.exists(bootLink) || t.run("is-enabled", keepalivedUnit) == nil
	err := t.checkKeepalivedInstalled()
	if err == nil {
		err = t.export(running)
	}
	if err == nil && running != "" {
		err = t.back()
		if err == nil {
			return nil
		}
	}
	if err := t.stopAndWrite(t.filesForKeepalived()); err != nil {
		return err
	}
	if err != nil {
		fmt.Fprintf(t.out, "warning: this host no longer serves its addresses, because keepalived cannot take over (%v)\n", err)
		_ = t.run("disable", keepalivedUnit) // the unit may not exist
	}
	if !wasEnabled {
		return nil
	}
	return t.run("enable", phrase.Either(err == nil, keepalivedUnit, keepmeshUnit)) // the latter for a reinstall
}

// export writes the active configuration to keepalived's file if that differs, and keeps a copy.
func (t takeover) export(running string) error {
	pushed, file, err := t.configuration(running)
	if err != nil {
		return err
	}
	active := pushed.load(file)
	if active == nil {
		return errors.New("the active configuration cannot be read")
	}
	for _, i := range active.Instances {
		if i.Cloud != nil || i.AdvertTransport == "udp" {
			return fmt.Errorf("%q needs cloud_address or advert_transport udp", i.Name)
		}
	}
	if checkExported(io.Discard, pushed, file) == nil {
		return nil
	}
	var text bytes.Buffer
	exported, _ := active.ForKeepalived()
	if err := exported.WriteEffective(&text); err != nil {
		return err
	}
	backup := file + time.Now().Format(".20060102-150405")
	switch err := os.Link(file, backup); {
	case err == nil:
		fmt.Fprintf(t.out, "writing the active configuration to %s; the previous file is %s\n", file, backup)
	case !errors.Is(err, fs.ErrNotExist):
		return err
	}
	return atomicfile.Write(file, text.Bytes())
}
