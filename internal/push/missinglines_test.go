package push

import (
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/status"
)

func TestNodeThatLacksALineHasANoteUntilItIsAdded(t *testing.T) {
	play(t, 3, func(t *testing.T, w *world) {
		with := func(lines string) string { return strings.Replace(withMore(), "  priority 100\n", lines, 1) }
		const pair = "@lb1 garp_master_delay 7\n@lb2 garp_master_delay 8\n"
		const want = "lb3 lacks a setting that lb1 and lb2 have. With `keepmesh config edit`, add `@lb3 garp_master_delay ...` in vrrp_instance VI_1"
		w.inForce(with(pair))
		third := w.nodes[2]
		if notes := third.push.MissingLineNotes(); len(notes) != 1 || notes[0].Text != want || notes[0].Severity != status.Advice {
			t.Errorf("lb3 has %+v", notes)
		}
		if notes := w.nodes[0].push.MissingLineNotes(); len(notes) > 0 {
			t.Errorf("lb1 has %+v", notes)
		}
		w.mu.Lock()
		third.text.Mesh = &config.Mesh{Role: config.Witness}
		w.mu.Unlock()
		if notes := third.push.MissingLineNotes(); len(notes) > 0 {
			t.Errorf("a witness has %+v", notes)
		}
		w.mu.Lock()
		third.text.Mesh = nil
		w.mu.Unlock()
		w.inForce(with(pair + "@lb3 garp_master_delay 9\n"))
		if notes := third.push.MissingLineNotes(); len(notes) > 0 {
			t.Errorf("with its line, lb3 has %+v", notes)
		}
	})
}
