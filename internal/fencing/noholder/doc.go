// Package noholder decides when a backup takes addresses that no node holds, without waiting for VRRP's
// timer.
//
// A node that leaves FAULT, or learns of a release whose resignation was lost, asks the other members in
// an election (package election). Under the quorum policy the lease then rules out a second holder.
// Without a lease the adverts and the LAN have to; see [Unleased].
//
// Heirs and elections each rely on certain datagrams, which an outage may have dropped. So whatever
// happened before, a backup claims a short lease that has been free for a moment; see [Lease].
//
// The package is pure: it does no I/O and reads no clock.
package noholder
