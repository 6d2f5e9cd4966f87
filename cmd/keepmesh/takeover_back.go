package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/effects"
	"github.com/keepmesh/keepmesh/daemon/inforce"
)

// pushedVersion is the version of the cluster's configuration that this node runs.
type pushedVersion struct {
	number uint64 // 0 if the node runs its own file
	text   config.Source
	nodeID string // selects the @id lines
}

// activeVersion asks the daemon for the pushed version, or reads data_dir if the daemon cannot tell.
func activeVersion(ctx context.Context, c *client.Client) (pushedVersion, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	if now, err := c.Configs(ctx); err == nil {
		if now.Runs.Version == 0 {
			return pushedVersion{}, nil
		}
		if b, err := c.ConfigText(ctx, now.Runs.Version); err == nil {
			return pushedVersion{now.Runs.Version, b, config.ReadingID(b, now.Node, "", now.Members...)}, nil
		}
	}
	m, _ := config.LoadMesh(config.DefaultMeshFile)
	if m == nil {
		return pushedVersion{}, nil
	}
	disk := inforce.In(m.DataDir)
	t, err := disk.Choose(config.DefaultFile)
	if err != nil {
		return pushedVersion{}, fmt.Errorf("cannot read the active configuration (%w); --anyway switches without comparing it", err)
	}
	return pushedVersion{t.Mark.Version, t.Source, config.ReadingID(t.Source, m.NodeName, disk.ReadAs(), disk.Others()...)}, nil
}

// worksAsWritten reports whether the version is a single file that keepalived, which matches @id
// lines against the host name, reads as this node does.
func (v pushedVersion) worksAsWritten() bool {
	if v.number == 0 {
		return false
	}
	ours, _ := config.Load(v.text, config.Options{NodeID: v.nodeID})
	theirs, _ := config.Load(v.text, config.Options{})
	return ours != nil && theirs != nil && len(ours.Bundle.Files) == 1 && len(config.Diff(ours, theirs)) == 0
}

const maxListedChanges = 10

// checkExported fails if keepalived would not run the pushed version from file, and lists the differences.
func checkExported(w io.Writer, v pushedVersion, file string) error {
	export := fmt.Sprintf("keepmesh config show --effective --secrets > %s", file)
	if v.worksAsWritten() {
		export = fmt.Sprintf("keepmesh config show --secrets > %s", file) // keeps the comments
	}
	if st, err := os.Stat(file); err != nil || st.Size() == 0 {
		return fmt.Errorf("keepalived has no configuration here; write it with `%s`, then run this again", export)
	}
	if v.number == 0 {
		return nil
	}
	pushed, _ := config.Load(v.text, config.Options{NodeID: v.nodeID})
	own, problems := config.Load(config.File(file), config.Options{}) // keepalived's id is the host name
	if own == nil {
		return fmt.Errorf("%s; write the file with `%s`", problems[0], export)
	}
	if pushed == nil {
		return fmt.Errorf("cannot read version %d; --anyway switches without comparing it", v.number)
	}
	if !writeSwitch(w, file, pushed, own) {
		return nil
	}
	return fmt.Errorf("nothing was done because %s differs from the pushed version %d. Export that version with `%s` and run this again, or add --anyway", file, v.number, export)
}

// checkStoredVersion fails if keepmesh would run a pushed version that differs from keepalived's
// file, as on a host that went back to keepalived for a while. It lists the differences.
func checkStoredVersion(w io.Writer, v pushedVersion, file string) error {
	if v.number == 0 {
		return nil
	}
	pushed, _ := config.Load(v.text, config.Options{NodeID: v.nodeID})
	own, _ := config.Load(config.File(file), config.Options{})
	if pushed == nil || own == nil {
		return fmt.Errorf("cannot compare %s with the pushed version %d; --anyway switches without comparing them", file, v.number)
	}
	if !writeSwitch(w, fmt.Sprintf("the pushed version %d", v.number), own, pushed) {
		return nil
	}
	return fmt.Errorf("nothing was done because keepmesh would run the pushed version %d instead of %s. "+
		"To keep the file, run `keepmesh config detach` on this host first; to accept the changes, add --anyway", v.number, file)
}

// writeSwitch lists what a switch to the named configuration changes, and reports whether it changes anything.
func writeSwitch(w io.Writer, name string, from, to *config.Config) bool {
	keywords := config.Keywords() // keepalived does not need keepmesh's own keywords
	changes := slices.DeleteFunc(config.Diff(from, to), func(c config.Change) bool {
		return slices.ContainsFunc(keywords, func(k config.Keyword) bool { return k.Ours && k.Name == strings.TrimPrefix(c.Keyword, "#keepmesh: ") })
	})
	if len(changes) == 0 {
		return false
	}
	fmt.Fprintf(w, "Switching to %s would change:\n", name)
	for _, c := range changes[:min(len(changes), maxListedChanges)] {
		fmt.Fprintln(w, "  "+effects.Hidden(c).String())
	}
	if more := len(changes) - maxListedChanges; more > 0 {
		fmt.Fprintf(w, "  and %d more\n", more)
	}
	return true
}
