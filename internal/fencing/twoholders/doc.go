// Package twoholders decides which of two holders without a lease stays when they meet again.
//
// VRRP keeps the higher priority. But the holder that has served the clients has their connections, and
// its scripts have pointed everything else at it. The successor, which took over while the other node
// was silent, probes its LAN and sends the result in a Notice. The previous holder concedes only if it
// knows that it was away:
//
//	the successor's probes find               at the meeting
//	the LAN replies, the address does not     the previous holder concedes if it has stalled or lost its LAN
//	nothing, because probes prove nothing     the previous holder concedes if it has stalled
//	the LAN does not reply                    the successor uses the lowest priority, and so loses
//	anything else                             the priorities decide
//
// On both nodes, the gateway stands for the LAN, or any third host where there is no gateway. In a cloud,
// the previous holder concedes if the provider reports the addresses at the successor.
//
// # Both sides reach the same verdict
//
//   - Of two holders, only the later one can have a valid Notice. It names an advert of the other's
//     current term as MASTER, which it has received as a backup.
//   - A node that has sent a Notice with proof ignores the other's adverts until the Notice has been
//     answered or has expired. So it never yields while the other may still concede.
//   - A Notice expires by the clock of its receiver, so a late one has no effect. A refusal is final.
//   - Without an answer the priorities decide after contestTime, so two holders do not remain.
//
// A Notice travels as a query of the veto.
//
// The package is pure: it does no I/O and reads no clock.
package twoholders
