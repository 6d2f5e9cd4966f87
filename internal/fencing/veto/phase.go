package veto

// phase is how far a backup has got with the current silence on the LAN. An advert on the LAN or a
// change of state leads back to listening from every phase.
//
//	          round begins            decision              takeover, or the Router's turn
//	listening ────────────▶ querying ──────────▶ rechecking ──────────────────────────────▶ suspended
//	          ◀────────────                                 ◀──────────────────────────────
//	          round dropped                                 round begins: still a backup
type phase uint8

const (
	// listening: no round runs, and nothing has been decided.
	listening phase = iota
	// querying: the first round runs.
	querying
	// rechecking: a decision has been made, and one round after the other checks that it still holds.
	rechecking
	// suspended: a decision has been made, and no round runs because the Router may become Active.
	suspended
)

// asking reports whether backupState.round is running.
func (p phase) asking() bool { return p == querying || p == rechecking }

// decided reports whether the first decision of the silence has been made.
func (p phase) decided() bool { return p == rechecking || p == suspended }

// beginRound changes to the phase in which a round runs.
func (p *phase) beginRound() {
	if p.decided() {
		*p = rechecking
	} else {
		*p = querying
	}
}

// dropRound ends the running round without a decision.
func (p *phase) dropRound() {
	if p.decided() {
		*p = suspended
	} else {
		*p = listening
	}
}

// decide records a decision. A running round continues.
func (p *phase) decide() {
	if p.asking() {
		*p = rechecking
	} else {
		*p = suspended
	}
}
