package host

import (
	"log/slog"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/script"
	"github.com/keepmesh/keepmesh/internal/settings"
	"github.com/keepmesh/keepmesh/internal/settings/facts"
)

// Offer is a configuration on its way through Service.Prepare and Service.Apply.
type Offer struct {
	Config settings.Control
	// Model parses the whole configuration on demand, and returns nil if that fails.
	Model func() *config.Config
	// Facts must be used for everything that is read from the host, so that a restart finds the same.
	Facts *facts.Set
	// IsFirst is set for the first configuration of the process. Inherited is then what its
	// predecessor has left in a restart. It is empty otherwise, and never nil.
	IsFirst   bool
	Inherited *Bequest

	// Defect logs an error that keeps a part of the configuration from running, and shows it in status.
	// The arguments are those of slog.
	Defect func(message string, args ...any)
	Log    *slog.Logger
}

// Resolve looks up a script of the configuration.
func (o *Offer) Resolve(c *settings.Command) (*script.Command, error) {
	return o.Config.Resolve(c, o.Facts, o.Log)
}
