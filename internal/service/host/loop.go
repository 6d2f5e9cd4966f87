package host

import (
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
)

// Loop is the process's loop, for a service that keeps its state there or sends messages to the vrrp
// process. Most services need only a Host.
type Loop interface {
	// OnLoop queues a function for the loop. It may block, so the loop itself must not call it.
	OnLoop(job func())
	// SendVRRP sends a message to the vrrp process without blocking, and reports whether it was sent.
	SendVRRP(*ipc.Message) bool
}

// Timeouts that the process and its services share.
const (
	// FlushTimeout is how long mails, and scripts that read FIFOs, may take at shutdown.
	FlushTimeout = time.Second
	// SettleTimeout is how long a handover waits for the services to settle, and then for scripts to
	// start.
	SettleTimeout = 2 * time.Second
	// ReloadTimeout covers parsing a very large file and the guardian's own waits.
	ReloadTimeout = 60 * time.Second
)
