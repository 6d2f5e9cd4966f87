package api

import (
	"maps"
	"net/url"
	"strconv"
	"time"
)

// cursor is how far a client has read: the sequence number of the last event of each node. Its text
// form is the ID of a cluster event, with which the client can resume.
type cursor struct {
	fallback uint64            // for nodes that are not in nodes
	nodes    map[string]uint64 // by name
	from     time.Time         // the start of the requested period, for nodes that are not in nodes
}

// The text form stores these fields under names that no node can have.
const (
	fromName     = ""
	fallbackName = "*"
)

func parseCursor(text string) (cursor, error) {
	c := cursor{nodes: map[string]uint64{}}
	if n, err := strconv.ParseUint(text, 10, 64); text == "" || err == nil {
		c.fallback = n
		return c, nil
	}
	v, err := url.ParseQuery(text)
	if err != nil {
		return c, err
	}
	for name, numbers := range v {
		n, err := strconv.ParseUint(numbers[0], 10, 64)
		if err != nil {
			return c, err
		}
		switch name {
		case fromName:
			c.from = time.UnixMilli(int64(n))
		case fallbackName:
			c.fallback = n
		default:
			c.nodes[name] = n
		}
	}
	return c, nil
}

func (c cursor) String() string {
	v := url.Values{}
	if !c.from.IsZero() {
		v.Set(fromName, strconv.FormatInt(c.from.UnixMilli(), 10))
	}
	if c.fallback > 0 {
		v.Set(fallbackName, strconv.FormatUint(c.fallback, 10))
	}
	for name, n := range c.nodes {
		v.Set(name, strconv.FormatUint(n, 10))
	}
	return v.Encode()
}

func (c *cursor) of(node string) uint64 {
	if n, ok := c.nodes[node]; ok {
		return n
	}
	return c.fallback
}

// begun reports whether the client has received an event.
func (c *cursor) begun() bool { return c.fallback > 0 || len(c.nodes) > 0 }

// copyFrom returns a copy with another start time.
func (c *cursor) copyFrom(from time.Time) cursor {
	return cursor{fallback: c.fallback, nodes: maps.Clone(c.nodes), from: from}
}
