package ipc

import "bytes"

// Most counters of an instance are zero, and would be half of a snapshot's JSON. The API has to show
// them, so only the message between the two processes omits them. It decodes to the same Snapshot.

// sparseSnapshot is a Snapshot that encodes without the counters that are zero.
type sparseSnapshot struct {
	*Snapshot
	Instances []sparseInstance `json:"Instances"`
}

type sparseInstance struct {
	*InstanceStatus
	Stats sparseStats `json:"Stats"`
}

// sparseStats has the fields of Stats, which the conversion in sparse checks.
type sparseStats struct {
	AdvertsReceived  uint64 `json:"AdvertsReceived,omitempty"`
	AdvertsSent      uint64 `json:"AdvertsSent,omitempty"`
	BecameMaster     uint64 `json:"BecameMaster,omitempty"`
	ReleasedMaster   uint64 `json:"ReleasedMaster,omitempty"`
	PacketLenErrors  uint64 `json:"PacketLenErrors,omitempty"`
	IntervalErrors   uint64 `json:"IntervalErrors,omitempty"`
	TTLErrors        uint64 `json:"TTLErrors,omitempty"`
	TypeErrors       uint64 `json:"TypeErrors,omitempty"`
	AddrListErrors   uint64 `json:"AddrListErrors,omitempty"`
	VersionErrors    uint64 `json:"VersionErrors,omitempty"`
	ChecksumErrors   uint64 `json:"ChecksumErrors,omitempty"`
	AuthTypeInvalid  uint64 `json:"AuthTypeInvalid,omitempty"`
	AuthTypeMismatch uint64 `json:"AuthTypeMismatch,omitempty"`
	AuthFailure      uint64 `json:"AuthFailure,omitempty"`
	AuthExtMissing   uint64 `json:"AuthExtMissing,omitempty"`
	AuthExtMalformed uint64 `json:"AuthExtMalformed,omitempty"`
	AuthExtKey       uint64 `json:"AuthExtKey,omitempty"`
	AuthExtInvalid   uint64 `json:"AuthExtInvalid,omitempty"`
	AuthExtStale     uint64 `json:"AuthExtStale,omitempty"`
	AuthExtReplay    uint64 `json:"AuthExtReplay,omitempty"`
	SourceUnknown    uint64 `json:"SourceUnknown,omitempty"`
	OwnerIgnored     uint64 `json:"OwnerIgnored,omitempty"`
	PriZeroReceived  uint64 `json:"PriZeroReceived,omitempty"`
	PriZeroSent      uint64 `json:"PriZeroSent,omitempty"`
	Garp             uint64 `json:"Garp,omitempty"`
	MeshReceived     uint64 `json:"MeshReceived,omitempty"`
	MeshSent         uint64 `json:"MeshSent,omitempty"`
}

// sparse returns the form in which a snapshot is sent.
func sparse(s *Snapshot) *sparseSnapshot {
	out := &sparseSnapshot{Snapshot: s}
	if s.Instances != nil {
		out.Instances = make([]sparseInstance, len(s.Instances))
	}
	for n := range s.Instances {
		i := &s.Instances[n]
		out.Instances[n] = sparseInstance{InstanceStatus: i, Stats: sparseStats(i.Stats)}
	}
	return out
}

// snapshotFor returns an empty Snapshot with capacity for the instances in an encoded one. Package
// json would grow the slice several times, and an InstanceStatus is large.
func snapshotFor(encoded []byte) *Snapshot {
	count := bytes.Count(encoded, []byte(`"Stats":`))
	return &Snapshot{Instances: make([]InstanceStatus, 0, count)}
}
