// Package diagnose combines the reports of all nodes into the state of the cluster. Nothing is
// stored: each node reports on itself, and the node that a client queries (the "queried node")
// calls [Assemble].
//
// Only current knowledge counts. An unreachable node appears as UNKNOWN with its last report, and
// counts as a holder only while a reachable node hears its adverts.
//
//	reports ──▶ matchRouters: which instances form one virtual router
//	        ──▶ findHolders: who holds it, by reports and by adverts heard
//	        ──▶ forecast: which node would take over, and how soon
//	        ──▶ judgeService: whether each address is served, and has a spare
//	        ──▶ alarms: what an operator should look at, and what to do
//
// The package is pure. Package status defines the types of the result and renders them.
package diagnose
