package mesh

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Limits of the soft state. They apply to each node, so one node cannot crowd out another.
const (
	maxPiece   = 1100 // bytes of an encoded piece; fits one datagram with gossip's overhead
	maxBody    = 900  // bytes of a piece body that this release creates
	maxPieces  = 1024 // pieces per node
	maxNodes   = 256
	maxNameLen = 255
	maxReason  = 200
	vipsBudget = 700 // bytes of VIPs in one piece
	endsBudget = 310 // bytes of Wire.Cloud that share a piece with the rest of Wire
)

// endKind marks the pieces for the rest of Wire.Cloud.
const endKind = "x"

// piece is a part of a node's digest, replaced as a whole.
type piece struct {
	Node string          `json:"u"`
	Boot uint64          `json:"b"`
	Seq  uint64          `json:"q"`
	Key  string          `json:"k"`
	AsOf int64           `json:"t"`           // Unix milliseconds on the owner's clock
	Body json.RawMessage `json:"d,omitempty"` // empty if the key was deleted
	// Quiet marks a piece in which only the timestamp changed. Receivers do not relay it; the other
	// nodes get it by push/pull.
	Quiet bool `json:"n,omitempty"`
}

type document struct {
	boot   uint64
	asOf   int64
	pieces map[string]piece
	keys   []string // of pieces, sorted
	cached *Digest  // cached result of digest; nil after a piece has changed
	// decoded caches the pieces that describe instances, by key, so that a change to one of hundreds
	// does not decode them all again.
	decoded  map[string]*decodedPiece
	found    map[uint8][]byte
	previous *Digest // digest from before the node's restart, until the new one is complete
}

// table is the merged soft state of all nodes. Merging is commutative,
// associative and idempotent, so that the order and number of deliveries do not
// matter.
type table map[string]*document

// merge adds a piece and reports whether the table changed.
func (t table) merge(p piece) bool {
	if len(p.Node) != 36 || p.Key == "" || len(p.Key) > maxNameLen+16 || len(p.Body) > maxPiece {
		return false
	}
	doc := t[p.Node]
	if doc == nil {
		if len(t) >= maxNodes {
			return false
		}
		doc = &document{boot: p.Boot, pieces: make(map[string]piece)}
		t[p.Node] = doc
	}
	switch {
	case p.Boot < doc.boot:
		return false
	case p.Boot > doc.boot:
		// The node has restarted, and its new digest arrives piece by piece. The addresses that it
		// holds have not changed, so keep showing the previous digest meanwhile.
		last, _ := t.digest(p.Node)
		*doc = document{boot: p.Boot, pieces: make(map[string]piece), previous: &last}
	}
	held, ok := doc.pieces[p.Key]
	if ok && p.Seq <= held.Seq || !ok && len(doc.pieces) >= maxPieces {
		return false
	}
	if !ok {
		at, _ := slices.BinarySearch(doc.keys, p.Key)
		doc.keys = slices.Insert(doc.keys, at, p.Key)
	}
	doc.pieces[p.Key] = p
	delete(doc.decoded, p.Key)
	if at, ok := partOf(p.Key); ok {
		doc.keep(at, p.Body)
	} else {
		doc.cached = nil
	}
	doc.asOf = max(doc.asOf, p.AsOf)
	return true
}

// hasContent reports whether the table already has the piece's body for the same boot.
func (t table) hasContent(p piece) bool {
	doc := t[p.Node]
	return doc != nil && doc.boot == p.Boot && bytes.Equal(doc.pieces[p.Key].Body, p.Body)
}

// all returns every piece, the given node's first, in a fixed order.
func (t table) all(first string) []piece {
	nodes := slices.Sorted(maps.Keys(t))
	if at, ok := slices.BinarySearch(nodes, first); ok {
		nodes = slices.Insert(slices.Delete(nodes, at, at+1), 0, first)
	}
	var out []piece
	for _, n := range nodes {
		for _, k := range t[n].keys {
			out = append(out, t[n].pieces[k])
		}
	}
	return out
}

