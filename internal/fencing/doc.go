// Package fencing keeps two nodes of a cluster from holding one address, and replaces a dead holder
// sooner than plain VRRP does. It runs in the vrrp process.
//
// A Speaker embeds a speaker.Speaker, and implements its Mesh interface. It sends a copy of each advert
// to the other members on the peer link, and answers the Router's requests to take over:
//
//	Router ── WantHold ──▶ duplicate check ──▶ veto ──▶ lease ──▶ Permit
//	                              └──────────────┴────────┴─────▶ Refuse
//
// Without a peer link it still protects an instance from other clusters that use its VRID.
//
// The Speaker has the hooks and the timers. Each of its parts owns its state, has the files that begin
// with its name, and leaves the rules to pure packages:
//
//	Quorum        the policy quorum                     lease, timing, silentholder, noholder
//	Availability  the policy availability               pair, twoholders, noholder
//	Vetoes        may a silent master be replaced?      veto
//	Elections     which backup is next?                 election
//	Guard         does an outsider have the address?    outdated
//	Announcer     does the LAN know who holds?          veto
//	LAN           do clients reach this node?           lanprobe
//
// A part uses only parts that come later in this list, and the policy of an instance. Availability also
// asks Quorum for the leases of other nodes.
//
// Read in this order:
//
//	hooks.go, takeover.go    the entry points, and the steps of a takeover
//	policy.go                where the two policies differ
//	quorum_claim.go, lease/  a claim; lease/voter.go grants it
//	gatedeadline/            when the kernel silences a holder
//	peerlink/, wire/         the peer link's sockets and datagrams
//	fencedefault/            when three votes switch to quorum by default
//
// DESIGN.md covers adverts by UDP, and lease, pair, timing and others have their own. In this package a
// member or peer is always another node of the mesh, and an instance is a VRRP instance. Everything runs
// on one loop, and sending and receiving adverts does not allocate.
package fencing
