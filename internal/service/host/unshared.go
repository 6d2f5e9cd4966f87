package host

// Gossip keys under which a node announces changes that it has made without a quorum, and that the
// other node of a pair lacks. That node does not preempt meanwhile.
const (
	UnsharedConfig      = "unshared/config"
	UnsharedDrains      = "unshared/drains"
	UnsharedMaintenance = "unshared/maintenance"
)

// Publisher is the part of Host that gossips a value.
type Publisher interface {
	Publish(key string, value []byte) error
}

// PublishUnshared sets or withdraws one of the Unshared keys.
func PublishUnshared(h Publisher, key string, isSet bool) error {
	if isSet {
		return h.Publish(key, []byte{1})
	}
	return h.Publish(key, nil)
}
