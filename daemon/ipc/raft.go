package ipc

import "time"

// RaftHeartbeat is Raft's heartbeat and election timeout. Under the policy availability no address
// waits for Raft, and every exchange wakes an idle node; two seconds keep that under 1 % of a core.
// The forecast of a failover depends on it too.
const RaftHeartbeat = 2 * time.Second
