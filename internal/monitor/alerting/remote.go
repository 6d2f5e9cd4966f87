package alerting

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/keepmesh/keepmesh/internal/monitor/incident"
	"github.com/keepmesh/keepmesh/internal/service/host"
)

// The reporter can have another node deliver a message. A slow relay may take minutes, but a dead node
// has to be noticed sooner. So the node replies in time that its attempt is still running, and the
// reporter repeats the request.
const (
	deliverPath = "/v1/node/alarms/deliver"
	// maxReplyDelay is how long a node waits for its attempt before it replies.
	maxReplyDelay = programTimeout + 2*time.Second
	callTimeout   = maxReplyDelay + 3*time.Second
)

// deliveryRequest asks another node to deliver a message. Its reply is a deliveryReply.
type deliveryRequest struct {
	Channel incident.Channels `json:"channel"`
	Message incident.Message  `json:"message"`
}

type deliveryReply struct {
	Error     string   `json:"error,omitempty"`   // why the attempt has failed; an older reporter also needs it with IsRunning
	Mailed    []string `json:"mailed,omitempty"`  // the recipients that have got the mail
	IsRunning bool     `json:"running,omitempty"` // the attempt has not ended yet
	IsRefused bool     `json:"refused,omitempty"` // the error is a Refusal
}

type attemptKey struct {
	channel incident.Channels
	message incident.ID
}

// attempt is a delivery that this node makes for the reporter.
type attempt struct {
	done  chan struct{}
	reply deliveryReply // valid once done is closed
}

// sendRemotely has another node make one attempt, and waits for as long as that node replies.
func (s *Service) sendRemotely(node string, id incident.Channels, m *incident.Message) (mailed []string, err error) {
	for {
		var reply deliveryReply
		ctx, cancel := context.WithTimeout(context.Background(), callTimeout)
		err := s.host.Call(ctx, node, deliverPath, deliveryRequest{id, *m}, &reply)
		cancel()
		switch {
		case err != nil:
			s.noteResult(id, err)
			return nil, err
		case reply.Error == "":
			return reply.Mailed, nil
		case reply.IsRefused:
			return reply.Mailed, Refusal{Reason: fmt.Errorf("%s: %s", node, reply.Error)}
		case !reply.IsRunning || s.ctx.Err() != nil:
			return reply.Mailed, fmt.Errorf("%s: %s", node, reply.Error) // that node shows it in status
		}
	}
}

func (s *Service) serveDelivery(w http.ResponseWriter, r *http.Request) {
	var request deliveryRequest
	if !host.ReadLenient(w, r, &request) {
		return
	}
	a := s.attemptFor(&request)
	select {
	case <-a.done:
		host.ReplyCompact(w, http.StatusOK, a.reply)
	case <-time.After(maxReplyDelay):
		host.ReplyCompact(w, http.StatusOK, deliveryReply{Error: "the delivery is still in progress", IsRunning: true})
	}
}

// attemptFor returns the running attempt for a request, or starts one.
func (s *Service) attemptFor(request *deliveryRequest) *attempt {
	key := attemptKey{request.Channel, request.Message.ID()}
	s.mu.Lock()
	defer s.mu.Unlock()
	if a := s.attempts[key]; a != nil {
		return a
	}
	a := &attempt{done: make(chan struct{})}
	m := s.ledger.WithProgress(&request.Message) // an attempt may have ended between two requests
	if !m.Pending.Has(key.channel) {
		close(a.done)
		return a
	}
	s.attempts[key] = a
	go s.runAttempt(key, a, &m)
	return a
}

func (s *Service) runAttempt(key attemptKey, a *attempt, m *incident.Message) {
	defer close(a.done)
	mailed, err := s.send(context.Background(), key.channel, m)
	s.record(key.channel, m, mailed, err) // here too, in case the reporter dies before it gets the reply
	a.reply.Mailed = append(mailed, m.Mailed...)
	if err != nil {
		a.reply.Error = err.Error()
		a.reply.IsRefused = isRefusal(err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.attempts, key)
}
