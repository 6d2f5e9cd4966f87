// Package agentx implements an AgentX subagent (RFC 2741). It connects to a master agent such as
// net-snmp's snmpd, registers subtrees, serves requests from a [Handler], and sends notifications.
//
//	Agent.Run ── connect ── Open ── Register… ── serve ──┐
//	     ▲                                               │ disconnect or protocol error
//	     └───────────────── after Options.Retry ─────────┘
//
// Run's goroutine reads and serves all requests. Notify is safe for concurrent use and never
// blocks; notifications that cannot be delivered in time are dropped, as they would be over UDP.
//
// Encode and Decode are pure. Decode accepts at most [MaxPayload] bytes, and rejects what RFC 2741
// does not allow.
package agentx
