package alerting

import (
	"context"
	"encoding/json"
	"hash/fnv"
	"log/slog"
	"net/http"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/monitor/incident"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/logalarm"
	"github.com/keepmesh/keepmesh/reasoncode"
)

const ledgerPath = "/v1/node/alarms/ledger"

const (
	exchangeTimeout = 2 * time.Second
	maxLedgerSize   = 32 << 20 // bytes
	// maxJournalAge keeps a node that was frozen from logging the cluster's history.
	maxJournalAge = incident.Settle
)

// transfer is both the request and the reply of an exchange.
type transfer struct {
	Clock  time.Time       `json:"clock"`
	Ledger json.RawMessage `json:"ledger"`
}

func (s *Service) peerRoutes(mux *http.ServeMux) {
	mux.HandleFunc("POST "+ledgerPath, s.serveExchange)
	mux.HandleFunc("POST "+deliverPath, s.serveDelivery)
}

// update changes the ledger, and reports whether it differs afterwards. It is then stored in the
// background.
func (s *Service) update(change func(*incident.Ledger)) (hasChanged bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change(&s.ledger)
	encoded := s.encodeLocked()
	hash := uint64(0) // of an empty ledger
	if len(s.ledger.Entries)+len(s.ledger.Messages) > 0 {
		h := fnv.New64a()
		h.Write(encoded)
		hash = h.Sum64()
	}
	if hash == s.hash {
		return false
	}
	s.hash = hash
	s.store.save(s.cfg.Dirs, encoded, s.set.Log)
	return true
}

func (s *Service) encodeLocked() []byte {
	encoded, _ := json.Marshal(&s.ledger) // its fields cannot fail
	return encoded
}

// load reads what an earlier process has stored.
func (s *Service) load() {
	stored := readLedgers(s.config().Dirs, s.set.Log)
	s.update(func(l *incident.Ledger) {
		for i := range stored {
			l.Merge(&stored[i])
		}
	})
}

// reset forgets the incidents of the cluster that this node has left.
func (s *Service) reset(context.Context) {
	s.update(func(l *incident.Ledger) { *l = incident.Ledger{} })
}

func (s *Service) outgoing() transfer {
	s.mu.Lock()
	defer s.mu.Unlock()
	return transfer{Clock: time.Now(), Ledger: s.encodeLocked()}
}

// exchange merges the ledger with that of each other member whose copy differs. A failed exchange is
// repeated at the next step.
func (s *Service) exchange(members []incident.Member) {
	s.mu.Lock()
	differing := slices.DeleteFunc(slices.Clone(members[1:]), func(m incident.Member) bool { return m.Ledger == s.hash })
	s.mu.Unlock()
	if len(differing) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), exchangeTimeout)
	defer cancel()
	ours := s.outgoing()
	host.Parallel(differing, func(m incident.Member) error {
		var theirs transfer
		if err := s.host.Call(ctx, m.Name, ledgerPath, ours, &theirs); err != nil {
			return err
		}
		return s.merge(&theirs)
	})
}

func (s *Service) serveExchange(w http.ResponseWriter, r *http.Request) {
	var theirs transfer
	err := json.NewDecoder(host.LimitBody(w, r, maxLedgerSize)).Decode(&theirs)
	if err == nil {
		err = s.merge(&theirs)
	}
	if err != nil {
		host.Refuse(w, http.StatusBadRequest, host.BodyError(err))
		return
	}
	host.ReplyCompact(w, http.StatusOK, s.outgoing())
}

func (s *Service) merge(t *transfer) error {
	var theirs incident.Ledger
	if err := json.Unmarshal(t.Ledger, &theirs); err != nil {
		return err
	}
	var added []incident.Message
	ahead := time.Until(t.Clock)
	hasChanged := s.update(func(l *incident.Ledger) {
		s.partitions.Withdraw(l, &theirs, ahead)
		added = slices.DeleteFunc(l.Merge(&theirs), func(m incident.Message) bool { return !s.isNewsLocked(&m, m.At.Add(-ahead)) })
	})
	if hasChanged {
		s.wake.Ring() // to gossip the new hash
	}
	s.journal(added)
	return nil
}

// isNewsLocked reports whether another node's message, which it created at that time, belongs in this
// node's journal. One from the other side of a partition is out of date when it arrives.
func (s *Service) isNewsLocked(m *incident.Message, at time.Time) bool {
	isAboutOwnAbsence := m.State == incident.Firing && m.Reason == string(reasoncode.NodeDown) && m.Node == s.set.Node()
	return time.Since(at) <= maxJournalAge && !s.partitions.WasApart(m.Reporter, at) && !isAboutOwnAbsence
}

// journal logs messages. The mark keeps a critical one from becoming an alarm itself.
func (s *Service) journal(messages []incident.Message) {
	for i := range messages {
		n := s.noticeOf(&messages[i])
		level := slog.LevelInfo
		if n.State == incident.Firing {
			level = map[status.Severity]slog.Level{status.Critical: slog.LevelError, status.Warning: slog.LevelWarn}[n.Severity]
		}
		s.set.Log.Log(context.Background(), level, "alarm "+string(n.State)+": "+n.Text,
			"severity", string(n.Severity), "code", n.Reason, logalarm.Tracked())
	}
}
