package ipc

// The messages of `keepmesh restart`; see package restart.

// RestartTrial asks the guardian to run the installed binary on trial. The reply is a RestartPlan.
type RestartTrial struct {
	ID   uint64   `json:"ID"`
	Held []string `json:"Held,omitempty"` // the instances that are MASTER
}

// RestartPlan says what a Restart would do.
type RestartPlan struct {
	ID      uint64 `json:"ID"`
	Err     string `json:"Err,omitempty"` // why there can be no restart
	Program string `json:"Program"`
	Version string `json:"Version"`
	// Orderly says why the daemon has to stop and start instead; empty for a seamless restart.
	Orderly string `json:"Orderly,omitempty"`
}

// Restart makes the guardian carry out the RestartPlan with this ID.
type Restart struct {
	ID uint64 `json:"ID"`
}

// RestartFailed tells the old control process that the Restart has not happened, or the new one
// that a state was lost.
type RestartFailed struct {
	Err string `json:"Err"`
}

// HandOver makes a child send its state in HandedOver messages and exit, without touching the
// kernel. It may come from a guardian of a later release.
type HandOver struct{}

// HandedOver accompanies one file on its way from an old child through the guardian to a new one.
// It may come from a child of the previous release.
type HandedOver struct {
	Name string `json:"Name"`
}
