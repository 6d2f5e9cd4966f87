package ipc

import "slices"

// FaultIndex says why the instances of one node are in FAULT. It reads each sync group once, however many
// members are looked up.
type FaultIndex struct {
	ofGroup map[string]*faultCauses // by member
}

// faultCauses are the causes of the faults of one or several instances.
type faultCauses struct {
	checks      []Check // without duplicates
	isKnown     map[Check]bool
	hasOther    bool // a fault is not that of a check
	hasOrdinary bool // a check is not primary_only
}

func (c *faultCauses) add(i *InstanceStatus) {
	for _, t := range i.Terms {
		switch check := i.Check(t.Tracker); {
		case !t.Fault:
		case check == nil:
			c.hasOther = true
		case !c.isKnown[*check]:
			if c.isKnown == nil {
				c.isKnown = map[Check]bool{}
			}
			c.isKnown[*check] = true
			c.checks = append(c.checks, *check)
			c.hasOrdinary = c.hasOrdinary || !check.PrimaryOnly
		}
	}
}

// NewFaultIndex reads the instances and the sync groups of a node.
func NewFaultIndex(all []InstanceStatus, groups []GroupStatus) FaultIndex {
	f := FaultIndex{ofGroup: map[string]*faultCauses{}}
	for _, g := range slices.Backward(groups) { // the first group of an instance counts
		causes := new(faultCauses)
		for _, name := range g.Members {
			f.ofGroup[name] = causes
		}
	}
	for n := range all {
		if causes := f.ofGroup[all[n].Name]; causes != nil {
			causes.add(&all[n])
		}
	}
	return f
}

// causes returns those of the instance's sync group or, without one, its own. It returns none unless the
// instance is in FAULT.
func (f FaultIndex) causes(i *InstanceStatus) (causes faultCauses) {
	if !i.IsFault() {
		return causes
	}
	if shared := f.ofGroup[i.Name]; shared != nil {
		return *shared
	}
	causes.add(i)
	return causes
}

// IsReplica reports whether only primary_only checks keep the instance in FAULT, which is normal.
func (f FaultIndex) IsReplica(i *InstanceStatus) bool {
	causes := f.causes(i)
	return len(causes.checks) > 0 && !causes.hasOther && !causes.hasOrdinary
}

// Checks returns the checks that keep the instance in FAULT, including those of the other members of its
// sync group. It returns nil if the FAULT has any other cause as well. The caller must not change the result.
func (f FaultIndex) Checks(i *InstanceStatus) []Check {
	if causes := f.causes(i); !causes.hasOther {
		return causes.checks
	}
	return nil
}
