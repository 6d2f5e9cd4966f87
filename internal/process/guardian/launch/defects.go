package launch

import (
	"fmt"
	"slices"
	"strings"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/process/guardian"
	"github.com/keepmesh/keepmesh/internal/settings"
	"github.com/keepmesh/keepmesh/internal/settings/translate"
)

// halves says which parts of a configuration this daemon is to run.
type halves struct{ vrrp, lvs bool }

// concerns reports whether a problem may affect a part that runs.
func (h halves) concerns(p *config.Problem) bool {
	block := p.Path
	if block == "" {
		block = p.Keyword
	}
	switch {
	case strings.HasPrefix(block, "virtual_server"):
		return h.lvs
	case strings.HasPrefix(block, "vrrp_"):
		return h.vrrp
	}
	return true
}

// defects returns the errors by which a part of v does not run as written, except those that
// v.Mistakes already reports. Unlike a mistake, a defect neither fails a reload nor rolls back a
// push: keepalived runs with it too.
func defects(v *guardian.Version, c *config.Config, problems []config.Problem, notes []translate.Note, runs halves) (out []settings.Defect) {
	for n := range problems {
		p := &problems[n]
		flaw := ineffectiveCheck(c, p)
		if !p.Degrades() && flaw == nil || !runs.concerns(p) {
			continue
		}
		if !slices.ContainsFunc(v.Mistakes, func(e ipc.ConfigError) bool { return e.Key == p.Key() }) {
			out = append(out, settings.Defect{Text: p.String(), File: p.Pos.File, Interface: p.Interface, Flaw: flaw})
		}
	}
	if runs.vrrp {
		out = append(out, droppedTraffic(c)...)
	}
	for _, n := range notes {
		if n.Dropped && runs.vrrp {
			out = append(out, settings.Defect{Text: n.Text, File: n.Pos.File})
		}
	}
	for n, i := range v.VRRP.Instances {
		if i.HMAC == nil {
			continue
		}
		for _, k := range i.HMAC.Keys {
			// Without its active key the instance is in FAULT, which status shows anyway.
			if _, err := k.Secret(); err != nil && k.ID != i.HMAC.Active {
				out = append(out, settings.Defect{Text: fmt.Sprintf("vrrp_instance %s ignores auth_hmac key %d: %v", v.VRRP.Router.Instances[n].Name, k.ID, err)})
			}
		}
	}
	return out
}

// maxMistakes keeps the outcome of a reload within one message to the control process.
const maxMistakes = 50

// limited replaces the mistakes beyond maxMistakes by their number.
func limited(mistakes []ipc.ConfigError) []ipc.ConfigError {
	if more := len(mistakes) - maxMistakes; more > 0 {
		text := fmt.Sprintf("%d more errors in the configuration; keepmesh check lists them", more)
		return append(mistakes[:maxMistakes], ipc.ConfigError{Text: text, Key: text})
	}
	return mistakes
}

// weakened returns an error for each instance that has lost an address to an unreadable line.
func weakened(c *config.Config) (out []ipc.ConfigError) {
	for _, w := range translate.Weakened(c) {
		out = append(out, ipc.ConfigError{Text: fmt.Sprintf("%s: %s cannot be read", w.Effect, w.Line), File: w.Line.File, Key: w.Effect})
	}
	return out
}

// Limits of the problems in the outcome of a reload, which is one message too.
const maxProblems, maxProblemLength = 20, 1000

// otherProblems describes the errors and warnings that are not among the mistakes.
func otherProblems(problems []config.Problem, mistakes []ipc.ConfigError) (out []string) {
	more := 0
	for n := range problems {
		p := &problems[n]
		if p.Severity == config.Note || slices.ContainsFunc(mistakes, func(e ipc.ConfigError) bool { return e.Key == p.Key() }) {
			continue
		}
		if len(out) == maxProblems {
			more++
			continue
		}
		out = append(out, fmt.Sprintf("%s: %.*s", p.Severity, maxProblemLength, p))
	}
	if more > 0 {
		out = append(out, fmt.Sprintf("and %d more; keepmesh check lists them", more))
	}
	return out
}
