package turn

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/internal/service/host"
)

// reservation is a turn that a client has taken ahead of its request, to make checks of its own. The
// request that presents its token takes it over.
type reservation struct {
	release func()
	notices chan string // from that request to the client
}

// notify never blocks, so a client that does not read cannot delay its request.
func (r *reservation) notify(text string) {
	select {
	case r.notices <- text:
	default:
	}
}

// maxReservation limits how long a client that hangs can delay the others. It is below client.MaxTurnWait.
const maxReservation = 30 * time.Second

func (s *Service) routes(mux *http.ServeMux) {
	mux.HandleFunc("POST /v1/turn", s.serveReservation)
}

// serveReservation streams client.TurnLines until the client disconnects.
func (s *Service) serveReservation(w http.ResponseWriter, r *http.Request) {
	var want client.TurnRequest
	bufferBody(r)
	if !host.ReadStrict(w, r, &want) {
		return
	}
	if !want.Command.IsKnown() {
		host.Refuse(w, http.StatusBadRequest, fmt.Errorf("the command %q takes no turn; see /openapi.json", want.Command))
		return
	}
	stream := http.NewResponseController(w)
	_ = stream.SetWriteDeadline(time.Time{})
	w.Header().Set("Content-Type", "application/x-ndjson")
	send := func(line client.TurnLine) { // a failure also ends the request's context
		_ = json.NewEncoder(w).Encode(line)
		_ = stream.Flush()
	}
	release, err := s.take(r.Context(), want, func(text string) { send(client.TurnLine{Notice: text}) })
	if err != nil {
		send(client.TurnLine{Error: err.Error()})
		return
	}
	token, reserved := s.reserve(release)
	defer s.cancel(token)
	expiry := time.AfterFunc(maxReservation, func() { s.cancel(token) })
	defer expiry.Stop()
	send(client.TurnLine{Token: token})
	for {
		select {
		case text := <-reserved.notices:
			send(client.TurnLine{Notice: text})
		case <-r.Context().Done():
			return
		}
	}
}

func (s *Service) reserve(release func()) (token string, r *reservation) {
	s.mu.Lock()
	defer s.mu.Unlock()
	token = rand.Text()
	s.reservations[token] = &reservation{release: release, notices: make(chan string, 1)}
	return token, s.reservations[token]
}

// claim returns the reservation of a token once, and otherwise nil. The caller must release it.
func (s *Service) claim(token string) *reservation {
	s.mu.Lock()
	defer s.mu.Unlock()
	r := s.reservations[token]
	delete(s.reservations, token)
	return r
}

// cancel ends a reservation, unless a request has taken it over.
func (s *Service) cancel(token string) {
	if r := s.claim(token); r != nil {
		r.release()
	}
}
