// Package detector lists what cannot run under the race detector.
package detector

import "testing"

// SkipRaftAddressChange skips a test that changes the address of a Raft server if the race detector
// is on. hashicorp/raft 1.8.0 reads a follower's ID without peerLock (updateLastAppended in
// replication.go) while the leader stores the new address with the same ID. That is harmless, but
// the detector reports it now and then, and Go has no way to suppress one report.
func SkipRaftAddressChange(t testing.TB) {
	t.Helper()
	if enabled {
		t.Skip("hashicorp/raft has a harmless data race when a server's address changes")
	}
}

// SkipPageFaultCount skips a test that counts page faults if the race detector is on.
func SkipPageFaultCount(t testing.TB) {
	t.Helper()
	if enabled {
		t.Skip("the race detector's shadow memory causes page faults of its own")
	}
}
