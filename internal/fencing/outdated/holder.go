package outdated

// Report is what a holder gossips about its checks.
type Report uint8

// The reports. There is none from a holder that this node does not reach in the mesh, as after its
// own removal.
const (
	NoReport Report = iota
	ChecksPass
	CheckFails
)

// Holder is what a backup knows about the router whose lower priority it accepts.
type Holder struct {
	Report Report
	// Priority is the one in its last advert, and Highest the highest that it has advertised.
	Priority, Highest int
	// Expected is the lowest priority that another node has while its checks pass, according to
	// this node's configuration; 0 if that is unknown.
	Expected int
}

// Fails reports whether a failing check has lowered the holder's priority. A dead service costs more
// than an old configuration, so even an outdated node preempts such a holder.
// Without a report, a priority below the holder's highest or expected one counts as a failure.
func (h Holder) Fails() bool {
	if h.Report != NoReport {
		return h.Report == CheckFails
	}
	return h.Priority < max(h.Highest, h.Expected)
}
