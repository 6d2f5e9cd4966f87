package diagnose

import (
	"testing"

	"github.com/keepmesh/keepmesh/daemon/status"
)

func TestBetterDirectorIsNamedWithItsCommand(t *testing.T) {
	const move = "keepmesh failover VI_1 --to lb2"
	broken := status.Director{Obstacles: []status.Obstacle{{Virtual: "web", Instances: []string{"VI_1"}, Reason: "no server"}}}
	worse := status.Director{Better: []status.BetterDirectors{{Instance: "VI_1", Nodes: []string{"lb3", "lb2"}}}}
	for name, c := range map[string]struct {
		holder, backup status.Director
		change         func(*Input)
		severity       status.Severity
		try            string
	}{
		"the holder reaches none":  {holder: broken, severity: status.Warning, try: move},
		"the holder reaches fewer": {holder: worse, severity: status.Advice, try: move},
		"an address owner": {
			holder: broken, change: func(in *Input) { in.Others[1].Instances[0].Priority = 255 },
			severity: status.Warning, try: "keepmesh maintenance on lb1",
		},
		"both are equal":             {},
		"both reach none":            {holder: broken, backup: broken},
		"the backup has not checked": {holder: broken, backup: status.Director{Unchecked: []string{"web"}}},
		"the backup is in FAULT":     {holder: broken, change: func(in *Input) { in.Self.Instances[0].State = "FAULT" }},
		"it is in maintenance":       {holder: broken, change: func(in *Input) { in.Self.Maintenance = &status.Maintenance{} }},
	} {
		in := three()
		in.Others[1].Director, in.Self.Director = &c.holder, &c.backup
		if c.change != nil {
			c.change(&in)
		}
		var got status.Alarm
		for _, a := range Assemble(in).Alarms {
			if a.Kind == status.OfBalancer {
				got = a
			}
		}
		if got.Severity != c.severity || got.Try != c.try {
			t.Errorf("%s: got %+v, want %q with %q", name, got, c.severity, c.try)
		}
	}
}
