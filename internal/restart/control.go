package restart

import (
	"net/netip"
	"time"

	"github.com/keepmesh/keepmesh/checks"
	"github.com/keepmesh/keepmesh/checks/grace"
	"github.com/keepmesh/keepmesh/internal/settings/facts"
	"github.com/keepmesh/keepmesh/lvs"
)

// Control is the state of the control process. What it keeps on disk is not repeated here.
type Control struct {
	Resolved Resolved `json:"resolved,omitzero"`

	Scripts   []Script      `json:"scripts,omitempty"`
	Processes []Process     `json:"processes,omitempty"`
	Files     []TrackedFile `json:"files,omitempty"`
	// Graces are the checks that have a grace or are damped.
	Graces []grace.Saved `json:"graces,omitempty"`
	// OwnFIFOs are the notify FIFOs that the daemon has created, and removes when it stops.
	OwnFIFOs []string  `json:"own_fifos,omitempty"`
	Notifier Notifier  `json:"notifier,omitzero"`
	Balancer *Balancer `json:"balancer,omitempty"` // nil without load balancing

	// Pools has, for each healthy unit of a pool, how long it has been healthy.
	Pools  map[string]time.Duration `json:"pools,omitempty"`
	Clouds []CloudDelay             `json:"clouds,omitempty"`
}

// CloudDelay is a running preempt_delay of an instance or group with cloud_address.
type CloudDelay struct {
	Unit   string        `json:"unit"`
	Member string        `json:"member"`
	Lasted time.Duration `json:"lasted"` // how long that member has been the better holder
}

// Resolved is what the control process has read from the host for the active configuration. It
// is also passed on if the daemon stops and starts.
type Resolved struct {
	Facts   facts.Record `json:"facts,omitempty"`    // programs, users and client certificates
	HTTPTLS facts.Record `json:"http_tls,omitempty"` // the files of the certificate in use
	Mesh    *Credentials `json:"mesh,omitempty"`     // nil if the mesh is off
	// Reload is set if a reload was requested during the restart, and has to follow it.
	Reload bool `json:"reload,omitempty"`
}

// Credentials are the secrets with which the mesh runs.
type Credentials struct {
	Keys [][]byte `json:"keys"` // the primary one first
	// The operator's certificates in PEM; empty with the cluster's own CA.
	CA   []byte `json:"ca,omitempty"`
	Cert []byte `json:"cert,omitempty"`
	Key  []byte `json:"key,omitempty"`
}

// Script is the state of a vrrp_script that has a result.
type Script struct {
	ID      string    `json:"id"`
	Counter int       `json:"counter"` // keepalived's counter, from 0 to rise+fall-1
	Result  string    `json:"result"`  // of the last run, such as "exit 1"
	Output  string    `json:"output,omitempty"`
	Since   time.Time `json:"since"`
	// NextIn is the time until its next run; 0 if a run was cut short.
	NextIn time.Duration `json:"next_in,omitempty"`
	// Addresses are those of the host name in its url.
	Addresses []netip.Addr `json:"addresses,omitempty"`
}

// Process is the state of a vrrp_track_process.
type Process struct {
	ID string `json:"id"`
	Up bool   `json:"up"`
	// ChangeIn is what is left of a running fork_delay or terminate_delay; 0 if there is none.
	ChangeIn time.Duration `json:"change_in,omitempty"`
}

// TrackedFile is the last value of a track_file, which counts while the file cannot be read.
type TrackedFile struct {
	ID    string `json:"id"`
	Value int    `json:"value"`
	Cause string `json:"cause"`
}

// Notifier lists the scripts that keep running through a restart.
type Notifier struct {
	FIFOs     []FIFO     `json:"fifos,omitempty"` // those whose reader has been started
	Sequences []Sequence `json:"sequences,omitempty"`
	Others    []Run      `json:"others,omitempty"` // notify scripts that belong to no sequence
}

// FIFO is a notify FIFO with a script.
type FIFO struct {
	Path   string `json:"path"`
	Reader *Run   `json:"reader,omitempty"` // nil if it has exited
}

// Sequence is an instance or group whose notify scripts have not finished.
type Sequence struct {
	Object
	State    string `json:"state"` // that the scripts were given last
	Priority int    `json:"priority"`
	Written  string `json:"written"`          // the state that the FIFOs were given last
	Repeat   bool   `json:"repeat,omitempty"` // the scripts of State have to run again
	Runs     []Run  `json:"runs,omitempty"`
}

// Run is a running script.
type Run struct {
	ID    int    `json:"id"` // see LifelineFiles
	Line  string `json:"line"`
	State string `json:"state,omitempty"` // that it was started for, in a Sequence
}

// Balancer is the state of load balancing.
type Balancer struct {
	Planner  lvs.Saved `json:"planner"`
	Checkers []Checker `json:"checkers,omitempty"`
}

// Checker is the last result that this node has for a health check.
type Checker struct {
	ID         string            `json:"id"`
	Up         bool              `json:"up"`
	WeightMode checks.WeightMode `json:"weight_mode,omitempty"`
	Weight     int32             `json:"weight,omitempty"`
	Reason     string            `json:"reason,omitempty"`
}
