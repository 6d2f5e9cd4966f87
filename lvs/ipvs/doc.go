// Package ipvs is the kernel's side of the balancing engine: it reads the IPVS
// table, carries operations out, and runs the connection sync daemons.
//
// [Kernel] is what the composition sees. [Open] gives the real one, a [Recorder]
// stands in for it in tests, in benchmarks and on hosts without IPVS where the
// operator asked for that.
//
// # Threading
//
// A netlink socket belongs to one goroutine, which [Open] starts and Close ends;
// the methods of Kernel may be called from any goroutine and are served one
// after another. The sync daemons have a socket and a goroutine of their own,
// because the kernel may need many seconds to stop one. Each call ends with its
// context, and each exchange with the kernel has a deadline besides.
//
// # Two netlink codecs
//
// moby/ipvs creates, changes and deletes virtual services, flushes the table and sets the timeouts.
// If it fails to change a service, or a change has hundreds of them, this package's codec takes over.
//
// Everything else uses this package's own codec, for two reasons. It batches many entries into one
// send, where moby/ipvs needs a round trip for each. And it reads the 64-bit counters, where
// moby/ipvs reads packet and connection counts that wrap at 32 bits. moby/ipvs also lacks tunnel
// options, sync daemons, the kernel's error texts, and the address family of a destination, which
// an IPv6 server behind an IPv4 service needs.
//
// This package resolves the generic netlink family itself, and again after ENOENT. moby/ipvs
// resolves it only once per process; if the module is missing at that moment, all its later calls
// do nothing and return nil. It is therefore opened only after the family is known to exist.
package ipvs
