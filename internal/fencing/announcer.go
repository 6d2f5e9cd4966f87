package fencing

import "github.com/keepmesh/keepmesh/internal/fencing/veto"

// Announcer makes sure that the LAN knows which node holds. It has a member verify each takeover
// (announcer_arrival.go), and announces the addresses again if another node may have done so (announcer_repeat.go).
type Announcer struct {
	*shared
	lan *LAN
}

// announcerState is the Announcer's part of an instance.
type announcerState struct {
	arrival   veto.Arrival
	verifying verifying
	// verifiedBy is the name of the member that has confirmed the takeover, which may leave the mesh later.
	verifiedBy string
	reannounce reannouncement
}
