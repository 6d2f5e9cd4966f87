package host

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"reflect"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/daemon/client"
)

// Error is a failed request with its HTTP status code: 404 for an unknown node, 504 for an
// unreachable one, and otherwise the code that the node replied with.
type Error struct {
	Code int
	Err  error
}

// Error implements error.
func (e *Error) Error() string { return e.Err.Error() }

// Unwrap implements errors.Unwrap.
func (e *Error) Unwrap() error { return e.Err }

// Errorf returns an Error with a formatted message.
func Errorf(code int, format string, args ...any) error {
	return &Error{Code: code, Err: fmt.Errorf(format, args...)}
}

// Reply responds with status 200 and indented JSON.
func Reply(w http.ResponseWriter, v any) {
	w.Header().Set("Content-Type", "application/json")
	enc := json.NewEncoder(w)
	enc.SetIndent("", "  ")
	_ = enc.Encode(v)
}

// Refuse responds with an error. If err wraps an Error, that Error's code replaces the given one.
func Refuse(w http.ResponseWriter, code int, err error) {
	if own, ok := errors.AsType[*Error](err); ok {
		code = own.Code
	}
	ReplyCompact(w, code, client.Failure{Error: err.Error()})
}

// ReplyCompact responds with the given status code and JSON without indentation.
func ReplyCompact(w http.ResponseWriter, code int, v any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(code)
	_ = json.NewEncoder(w).Encode(v)
}

const maxBody = 1 << 20 // bytes; enough for a request about a thousand instances

// ReadStrict decodes a JSON request body and rejects unknown fields. If it returns false, it has
// already responded.
func ReadStrict(w http.ResponseWriter, r *http.Request, v any) bool {
	d := json.NewDecoder(LimitBody(w, r, maxBody))
	d.DisallowUnknownFields()
	return decoded(w, d, v)
}

// ReadLenient is ReadStrict for requests from other nodes. It ignores the fields that a newer
// release may add.
func ReadLenient(w http.ResponseWriter, r *http.Request, v any) bool {
	return decoded(w, json.NewDecoder(LimitBody(w, r, maxBody)), v)
}

func decoded(w http.ResponseWriter, d *json.Decoder, v any) bool {
	if err := d.Decode(v); err != nil {
		Refuse(w, http.StatusBadRequest, BodyError(err))
		return false
	}
	return true
}

// LimitBody returns a request's body, whose reads fail with *http.MaxBytesError beyond limit bytes.
// If the request announces more, the first read fails.
func LimitBody(w http.ResponseWriter, r *http.Request, limit int64) io.ReadCloser {
	if r.ContentLength > limit {
		return oversizedBody{r.Body, limit}
	}
	return http.MaxBytesReader(w, r.Body, limit)
}

type oversizedBody struct {
	io.Closer
	limit int64
}

func (b oversizedBody) Read([]byte) (int, error) { return 0, &http.MaxBytesError{Limit: b.limit} }

// BodyError rewords a JSON decoding error for API clients, without the names of Go types.
func BodyError(err error) error {
	if tooLarge, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return Errorf(http.StatusRequestEntityTooLarge, "the request body may have at most %d bytes", tooLarge.Limit)
	}
	reason := strings.TrimPrefix(err.Error(), "json: ")
	var mismatch *json.UnmarshalTypeError
	switch {
	case errors.Is(err, io.EOF):
		reason = "the body is empty"
	case errors.As(err, &mismatch) && mismatch.Type == reflect.TypeFor[time.Duration]():
		reason = fmt.Sprintf("%q must be a number of nanoseconds, not a %s", mismatch.Field, mismatch.Value)
	case errors.As(err, &mismatch) && mismatch.Field == "":
		reason = "expected an object, got a " + mismatch.Value
	case errors.As(err, &mismatch):
		reason = fmt.Sprintf("%q cannot be a %s", mismatch.Field, mismatch.Value)
	}
	return Errorf(http.StatusBadRequest, "invalid request body: %s; see /openapi.json", reason)
}

type callerKey struct{}

// WithCaller returns the request with the name of its sender, for Caller.
func WithCaller(r *http.Request, by string) *http.Request {
	return r.WithContext(context.WithValue(r.Context(), callerKey{}, by))
}

// Caller names the user who sends a request, and from where.
func Caller(r *http.Request) string {
	by, _ := r.Context().Value(callerKey{}).(string)
	return by
}

type secretsKey struct{}

// WithSecrets marks the context of a request whose sender may see passwords and keys.
func WithSecrets(ctx context.Context) context.Context {
	return context.WithValue(ctx, secretsKey{}, true)
}

// MaySeeSecrets reports whether ctx is derived from one that WithSecrets returned.
func MaySeeSecrets(ctx context.Context) bool { return ctx.Value(secretsKey{}) != nil }

type checkOutputKey struct{}

// WithCheckOutput makes Host.Status include the output of tracked scripts, which may contain secrets.
// Nothing from such a status may be passed on to an event or to the store.
func WithCheckOutput(ctx context.Context) context.Context {
	return context.WithValue(ctx, checkOutputKey{}, true)
}

// WantsCheckOutput reports whether ctx is derived from one that WithCheckOutput returned.
func WantsCheckOutput(ctx context.Context) bool { return ctx.Value(checkOutputKey{}) != nil }

// Respond replies with out, or with err and the given status code if err is not nil.
func Respond(w http.ResponseWriter, out any, code int, err error) {
	if err != nil {
		Refuse(w, code, err)
		return
	}
	Reply(w, out)
}

// ErrNoMesh is returned for a cluster operation on a daemon that has no mesh.conf.
var ErrNoMesh = errors.New("this node is not in a cluster; run `keepmesh cluster invite` to create one")
