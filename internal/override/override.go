package override

// Override temporarily changes the priority of one instance. The zero value changes nothing.
type Override struct {
	Amount int    // added to the priority
	Barred string // if set, why the instance must not be held here, even as a last resort
	Cause  string // shown to operators
	Spread bool   // it is a level in a pool, whose changes are routine and not reported
}

const (
	lowest        = -254 // lowers any priority to the minimum
	ownerPriority = 255
)

// Leave returns the override that leaves an instance with a configured priority to other nodes. This
// node takes it only as a last resort, and gives it back when another one can. The priority of an
// address owner cannot be overridden.
func Leave(priority int, cause string) Override {
	if priority == ownerPriority {
		return Override{}
	}
	return Override{Amount: lowest, Cause: cause}
}

// Leaves reports whether the override was made by Leave.
func (o *Override) Leaves() bool { return o.Amount == lowest }
