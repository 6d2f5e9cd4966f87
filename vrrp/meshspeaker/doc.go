// Package meshspeaker adds the cluster's fencing to a plain VRRP speaker.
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
// This package does the I/O and keeps the timers. The rules are in pure packages:
//
//   - veto: whether a master that has gone silent on the LAN may be replaced (vetoes.go)
//   - lease: whether a majority of the voters agrees (leases.go, claim.go, voting.go, expiry.go)
//   - timing: how long a lease lasts (duration.go)
//   - heir: when a backup claims the lease of a silent holder (heir.go)
//   - vacancy: when a backup takes addresses that no node holds (vacancy.go, recovery.go)
//   - dispute: which of two holders without a lease stays (dispute.go)
//   - pair: when the only backup replaces a silent holder without a lease (pair.go, paircheck.go)
//   - succession: which backup follows a member that resigns (succession.go)
//   - outdated: when a node with an old configuration yields (outdated.go)
//   - lanprobe: which ARP and ND probes are sent, and what they prove (probe.go, survey.go, dupcheck.go, arrival.go)
//
// The peer link is in peerlink.go, paths.go, lanpath.go and datagram.go.
//
// In this package a member or peer is always another node of the mesh, and an instance is a VRRP
// instance. As in package speaker, everything runs on one loop, and sending and receiving adverts
// does not allocate.
package meshspeaker
