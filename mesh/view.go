package mesh

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// Bounds of the soft state. Beyond them a node is refused more room; nobody else's suffers.
const (
	maxPiece   = 1100 // bytes of an encoded piece; with the gossip's overhead it fits one datagram
	maxBody    = 900  // of what this release puts into one
	maxPieces  = 1024 // per node
	maxNodes   = 256
	maxNameLen = 255
	maxReason  = 200
	vipsBudget = 700 // bytes of VIPs in one piece
	endsBudget = 310 // of Wire.Cloud: the first ones share a piece with the rest of Wire
)

// endKind is for those of Wire.Cloud that find no room there. Former releases pass over them.
const endKind = "x"

// piece is a part of a node's digest, replaced as a whole.
type piece struct {
	Node string          `json:"u"`
	Boot uint64          `json:"b"`
	Seq  uint64          `json:"q"`
	Key  string          `json:"k"`
	AsOf int64           `json:"t"`           // owner's Unix milliseconds
	Body json.RawMessage `json:"d,omitempty"` // none: the key is gone
	// Quiet says that only an age has changed: who hears it does not send it on, and
	// the others learn it when they compare everything.
	Quiet bool `json:"n,omitempty"`
}

type document struct {
	boot   uint64
	asOf   int64
	pieces map[string]piece
	whole  *Digest // the pieces put together but for found, until one of them changes
	found  map[uint8][]byte
	former *Digest // what the node's last start said, until the new one has told all
}

// table is the merged soft state of all nodes. Merging is commutative,
// associative and idempotent, so that the order and number of deliveries do not
// matter.
type table map[string]*document

// merge takes a piece in and reports whether it changed anything.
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
		// A new start knows nothing of what the last one said; it says first what
		// fits a datagram. What its node holds has not changed by that.
		last, _ := t.digest(p.Node)
		*doc = document{boot: p.Boot, pieces: make(map[string]piece), former: &last}
	}
	held, ok := doc.pieces[p.Key]
	if ok && p.Seq <= held.Seq || !ok && len(doc.pieces) >= maxPieces {
		return false
	}
	doc.pieces[p.Key] = p
	if at, ok := partOf(p.Key); ok {
		doc.keep(at, p.Body)
	} else {
		doc.whole = nil
	}
	doc.asOf = max(doc.asOf, p.AsOf)
	return true
}

// all returns every piece, the given node's first, in a fixed order.
func (t table) all(first string) []piece {
	nodes := slices.Sorted(maps.Keys(t))
	if at, ok := slices.BinarySearch(nodes, first); ok {
		nodes = slices.Insert(slices.Delete(nodes, at, at+1), 0, first)
	}
	var out []piece
	for _, n := range nodes {
		for _, k := range slices.Sorted(maps.Keys(t[n].pieces)) {
			out = append(out, t[n].pieces[k])
		}
	}
	return out
}

// digest returns what a node says, and as of when. The result is shared until
// the next change: it must not be written to. Pieces that do not decode are left
// out: they are of a release that this one does not know.
func (t table) digest(node string) (Digest, time.Time) {
	doc := t[node]
	if doc == nil {
		return Digest{}, time.Time{}
	}
	if doc.whole == nil {
		doc.whole = new(doc.assemble())
	}
	return *doc.whole, time.UnixMilli(doc.asOf)
}

// leftKey is the piece by which a node says that it goes on purpose. It travels
// beside the gossip library's own last word, which does not tell its delegates
// who left and who was found dead.
const leftKey = "x"

// left reports whether the node said so in this boot.
func (t table) left(node string, boot uint64) bool {
	doc := t[node]
	return doc != nil && doc.boot >= boot && len(doc.pieces[leftKey].Body) > 0
}

func (doc *document) assemble() Digest {
	var d Digest
	vips := make(map[string][]string)
	w, parts := wirePiece{Parts: -1}, 0 // until it has come
	var packs []pack
	for _, key := range slices.Sorted(maps.Keys(doc.pieces)) {
		body := doc.pieces[key].Body
		if len(body) == 0 {
			continue
		}
		switch kind, rest, _ := strings.Cut(key, "/"); kind {
		case "i":
			var i Instance
			if json.Unmarshal(body, &i) == nil {
				d.Instances = append(d.Instances, i)
			}
			parts++
		case "v":
			var more []string
			if json.Unmarshal(body, &more) == nil {
				_, name, _ := strings.Cut(rest, "/")
				vips[name] = append(vips[name], more...)
			}
			parts++
		case packKind:
			packs = append(packs, unpack(doc.pieces[key]))
		case "w":
			w.Parts = 0 // of a release that does not say
			_ = json.Unmarshal(body, &w)
			d.Wire = w.Wire
		case endKind:
			var more []CloudEnd
			if json.Unmarshal(body, &more) == nil {
				d.Wire.Cloud = append(d.Wire.Cloud, more...)
			}
		}
	}
	for n := range d.Instances {
		d.Instances[n].VIPs = vips[instanceKey(d.Instances[n])]
	}
	d.Instances = doc.withPacks(d.Instances, packs)
	if w.Parts >= 0 && parts >= w.Parts && len(packs) >= w.Packs {
		doc.former = nil
	} else if doc.former != nil {
		d.Instances = doc.former.Instances
		if w.Parts < 0 {
			d.Wire = doc.former.Wire
		}
	}
	return d
}

// wirePiece is the piece that says how much there is beside it.
type wirePiece struct {
	Wire
	Parts int `json:"c,omitempty"` // pieces that tell of one instance
	Packs int `json:"k,omitempty"` // those that tell of several
}

// instanceKey tells the instances of a node apart; a name may exist per family.
func instanceKey(i Instance) string { return fmt.Sprintf("%d/%s", i.Family, i.Name) }

// split makes the bodies of a digest's pieces, by key: at most room of them. It
// refuses what would not fit a datagram.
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
		return len(e.Provider) + len(e.Interface) + len(e.Target) + len(e.Instance) + len(`{"p":"","i":"","t":"","r":true,"n":""},`)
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
		return nil, fmt.Errorf("%d instances are too many to be shown in the mesh: their state takes %d messages, and there is room for %d", len(d.Instances), len(out), room)
	}
	return out, nil
}

func encodePiece(key string, v any) (json.RawMessage, error) {
	body, err := json.Marshal(v)
	if err != nil {
		return nil, fmt.Errorf("encoding %s: %w", key, err)
	}
	if len(body) > maxBody {
		return nil, fmt.Errorf("%s takes %d bytes: shorten its names", key, len(body))
	}
	return body, nil
}

func splitInstances(all []Instance) (map[string]json.RawMessage, error) {
	out := make(map[string]json.RawMessage)
	for _, i := range all {
		if len(i.Name) > maxNameLen {
			return nil, fmt.Errorf("vrrp_instance name of %d bytes: at most %d can be shown in the mesh", len(i.Name), maxNameLen)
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

// chunks divides a list into pieces of so many bytes each, or of one that is longer.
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
