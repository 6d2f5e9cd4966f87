package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/internal/util/termtext"
)

// TurnCommand is a command that takes a node out of service. A cluster runs those one at a time, so
// [Client.Maintenance], [Client.Remove] and [Client.Reset] may first wait for their turn.
type TurnCommand string

// The values of TurnCommand.
const (
	TurnOfMaintenance TurnCommand = "maintenance on"
	TurnOfLeave       TurnCommand = "cluster leave"
	TurnOfRemove      TurnCommand = "cluster remove"
	TurnOfReset       TurnCommand = "cluster reset"
)

// IsKnown reports whether c is one of the constants.
func (c TurnCommand) IsKnown() bool {
	return c == TurnOfMaintenance || c == TurnOfLeave || c == TurnOfRemove || c == TurnOfReset
}

const (
	// MaxTurnWait is how long a command waits for its turn before it is refused.
	MaxTurnWait = 45 * time.Second
	// MaxForcedTurnWait is how long a forced command waits before it goes on.
	MaxForcedTurnWait = 5 * time.Second
)

// TurnRequest is a request to reserve the turn.
type TurnRequest struct {
	Command TurnCommand `json:"command"`
	Force   bool        `json:"force,omitempty"`
}

// TurnLine is a line in the stream of a reservation. One of its fields is set.
type TurnLine struct {
	Notice string `json:"notice,omitempty"` // why the command waits, for people
	Token  string `json:"token,omitempty"`  // the turn has come
	Error  string `json:"error,omitempty"`  // the turn has not come in time
}

const turnPreference = "turn="

// TurnToken returns the token of the reservation that a request presents, or "".
func TurnToken(h http.Header) string {
	if token, ok := strings.CutPrefix(h.Get("Prefer"), turnPreference); ok {
		return token
	}
	return ""
}

// ErrConflict matches the error of a request that the present state of the cluster forbids.
var ErrConflict = errors.New("refused in the present state")

// ErrTimeout matches the error of a request that failed because a node or one of its processes did not reply
// to the daemon in time.
var ErrTimeout = errors.New("a node did not reply in time")

func (e refusedError) Is(target error) bool {
	switch e.status {
	case http.StatusConflict:
		return target == ErrConflict
	case http.StatusRequestTimeout, http.StatusGatewayTimeout:
		return target == ErrTimeout
	case http.StatusForbidden, http.StatusMisdirectedRequest:
		return target == ErrRejected
	}
	return false
}

// ReserveTurn waits for the turn ahead of a request, for a caller that has checks of its own to make. The
// first request of inTurn that needs the turn uses it up. An unused turn ends with release, or after 30 s.
//
// ctx limits only the wait. notify gets the reason of each wait, also of those of the request, until release
// returns. Unless there is an error, the caller must call release, and may do so more than once.
func (c *Client) ReserveTurn(ctx context.Context, want TurnRequest, notify func(string)) (inTurn *Client, release func(), err error) {
	streaming, disconnect := context.WithCancel(context.WithoutCancel(ctx))
	defer context.AfterFunc(ctx, disconnect)()
	stream, token, err := c.awaitTurn(streaming, want, notify)
	if err != nil {
		disconnect()
		if ctx.Err() != nil && !errors.Is(err, ErrNoDaemon) {
			err = noReplyError{fmt.Errorf("the daemon at %s has not granted the turn: %w", c.socket, ctx.Err())}
		}
		return nil, nil, err
	}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		defer stream.body.Close()
		_, _ = stream.nextToken() // only notices follow
	}()
	reserved := *c
	reserved.prefer = turnPreference + token
	return &reserved, func() {
		disconnect()
		<-ended
	}, nil
}

func (c *Client) awaitTurn(ctx context.Context, want TurnRequest, notify func(string)) (*turnStream, string, error) {
	request, _ := json.Marshal(want) // a string and a boolean cannot fail
	body, err := c.do(ctx, http.MethodPost, "/v1/turn", nil, request)
	if err != nil {
		return nil, "", err
	}
	stream := &turnStream{body: body, lines: json.NewDecoder(body), notify: notify}
	token, err := stream.nextToken()
	if err != nil {
		body.Close()
	}
	return stream, token, err
}

// turnStream is the reply to a TurnRequest.
type turnStream struct {
	body   io.Closer
	lines  *json.Decoder
	notify func(string)
}

// nextToken passes notices on until a token or an error arrives.
func (s *turnStream) nextToken() (string, error) {
	for {
		var line TurnLine
		if err := s.lines.Decode(&line); err != nil {
			return "", noReplyError{fmt.Errorf("the daemon stopped while the command waited for its turn: %w", err)}
		}
		switch {
		case line.Error != "":
			return "", refusedError{http.StatusConflict, termtext.Line(line.Error)}
		case line.Token != "":
			return line.Token, nil
		case line.Notice != "":
			s.notify(termtext.Line(line.Notice))
		}
	}
}
