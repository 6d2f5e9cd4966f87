package snmp

import (
	"sync"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/reasoncode"
	"github.com/keepmesh/keepmesh/vrrp"
)

// MasterReason is vrrpv3StatisticsNewMasterReason (RFC 6527).
type MasterReason int

// The values of MasterReason, as the MIB numbers them.
const (
	NotMaster MasterReason = iota
	ByPriority
	Preempted
	NoResponse
)

// ProtocolError is vrrpv3StatisticsProtoErrReason.
type ProtocolError int

// The errors that keepalived tells apart.
const (
	NoError ProtocolError = iota
	TTLError
	VersionError
	ChecksumError
)

// Past holds the facts about an instance that the MIBs need and a snapshot lacks.
type Past struct {
	Left    time.Time     // when it last left INIT or FAULT; zero: never
	Reason  MasterReason  // why it last became MASTER
	Refused ProtocolError // the error in the last rejected advert
}

// History records the Past of each instance. It is safe for concurrent use.
// It begins with the control process, so after a restart the MIBs report zeros until new transitions.
type History struct {
	mu sync.Mutex
	of map[string]Past
}

// NewHistory returns an empty History.
func NewHistory() *History { return &History{of: map[string]Past{}} }

// Past returns what has been recorded for an instance.
func (h *History) Past(instance string) Past {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.of[instance]
}

func idle(state ipc.RouterState) bool { return state == ipc.Init || state == ipc.Fault || state == "" }

// Changed records a state change, and returns why the instance last became MASTER.
func (h *History) Changed(s *ipc.State) MasterReason {
	h.mu.Lock()
	defer h.mu.Unlock()
	if s.Kind != ipc.Instance {
		return NotMaster
	}
	past := h.of[s.Name]
	if idle(s.From) && !idle(s.To) {
		past.Left = s.At
	}
	if s.To == ipc.Master {
		past.Reason = masterReason(s)
	}
	h.of[s.Name] = past
	return past.Reason
}

// masterReason reduces the cause of a takeover to the three values of the MIB.
func masterReason(s *ipc.State) MasterReason {
	switch {
	case s.Cause.Code == reasoncode.MasterResigned:
		return ByPriority
	case s.Priority == vrrp.Owner, s.Cause.Code == reasoncode.Preempted:
		return Preempted
	}
	return NoResponse
}

// protocolErrors is indexed by the names of keepalived's counters.
var protocolErrors = map[string]ProtocolError{"ip_ttl_err": TTLError, "vers_err": VersionError, "chk_err": ChecksumError}

func (h *History) refuse(r *ipc.Refused) {
	if kind := protocolErrors[r.Counter]; kind != NoError {
		h.mu.Lock()
		defer h.mu.Unlock()
		past := h.of[r.Instance]
		past.Refused = kind
		h.of[r.Instance] = past
	}
}
