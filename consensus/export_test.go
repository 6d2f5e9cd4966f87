package consensus

// IsConnectedTo reports whether this node has an open Raft connection to a server.
func (n *Node) IsConnectedTo(uuid string) bool {
	inst, err := n.running()
	return err == nil && inst.stream.isConnected(func(id string) bool { return id == uuid })
}
