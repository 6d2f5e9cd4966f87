package track

// Transition is what one result of a script changed.
type Transition uint8

// The transitions. Every script's first result is Up or Down.
const (
	None Transition = iota
	Up
	Down
)

// Script is keepalived's counter of one vrrp_script. Make it with NewScript.
//
// The counter r counts 0 to rise-1 while down and rise to rise+fall-1 while
// up. The first result alone decides, except that with init_fail the script
// counts as failed so far and needs rise successes.
type Script struct {
	rise, fall int
	r          int
	known      bool
}

// NewScript returns the machine before the first result. Values below 1 of
// rise (successes until up) and fall (failures until down) count as 1.
// initFail is the keyword init_fail.
func NewScript(rise, fall int, initFail bool) Script {
	s := Script{rise: max(rise, 1), fall: max(fall, 1)}
	if !initFail {
		s.r = s.rise - 1
	}
	return s
}

// Under returns the machine with new rise and fall counts. It keeps the state and, where possible,
// the distance to the next transition.
func (s Script) Under(rise, fall int) Script {
	next := Script{rise: max(rise, 1), fall: max(fall, 1), known: s.known}
	switch highest := next.rise + next.fall - 1; {
	case s.r == 0:
	case s.r < s.rise:
		next.r = max(next.rise-(s.rise-s.r), 0)
	case s.r == s.rise+s.fall-1:
		next.r = highest
	default:
		next.r = min(next.rise+s.r-s.rise, highest)
	}
	return next
}

// Result records the outcome of one run and returns the resulting transition, following
// keepalived's rise and fall counting.
func (s *Script) Result(ok bool) Transition {
	was, known := s.State()
	s.known = true
	switch {
	case ok && s.r < s.rise-1:
		s.r++
	case ok:
		s.r = s.rise + s.fall - 1
	case s.r > s.rise:
		s.r--
	default:
		s.r = 0
	}
	switch up, _ := s.State(); {
	case up && !was:
		return Up
	case !up && (was || !known):
		return Down
	}
	return None
}

// State reports whether the script is up, which is only meaningful once a result is known.
func (s *Script) State() (up, known bool) { return s.r >= s.rise, s.known }
