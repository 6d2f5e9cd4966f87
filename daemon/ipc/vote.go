package ipc

// Vote says whether a voter would grant a lease.
type Vote string

// The values of Vote, which are those of lease.VoterState.
const (
	VoterVoting      Vote = "voting"
	VoterStarting    Vote = "starting"    // it answers, and votes after a wait
	VoterRestarting  Vote = "restarting"  // it stopped a moment ago and may be back soon
	VoterUnreachable Vote = "unreachable" // it does not answer
	VoterUnconfirmed Vote = "unconfirmed" // it has not answered yet, and its answer is not overdue
	VoterRefusing    Vote = "refusing"    // it answers, but has long had no set of voters or a newer one
)
