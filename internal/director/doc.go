// Package director is the service that balances load. Package balance runs the checks and keeps the IPVS
// table of one node, and this package connects it to the process and to the cluster:
//
//	service.go       the life cycle, and the states that virtual servers follow
//	drains.go        drains, which all directors share through the store
//	sharedchecks.go  the check results that the members share
//	view.go          the virtual servers as the whole cluster serves them
//	inspect.go       what keeps them from working
//	kernel.go        the IPVS table, and its removal after a crash
package director
