package push

import "github.com/keepmesh/keepmesh/config"

// idKey is the gossiped value with the ID that a node was given by -i or --node.
const idKey = "config-id"

func (c *Pusher) publishID() {
	if t := c.set.Text(); t.Name == "" {
		if err := c.host.Publish(idKey, []byte(t.NodeID)); err != nil {
			c.log.Warn("cannot publish the ID that selects this node's @id lines", "err", err)
		}
	}
}

// fixedIDs returns the value of client.Configs.IDs. It has only live members.
func (c *Pusher) fixedIDs() map[string]string {
	ids := map[string]string{}
	for node, id := range c.host.PeerValues(idKey) {
		ids[node] = string(id)
	}
	if t := c.set.Text(); t.Name == "" {
		ids[c.set.Name] = t.NodeID
	}
	return ids
}

// readingID returns the ID with which a member would read a configuration.
func (c *Pusher) readingID(node string, text config.Source) string {
	if node == c.set.Name {
		return c.set.Text().Reads(text)
	}
	if id, isFixed := c.fixedIDs()[node]; isFixed {
		return id
	}
	return config.ReadingID(text, node, "", c.set.Text().Others()...)
}
