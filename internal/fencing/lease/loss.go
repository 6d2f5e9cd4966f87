package lease

// Loss estimates the share of the recent requests to a node that got no reply. Outages do not count.
type Loss float64

const (
	// lossWindow is roughly how many requests the estimate covers.
	lossWindow = 128
	// maxLostInARow requests without a reply are loss, and more are an outage.
	maxLostInARow = 6
	// highLoss is about what 15 % in each direction cause.
	highLoss Loss = 0.28
)

// Replied records a reply, with the number of requests since the previous one. That is 0 for a
// reply that was only late, which corrects the estimate.
func (l *Loss) Replied(requests int) {
	if lost := requests - 1; lost <= maxLostInARow {
		*l = max(*l+(Loss(lost)-*l*Loss(requests))/lossWindow, 0)
	}
}

// IsHigh reports whether retries may no longer keep a failover on time.
func (l Loss) IsHigh() bool { return l > highLoss }
