package override

import "time"

// Source is the service behind a priority override.
type Source int

// The sources. [Precedence] describes and ranks them.
const (
	Operator Source = iota
	Trial
	Unfit
	Group
	Cloud
	Grace
	Director
	Spread
	Successor
	Port
	Sources // the number of sources
)

// Rule is one row of [Precedence].
type Rule struct {
	Source Source
	Name   string
	When   string // the situation in which the source has an override
	// YieldsToBar is set if the override loses when the rows below it bar the instance.
	YieldsToBar bool
	// GivesBackAtOnce is set if a last resort does not first hold the instance for GiveBackInterval.
	GivesBackAtOnce bool
}

// Precedence ranks all sources. The first row that has an override for an instance wins. Callers must
// not modify it.
var Precedence = [Sources]Rule{
	// The provider sends the clients to the successor, even if that is a last resort.
	{Source: Successor, Name: "Successor", When: "the holder hands a cloud address over to this node", YieldsToBar: true},
	// A manual failover must not keep an address where clients cannot reach it.
	{Source: Port, Name: "Port", When: "the port of an address with a `dev` of its own is dead", YieldsToBar: true, GivesBackAtOnce: true},
	{Source: Operator, Name: "Operator", When: "a manual failover, or maintenance"},
	{Source: Trial, Name: "Trial", When: "this node has a version of the configuration on trial"},
	// The service of an unfit instance may be down without a check that notices.
	{Source: Unfit, Name: "Unfit", When: "this node cannot run the cluster's version as written, or is outside its cluster", GivesBackAtOnce: true},
	{Source: Group, Name: "Group", When: "this node has only part of a sync group"},
	{Source: Cloud, Name: "Cloud", When: "this node cannot reach the cloud provider, or another machine serves the address"},
	{Source: Grace, Name: "Grace", When: "a check fails during its grace, or is damped"},
	{Source: Director, Name: "Director", When: "another director reaches more real servers"},
	{Source: Spread, Name: "Spread", When: "this node is the holder or the heir of a unit in a pool"},
}

// String returns the source's name in [Precedence].
func (s Source) String() string {
	for _, r := range Precedence {
		if r.Source == s {
			return r.Name
		}
	}
	return "unknown"
}

// Requests has the override that each Source requests for one instance. Most are zero.
type Requests [Sources]Override

// Combine returns the override that applies.
func (r *Requests) Combine() (winner Override) {
	for n := len(Precedence) - 1; n >= 0; n-- {
		rule := &Precedence[n]
		losesToBar := rule.YieldsToBar && winner.Barred != ""
		if request := r[rule.Source]; request != (Override{}) && !losesToBar {
			winner = request
		}
	}
	return winner
}

// minHold returns how long a last resort holds the instance before it gives it back.
func (r *Requests) minHold() time.Duration {
	for _, rule := range Precedence {
		if rule.GivesBackAtOnce && r[rule.Source].Leaves() {
			return 0
		}
	}
	return GiveBackInterval
}
