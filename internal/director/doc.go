// Package director is the service that balances load. It keeps the virtual servers in the kernel's IPVS
// table, removes real servers that fail their checks, and drains real servers on request.
//
// Package balance does that on one node, with the engines lvs and checks. This package connects it to
// the control process and to the cluster.
//
// Read in this order:
//
//	balance/                one node's checks and IPVS table; balance/drain.go applies a drain
//	service.go              the life cycle, and the states that virtual servers follow
//	drains.go               drains, which all directors share through the store
//	sharedchecks.go         the check results that the members share
//	view.go, merge.go       the virtual servers as the whole cluster serves them
//	inspect.go              the problems that keep them from working
//	kernel.go               the IPVS table, and its removal after a crash
//	ranking/                chooses the director that reaches the most real servers (pure)
//	compare.go, chooser.go  feed that choice, and carry it out
//
// balance and ranking each have a DESIGN.md.
package director