// digest returns a node's digest and the time it was published. The result is cached and must not
// be modified. Pieces that do not decode come from a newer release and are skipped.
func (t table) digest(node string) (Digest, time.Time) {
	doc := t[node]
	if doc == nil {
		return Digest{}, time.Time{}
	}
	if doc.cached == nil {
		doc.cached = new(doc.assemble())
	}
	return *doc.cached, time.UnixMilli(doc.asOf)
}

// leftKey is the key of the piece by which a node announces that it is leaving. memberlist has such
// a message too, but does not tell its delegates whether a node left or died.
const leftKey = "x"

// left reports whether the node announced its departure with this boot number.
func (t table) left(node string, boot uint64) bool {
	doc := t[node]
	return doc != nil && doc.boot >= boot && len(doc.pieces[leftKey].Body) > 0
}

// decodedPiece is the content of a piece that describes instances. The piece's kind decides which
// field is set; none is if the piece does not decode.
type decodedPiece struct {
	instance *Instance
	vips     []string
	pack     pack
}

func (doc *document) decode(kind, key string) *decodedPiece {
	if known := doc.decoded[key]; known != nil {
		return known
	}
	out, p := &decodedPiece{}, doc.pieces[key]
	switch kind {
	case "i":
		if i := new(Instance); json.Unmarshal(p.Body, i) == nil {
			out.instance = i
		}
	case "v":
		if json.Unmarshal(p.Body, &out.vips) != nil {
			out.vips = nil
		}
	case packKind:
		out.pack = unpack(p)
	}
	if doc.decoded == nil {
		doc.decoded = map[string]*decodedPiece{}
	}
	doc.decoded[key] = out
	return out
}

func (doc *document) assemble() Digest {
	var d Digest
	vips := make(map[string][]string, len(doc.keys)/2)
	var instances []*Instance
	w, parts := wirePiece{Parts: -1}, 0 // -1 until the piece has arrived
	var packs []pack
	for _, key := range doc.keys {
		body := doc.pieces[key].Body
		if len(body) == 0 {
			continue
		}
		switch kind, rest, _ := strings.Cut(key, "/"); kind {
		case "i":
			if i := doc.decode(kind, key).instance; i != nil {
				instances = append(instances, i)
			}
			parts++
		case "v":
			_, name, _ := strings.Cut(rest, "/")
			vips[name] = append(vips[name], doc.decode(kind, key).vips...)
			parts++
		case packKind:
			packs = append(packs, doc.decode(kind, key).pack)
		case "w":
			w.Parts = 0 // a count of 0 is omitted
			_ = json.Unmarshal(body, &w)
			d.Wire = w.Wire
		case endKind:
			var more []CloudEnd
			if json.Unmarshal(body, &more) == nil {
				d.Wire.Cloud = append(d.Wire.Cloud, more...)
			}
		}
	}
	d.Instances = slices.Grow(d.Instances, len(instances))
	for n, i := range instances {
		d.Instances = append(d.Instances, *i)
		d.Instances[n].VIPs = vips[instanceKey(*i)]
	}
	d.Instances = doc.withPacks(d.Instances, packs)
	if w.Parts >= 0 && parts >= w.Parts && len(packs) >= w.Packs {
		doc.previous = nil
	} else if doc.previous != nil {
		d.Instances = doc.previous.Instances
		if w.Parts < 0 {
			d.Wire = doc.previous.Wire
		}
	}
	return d
}

// wirePiece is the piece that carries Wire and counts the other pieces of the digest.
type wirePiece struct {
	Wire
	Parts int `json:"c,omitempty"` // pieces that describe one instance each
	Packs int `json:"k,omitempty"` // pieces that describe several
}

// instanceKey identifies an instance of a node. A name may be used once per address family.
func instanceKey(i Instance) string { return strconv.Itoa(i.Family) + "/" + i.Name }

