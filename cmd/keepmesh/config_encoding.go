package main

import (
	"context"
	"slices"
	"strings"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/daemon/versions"
)

// pack packs the configuration for a plan or a push, unless bytes of it would be lost.
func (w *pushInput) pack(ctx context.Context, c *client.Client) ([]byte, error) {
	if versions.NotUTF8(w.text) == "" && len(w.mayBeAltered()) == 0 {
		return versions.Pack(w.text)
	}
	s, err := c.Status(ctx)
	if err != nil {
		return nil, err
	}
	if err := w.refuseAlteredBytes(&s); err != nil {
		return nil, err
	}
	return versions.Pack(w.text)
}

// refuseAlteredBytes covers the two cases that the daemon cannot see. The daemon itself may be from before
// capability 16, or such a member may have sent its own file with bytes replaced.
func (w *pushInput) refuseAlteredBytes(s *status.Status) error {
	altered := w.mayBeAltered()
	file := versions.NotUTF8(w.text)
	for _, m := range s.Members {
		switch {
		case versions.KeepsBytes(m.Capability):
		case m.Name == s.Node && file != "":
			return versions.EncodingError(file, []string{m.Name})
		case slices.Contains(altered, m.Name):
			return versions.EncodingError("the file of "+m.Name, []string{m.Name})
		}
	}
	return nil
}

// mayBeAltered returns the nodes whose own files may have brought U+FFFD into the configuration.
func (w *pushInput) mayBeAltered() (nodes []string) {
	if !w.made || !hasReplacementCharacter(w.text) {
		return nil
	}
	for _, f := range w.madeFrom {
		if hasReplacementCharacter(f.Bundle) {
			nodes = append(nodes, f.Node)
		}
	}
	return nodes
}

func hasReplacementCharacter(b *config.Bundle) bool {
	return slices.ContainsFunc(b.Files, func(f config.BundleFile) bool { return strings.Contains(f.Text, "\ufffd") })
}
