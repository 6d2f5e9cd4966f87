package configstore

import (
	"encoding/json"

	"github.com/keepmesh/keepmesh/config"
)

// pushedCommands is the file with the last valid value of that keyword. It is missing or empty for
// `any`.
const pushedCommands = "pushed_commands"

// SetPushedCommands records the pushed_commands of a valid mesh.conf.
func (d Disk) SetPushedCommands(p config.PushedCommands) error {
	if !p.Restricted {
		return d.setNote(pushedCommands, "")
	}
	dirs, _ := json.Marshal(p.Dirs) // strings cannot fail
	return d.setNote(pushedCommands, string(dirs))
}

// PushedCommands returns the recorded restriction, or fallback if there is none. A damaged record
// means `none`.
func (d Disk) PushedCommands(fallback config.PushedCommands) config.PushedCommands {
	text := d.note(pushedCommands)
	if text == "" {
		return fallback
	}
	p := config.PushedCommands{Restricted: true}
	if json.Unmarshal([]byte(text), &p.Dirs) != nil {
		p.Dirs = nil
	}
	return p
}
