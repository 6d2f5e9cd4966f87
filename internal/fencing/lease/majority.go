package lease

import "slices"

// IsMajority reports whether more than half of the voters are in one of the wanted states. It is false
// without voters.
func IsMajority(voters []VoterState, wanted ...VoterState) bool {
	count := 0
	for _, state := range voters {
		if slices.Contains(wanted, state) {
			count++
		}
	}
	return count > len(voters)/2
}

// GrantsAtOnce reports whether a majority would vote on a claim now. Only then may a node that holds
// addresses without a lease return to leases, because it releases them if its first claim is denied.
func GrantsAtOnce(voters []VoterState) bool { return IsMajority(voters, Voting) }
