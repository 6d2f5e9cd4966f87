// Package mail sends the alerts of `smtp_alert`. It uses keepalived's subjects, headers and SMTP
// commands (HELO, MAIL FROM, RCPT TO, DATA and QUIT, with one connection for each mail), and adds a
// Message-ID and a queue.
//
//	Queue.Send ──▶ bounded queue ──▶ one goroutine ──▶ relay
//	                    ▲                  │ relay unreachable, or 4xx
//	                    └──────────────────┘
//
// Invariants:
//   - Send never blocks or fails. A full queue drops its oldest mail, which is counted and
//     logged.
//   - Mails arrive in the order of Send, except that a deferred one (4xx) does not hold up the
//     others.
//   - Each recipient counts separately. A retry goes only to those that were deferred.
//   - An unreachable relay pauses the whole queue, with backoff. A mail older than
//     [Options.MaxAge] is dropped.
//   - The Date header is the time of Send, so a late alert is recognisable.
//   - No name from the configuration can end a header or the body early.
//
// Threading: all methods are safe for concurrent use.
package mail
