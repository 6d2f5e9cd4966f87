package mesh

import (
	"crypto/ecdh"
	"encoding/json"
	"fmt"

	"github.com/keepmesh/keepmesh/mesh/capability"
	"github.com/keepmesh/keepmesh/mesh/link"
)

// meta is a node's memberlist metadata, which is limited to 512 bytes.
type meta struct {
	Version   int       `json:"v"`
	Role      Role      `json:"r"`
	Boot      uint64    `json:"b"`
	Announce  []byte    `json:"a"`
	Term      uint64    `json:"t,omitempty"` // generation of the identity; see package clonecheck
	Consensus Consensus `json:"c,omitzero"`

	Capability capability.Version `json:"k,omitempty"`
}

// decodedMeta is a meta together with its decoded announcement.
type decodedMeta struct {
	meta
	uuid string
	name string
	pub  *ecdh.PublicKey
}

// readMeta decodes a member's metadata and checks that it describes that member.
func readMeta(id *link.Identity, known *link.Memo[meta], member string, raw []byte) (decodedMeta, error) {
	m, err := known.Of(raw, func() (m meta, err error) {
		if err := json.Unmarshal(raw, &m); err != nil || m.Version != metaVersion {
			return m, fmt.Errorf("cannot decode the metadata of member %s; run the same release on every node", member)
		}
		return m, nil
	})
	if err != nil {
		return decodedMeta{}, err
	}
	uuid, name, pub, err := id.ReadAnnounce(m.Announce)
	if err != nil {
		return decodedMeta{}, fmt.Errorf("member %s: %w", member, err)
	}
	if uuid != member {
		return decodedMeta{}, fmt.Errorf("member %s announces the identity of node %s", member, uuid)
	}
	return decodedMeta{meta: m, uuid: uuid, name: name, pub: pub}, nil
}
