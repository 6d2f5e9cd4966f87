package takeover

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/cmd/keepmesh/internal/export"
	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/util/setaside"
)

// exportForBack exports the active configuration if keepalived would not run it from its file. undo
// restores the file, and is nil if that is unchanged.
func (t takeover) exportForBack(h hostState, pushed pushedVersion) (undo func() error, err error) {
	file := t.root + h.options.Node.ConfigFile
	info, err := os.Stat(file)
	hasNothing := pushed.number == 0 && (err != nil || info.Size() == 0)
	if hasNothing || !needsExport(pushed, file) {
		return nil, nil
	}
	active := pushed.load(file)
	if err := checkExportable(active); err != nil && (active == nil || !t.anyway) {
		return nil, err
	}
	return t.export(pushed, active, file)
}

// exportForRemoval is like exportForBack, but fails whenever keepalived cannot run the configuration.
func (t takeover) exportForRemoval(h hostState) error {
	file := t.root + h.options.Node.ConfigFile
	pushed, err := t.configuration(h)
	if err != nil {
		return err
	}
	active := pushed.load(file)
	if err := checkExportable(active); err != nil || !needsExport(pushed, file) {
		return err
	}
	_, err = t.export(pushed, active, file)
	return err
}

// needsExport reports whether keepalived may not run the active configuration from its file. An error
// that only the file has counts too, because keepalived may stop at a line that keepmesh skips.
func needsExport(pushed pushedVersion, file string) bool {
	if checkExported(io.Discard, pushed, file) != nil {
		return true
	}
	if pushed.number == 0 {
		return false
	}
	_, known := config.Load(pushed.text, config.Options{NodeID: pushed.nodeID})
	_, problems := config.Load(config.File(file), config.Options{NodeID: pushed.keepalivedID})
	return slices.ContainsFunc(problems, func(p config.Problem) bool {
		return p.Severity == config.Error && !slices.ContainsFunc(known, func(k config.Problem) bool { return k.Key() == p.Key() })
	})
}

// checkExportable fails if keepalived cannot serve the addresses of a configuration, which may be nil.
func checkExportable(active *config.Config) error {
	if active == nil {
		return errors.New("the active configuration cannot be read")
	}
	for _, i := range active.Instances {
		if i.Cloud != nil || i.AdvertTransport == config.TransportUDP {
			return fmt.Errorf("%q needs cloud_address or advert_transport udp", i.Name)
		}
	}
	return nil
}

// export writes the active configuration to keepalived's file, and keeps a copy of the previous one.
func (t takeover) export(pushed pushedVersion, active *config.Config, file string) (undo func() error, err error) {
	var text bytes.Buffer
	if pushed.worksAsWritten() {
		text.WriteString(active.Bundle.Files[0].Text) // with its comments
	} else {
		exported, _ := active.ForKeepalived()
		if err := exported.WriteEffectiveFor(&text, pushed.keepalived); err != nil {
			return nil, err
		}
	}
	if current, err := os.ReadFile(file); err == nil && bytes.Equal(current, text.Bytes()) {
		return nil, nil
	}
	backup := file + time.Now().Format(".20060102-150405")
	if setaside.Exists(backup) {
		backup = setaside.Next(backup)
	}
	return export.File{Path: file, Copy: backup}.Write(t.out, text.Bytes())
}
