package push

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/push/confmerge"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/mesh"
)

// missingCache has the last search for settings that this node lacks.
type missingCache struct {
	mu   sync.Mutex // held during a search
	last atomic.Pointer[missingNote]
}

type missingNote struct {
	inputs string // changes whenever text may
	text   string // empty if nothing is missing
}

// MissingLineNotes reports the settings that the active version has for all hosts that it names, but not for
// this node. The search of a large version continues in the background.
func (c *Pusher) MissingLineNotes() []status.Alarm {
	t := c.set.Text()
	if t.Version == 0 || (t.Mesh != nil && t.Mesh.Role == config.Witness) {
		return nil
	}
	var witnesses []string
	for _, n := range c.set.View().Nodes {
		if n.Role == mesh.Witness {
			witnesses = append(witnesses, n.Name)
		}
	}
	slices.Sort(witnesses)
	inputs := fmt.Sprint(t.Hash, t.NodeID, witnesses)
	isCurrent := func(note *missingNote) bool { return note != nil && note.inputs == inputs }
	if !isCurrent(c.missing.last.Load()) && c.missing.mu.TryLock() {
		done := make(chan struct{})
		go func() {
			defer close(done)
			defer c.missing.mu.Unlock()
			if b, err := c.disk.Bundle(t.Version); err == nil { // a damaged version has its own alarm
				named, settings := confmerge.Missing(b, t.NodeID, witnesses)
				c.missing.last.Store(&missingNote{inputs, missingText(t.Name, t.NodeID, named, settings)})
			}
		}()
		select {
		case <-done:
		case <-time.After(editTimeout):
		}
	}
	if note := c.missing.last.Load(); isCurrent(note) && note.text != "" {
		return []status.Alarm{status.NewAlarm(status.OfConfig, note.text).As(status.Advice).Because(status.CauseLinesMissing)}
	}
	return nil
}

// The limits of what one note lists.
const (
	maxMissingLines = 8
	maxMissingNames = 3 // hosts, and the blocks of one line
)

// missingText names the lines that a node lacks, or returns "" for none.
func missingText(node, id string, named []string, settings []confmerge.Setting) string {
	if len(settings) == 0 {
		return ""
	}
	var lines []string
	blocks := map[string][]string{} // by line
	for _, s := range settings {
		line := fmt.Sprintf("`@%s %s ...`", id, s.Keyword)
		switch {
		case s.Kind == confmerge.Block:
			line = fmt.Sprintf("`@%s %s {` with the rest of that block", id, s.Keyword)
		case s.Kind == confmerge.ListEntry:
			line = fmt.Sprintf("`@%s ...` to %s", id, s.Keyword)
		case strings.HasPrefix(s.Keyword, "$"):
			line = fmt.Sprintf("`@%s %s=...`", id, s.Keyword)
		}
		if blocks[line] == nil {
			lines = append(lines, line)
		}
		blocks[line] = append(blocks[line], s.Block)
	}
	for n, line := range lines {
		if within := slices.DeleteFunc(blocks[line], func(block string) bool { return block == "" }); len(within) > 0 {
			lines[n] += " in " + phrase.FirstOf(within, maxMissingNames)
		}
	}
	hosts := phrase.Either(len(named) > maxMissingNames, "all other named hosts", phrase.Listed(named))
	return fmt.Sprintf("%s lacks %s that %s %s. With `keepmesh config edit`, add %s",
		node, phrase.Either(len(lines) == 1, "a setting", "settings"), hosts, phrase.Either(len(named) == 1, "has", "have"),
		phrase.FirstOf(lines, maxMissingLines))
}
