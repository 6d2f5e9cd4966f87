// Package fencing adds the cluster's fencing to a plain VRRP speaker.
//
// A Speaker embeds a speaker.Speaker, and implements its Mesh interface (hooks.go). It sends a copy
// of each advert to the other members on the peer link, and answers the Router's requests to take
// over:
//
//	Router ── WantHold ──▶ duplicate check ──▶ veto ──▶ lease ──▶ Permit
//	                              └──────────────┴────────┴─────▶ Refuse
//
// Without a peer link it still protects an instance from other clusters that use its VRID.
//
// The Speaker has the hooks and the timers. Each of its parts owns its state, has the files that begin
// with its name, and leaves the rules to pure packages:
//
//	Quorum        the policy quorum                     lease, timing, heir, vacancy
//	Availability  the policy availability               pair, dispute, vacancy
//	Vetoes        may a silent master be replaced?      veto
//	Elections     which backup is next?                 succession
//	Guard         does an outsider have the address?    outdated
//	Announcer     does the LAN know who holds?          veto
//	LAN           do clients reach this node?           lanprobe
//
// A part uses only parts that come later in this list, and the policy of an instance (policy.go).
// Availability also asks Quorum for the leases of other nodes. Package internal/peerlink has the sockets
// and the members.
//
// In this package a member or peer is always another node of the mesh, and an instance is a VRRP
// instance. As in package speaker, everything runs on one loop, and sending and receiving adverts
// does not allocate.
package fencing