// split returns the bodies of a digest's pieces by key. It fails if there would be more than room
// pieces, or if one would not fit a datagram.
func split(d Digest, room int) (map[string]json.RawMessage, error) {
	out, err := splitInstances(d.Instances)
	if err != nil {
		return nil, err
	}
	packs := map[string]json.RawMessage{}
	if len(out) >= room {
		var rest []Instance
		if packs, rest, err = packAll(d.Instances); err != nil {
			return nil, err
		}
		if out, err = splitInstances(rest); err != nil {
			return nil, err
		}
	}
	if m := d.Wire.Maintenance; m != nil {
		short := *m
		short.Reason = cut(m.Reason, maxReason)
		d.Wire.Maintenance = &short
	}
	ends := chunks(d.Wire.Cloud, endsBudget, func(e CloudEnd) int {
		address := 0
		if e.Address != "" {
			address = len(e.Address) + len(`,"a":""`)
		}
		return address + len(e.Provider) + len(e.Interface) + len(e.Target) + len(e.Instance) + len(`{"p":"","i":"","t":"","r":true,"n":""},`)
	})
	if len(ends) > 0 {
		d.Wire.Cloud = ends[0]
	}
	w, err := encodePiece("w", wirePiece{d.Wire, len(out), len(packs)})
	if err != nil {
		return nil, err
	}
	out["w"] = w
	for n := 1; n < len(ends); n++ {
		key := fmt.Sprintf("%s/%03d", endKind, n)
		if out[key], err = encodePiece(key, ends[n]); err != nil {
			return nil, err
		}
	}
	maps.Copy(out, packs)
	if len(out) > room {
		return nil, fmt.Errorf("cannot gossip %d instances, because their state needs %d messages and the limit is %d", len(d.Instances), len(out), room)
	}
	return out, nil
}

func encodePiece(key string, v any) (json.RawMessage, error) {
	body, err := json.Marshal(v)
	if err != nil {
		return nil, fmt.Errorf("encoding %s: %w", key, err)
	}
	if len(body) > maxBody {
		return nil, fmt.Errorf("%s needs %d bytes, which is too large for gossip; shorten its names", key, len(body))
	}
	return body, nil
}

func splitInstances(all []Instance) (map[string]json.RawMessage, error) {
	out := make(map[string]json.RawMessage)
	for _, i := range all {
		if len(i.Name) > maxNameLen {
			return nil, fmt.Errorf("a vrrp_instance name of %d bytes is too long for gossip; the limit is %d", len(i.Name), maxNameLen)
		}
		i.Reason = cut(i.Reason, maxReason)
		var err error
		key := "i/" + instanceKey(i)
		if out[key], err = encodePiece(key, i); err != nil {
			return nil, err
		}
		for n, chunk := range chunks(i.VIPs, vipsBudget, func(v string) int { return len(v) + 3 }) {
			key := fmt.Sprintf("v/%03d/%s", n, instanceKey(i))
			if out[key], err = encodePiece(key, chunk); err != nil {
				return nil, err
			}
		}
	}
	return out, nil
}

// chunks divides a list into chunks of at most budget bytes. A larger element gets a chunk of its
// own.
func chunks[T any](list []T, budget int, size func(T) int) [][]T {
	var out [][]T
	room := 0
	for _, v := range list {
		if len(out) == 0 || room < size(v) {
			out, room = append(out, nil), budget
		}
		out[len(out)-1] = append(out[len(out)-1], v)
		room -= size(v)
	}
	return out
}

func cut(s string, n int) string {
	if len(s) <= n {
		return s
	}
	return strings.ToValidUTF8(s[:n], "")
}

// difference returns the keys of next that are new or changed, and those of held
// that are gone, in order.
func difference(held map[string]piece, next map[string]json.RawMessage) (changed, gone []string) {
	for _, key := range slices.Sorted(maps.Keys(next)) {
		if old, ok := held[key]; !ok || !bytes.Equal(old.Body, next[key]) {
			changed = append(changed, key)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(held)) {
		if _, ok := next[key]; !ok && len(held[key].Body) > 0 && key != leftKey {
			gone = append(gone, key)
		}
	}
	return changed, gone
}
