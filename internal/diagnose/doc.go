// Package diagnose combines the reports of all nodes into the state of the cluster, with the
// alarms that `keepmesh status` shows. Nothing is stored: each node reports on itself, and the node
// that a client queries (the "queried node") calls [Assemble].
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
//
// Read in this order:
//
//	input.go, assemble.go   the reports, and the steps above
//	holder.go, forecast.go  the holder and its successor
//	service.go              the verdict on each address
//	alarmlist.go, alarm.go  how an alarm is raised
//
// Most other files have the alarms of one subject, such as duplicateip.go. DESIGN.md has the reasons.
package diagnose
