package launch

import (
	"cmp"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/process/guardian"
	"github.com/keepmesh/keepmesh/internal/settings"
)

// setOrigins records for each mistake and defect of a pushed version whether its text or the host is the cause.
// A problem is one of the host if it disappears when the text is read without checking it against a machine.
func setOrigins(v *guardian.Version, in *input, problems []config.Problem) {
	if in.text.Mark.Version == 0 || len(v.Mistakes)+len(v.Control.Defects) == 0 {
		return
	}
	_, anywhere := config.Load(in.text.Source, config.Options{NodeID: in.readAs, Others: in.node.others})
	isInText := map[string]bool{}
	for n := range anywhere {
		isInText[anywhere[n].Key()] = true
	}
	byKey, byText := map[string]settings.Origin{}, map[string]settings.Origin{}
	for n := range problems {
		p := &problems[n]
		origin := settings.PushedOnHost
		if isInText[p.Key()] {
			origin = settings.PushedText
		}
		byKey[p.Key()], byText[p.String()] = origin, origin
	}
	for n := range v.Mistakes {
		v.Mistakes[n].Origin = string(cmp.Or(byKey[v.Mistakes[n].Key], settings.PushedOnHost))
	}
	for n := range v.Control.Defects {
		v.Control.Defects[n].Origin = cmp.Or(byText[v.Control.Defects[n].Text], settings.PushedOnHost)
	}
}
