package api

import (
	"context"
	"crypto/subtle"
	"crypto/tls"
	"errors"
	"log/slog"
	"net/http"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/clock"
)

const addWriteToken = "add a line \"write TOKEN NAME\" to " + tokensFile + " in data_dir, or run the command on the node"

var (
	errSecret   = errors.New("this may contain passwords and keys, so reading it over the network needs a token; " + addWriteToken)
	errReadOnly = errors.New("the API is read-only over the network until a token exists; " + addWriteToken)
	errNoToken  = errors.New("this needs a token (Authorization: Bearer TOKEN) or a certificate from the client_ca in mesh.conf")
)

// principal is a client that has authenticated with a token or a certificate.
type principal struct {
	name  string
	right right
}

// authenticate returns the client of a request, or nil if it is unknown. Any certificate from
// client_ca may read. A client with both a certificate and a token gets the greater of their
// rights.
func authenticate(r *http.Request, list []apiToken) (client *principal) {
	if r.TLS != nil && len(r.TLS.VerifiedChains) > 0 {
		client = &principal{name: r.TLS.VerifiedChains[0][0].Subject.CommonName}
		for _, t := range list {
			if t.secret == byCertificate && t.name == client.name {
				client.right = max(client.right, t.right)
			}
		}
	}
	scheme, secret, hasScheme := strings.Cut(strings.TrimSpace(r.Header.Get("Authorization")), " ")
	if !hasScheme {
		secret = scheme // a bare token
	} else if !strings.EqualFold(scheme, "Bearer") {
		return client
	}
	given := []byte(strings.TrimSpace(secret))
	for _, t := range list {
		if t.secret != byCertificate && subtle.ConstantTimeCompare(given, []byte(t.secret)) == 1 && (client == nil || t.right > client.right) {
			return &principal{t.name, t.right}
		}
	}
	return client
}

type principalKey struct{}

// access decides which network clients may use the API.
type access struct {
	dir         string // data_dir
	requireAuth bool   // reject anonymous reads even without a tokensFile
	// currentTLS returns the settings of http_tls, which a reload may have changed since a client's handshake.
	currentTLS func() *tls.Config
}

// withCurrentTrust returns the request without its client certificate if that is no longer valid under client_ca.
func (a access) withCurrentTrust(r *http.Request) *http.Request {
	if r.TLS == nil || len(r.TLS.VerifiedChains) == 0 || isTrustedClient(r.TLS.PeerCertificates, a.currentTLS().ClientCAs) {
		return r
	}
	anonymous := *r
	anonymous.TLS = nil
	return &anonymous
}

// decide returns the client of a request, which is nil for an anonymous one, and a *host.Error if
// that client lacks the needed right.
func (a access) decide(r *http.Request, needed right) (*principal, error) {
	list, exists, err := readTokens(a.dir)
	if err != nil {
		return nil, &host.Error{Code: http.StatusInternalServerError, Err: err}
	}
	switch client := authenticate(a.withCurrentTrust(r), list); {
	case client != nil && client.right >= needed:
		return client, nil
	case client != nil:
		return client, host.Errorf(http.StatusForbidden, "this needs %s access, but %s has %s access; add a line \"%[1]s TOKEN NAME\" or \"%[1]s cert NAME\" to %[4]s in data_dir",
			needed, client.name, client.right, tokensFile)
	case exists || a.requireAuth:
		return nil, &host.Error{Code: http.StatusUnauthorized, Err: errNoToken}
	case needed == mayRead:
		return nil, nil
	case isRead(r):
		return nil, &host.Error{Code: http.StatusForbidden, Err: errSecret}
	}
	return nil, &host.Error{Code: http.StatusForbidden, Err: errReadOnly}
}

func isRead(r *http.Request) bool { return r.Method == http.MethodGet || r.Method == http.MethodHead }

// recheckInterval is how often a running read, such as an event stream, is authorized again.
const recheckInterval = 2 * time.Second

// authorize checks the rights of network clients. Unknown routes need no rights; they get 404 or
// 405.
func (s *Server) authorize(next http.Handler, routes *http.ServeMux, a access) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		notFound, pattern := routes.Handler(r)
		if pattern == "" {
			notFound.ServeHTTP(w, r)
			return
		}
		needed := neededRight(pattern, r)
		client, err := a.decide(r, needed)
		if refusal, ok := errors.AsType[*host.Error](err); ok {
			switch {
			case client != nil:
				s.noteRejection(lacksRight, r, "route", pattern, "name", client.name)
			case r.Header.Get("Authorization") != "" && refusal.Code != http.StatusInternalServerError:
				s.noteRejection(invalidToken, r, "route", pattern)
			}
			if refusal.Code == http.StatusUnauthorized {
				w.Header().Set("WWW-Authenticate", "Bearer")
			}
			host.Refuse(w, refusal.Code, err)
			return
		}
		ctx, cancel := context.WithCancel(r.Context())
		defer cancel()
		if client != nil {
			s.warnOfClearToken(r, client)
			ctx = context.WithValue(ctx, principalKey{}, client.name)
			if client.right == mayWrite {
				ctx = host.WithSecrets(ctx)
				needed = mayWrite // a stream with secrets ends with that right
			}
		}
		if isRead(r) {
			go a.cancelWhenRevoked(ctx, cancel, r.Clone(ctx), needed)
		}
		next.ServeHTTP(w, r.WithContext(ctx))
	})
}

func (a access) cancelWhenRevoked(ctx context.Context, cancel func(), r *http.Request, needed right) {
	for clock.Wait(ctx, recheckInterval) {
		if _, err := a.decide(r, needed); err != nil {
			cancel()
		}
	}
}

// rejection is a reason for which http_listen rejects a request.
type rejection int

// The reasons. A request without any credentials is not counted, since the page starts with one.
const (
	invalidToken rejection = iota
	lacksRight
	unknownHost
	rejectionCount
)

var rejectionTexts = [rejectionCount]struct{ label, message string }{
	invalidToken: {"invalid_token", "has an invalid token"},
	lacksRight:   {"insufficient_right", "needs a greater right than its token or certificate has"},
	unknownHost:  {"unknown_host", "has a Host header that is not in http_hosts"},
}

// rejectionLogInterval limits the log to one line for each reason, whoever sends the requests.
const rejectionLogInterval = 10 * time.Second

func (s *Server) noteRejection(reason rejection, r *http.Request, args ...any) {
	s.rejections[reason].Add(1)
	text := rejectionTexts[reason]
	s.quiet.Log(s.log, slog.LevelWarn, text.label, "rejected an API request that "+text.message, append([]any{"from", r.RemoteAddr}, args...)...)
}

// Rejections returns the number of rejected requests since startup, by the reason's label in
// metrics.
func (s *Server) Rejections() map[string]uint64 {
	out := map[string]uint64{}
	for reason, text := range rejectionTexts {
		out[text.label] = s.rejections[reason].Load()
	}
	return out
}
