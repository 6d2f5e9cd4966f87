package main

import (
	"testing"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/push/confmerge"
	"github.com/keepmesh/keepmesh/mesh/capability"
)

func TestCommandRefusesBytesThatAnOlderDaemonAlters(t *testing.T) {
	bundle := func(text string) *config.Bundle {
		return &config.Bundle{Name: "k", Files: []config.BundleFile{{Path: "k", Text: text}}}
	}
	mergedFrom := func(node string) pushInput {
		return pushInput{text: bundle("# \ufffd"), made: true, madeFrom: []confmerge.File{{Node: node, Bundle: bundle("# \ufffd")}}}
	}
	members := []status.Member{{Name: "old", Capability: int(capability.Oldest)}, {Name: "new", Capability: int(capability.SafeDefaults)}}
	for name, c := range map[string]struct {
		input     pushInput
		on        string
		isRefused bool
	}{
		"Latin-1 on an older daemon": {pushInput{text: bundle("# \xfc")}, "old", true},
		"UTF-8 on an older daemon":   {pushInput{text: bundle("# ü\ufffd")}, "old", false},
		"an older member's file":     {mergedFrom("old"), "new", true},
		"a current member's file":    {mergedFrom("new"), "new", false},
	} {
		if err := c.input.refuseAlteredBytes(&status.Status{Node: c.on, Members: members}); (err != nil) != c.isRefused {
			t.Errorf("%s: got the error %v", name, err)
		}
	}
}
