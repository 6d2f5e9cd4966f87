package push

// Pause keeps this node from changing its configuration for the cluster until resume is called. It
// returns false if a change is in progress. The leader repeats an order that a restart has cut off.
func (c *Pusher) Pause() (resume func(), ok bool) {
	return c.change.Unlock, c.change.TryLock()
}
