// Package push distributes one configuration to all nodes of a cluster, for
// `keepmesh config push`, and rolls it back if it does harm.
//
//	operator ──▶ push ──▶ the replicated log ──▶ lead, on the leader ──▶ orders to all nodes
//	                                        └──▶ follow, on each node ──▶ disk ──▶ reload
//
// Every present node validates a push, and the Raft leader then rolls it out as package rollout
// decides. A version on trial is stored on disk with a deadline (package configstore), so the guardian
// rolls it back even if this service dies.
//
// Read in this order:
//
//	pusher.go, push.go   the service, and the start of a push
//	validate.go          the checks on every node
//	rollout/             decides which node is next, and whether to roll back (pure)
//	lead.go              runs that decision on the leader
//	trial.go, follow.go  each node tries a version, then keeps it or rolls it back
//	configstore/         the active version on a node's disk
//	versionlog/          the versions in Raft; daemon/versions has their types
//	survivor.go          pushes while one node of a pair is down
//	effects/             predicts what a push changes (pure)
//	confmerge/           merges the nodes' files into the first version
//	preemption/          keeps a node with an old version from preempting
//
// DESIGN.md has the checks before a push and the causes of a rollback.
package push
