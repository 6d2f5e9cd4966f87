package host

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"
)

// Query parses the query parameters of a request and collects the errors, so that an invalid
// parameter is never silently ignored. Call Refused or Err after reading.
type Query struct {
	values url.Values
	errs   []error
}

// QueryOf returns the Query of a request.
func QueryOf(r *http.Request) *Query {
	v, err := url.ParseQuery(r.URL.RawQuery)
	q := &Query{values: v}
	if err != nil {
		q.errs = append(q.errs, fmt.Errorf("invalid query: %w", err))
	}
	return q
}

// Invalid records an error for a parameter. write describes a valid value.
func (q *Query) Invalid(name, write string) {
	q.errs = append(q.errs, fmt.Errorf("%s=%s is invalid; expected %s", name, q.values.Get(name), write))
}

// InvalidHeader is Invalid for a header.
func (q *Query) InvalidHeader(r *http.Request, name, write string) {
	q.errs = append(q.errs, fmt.Errorf("%s: %s is invalid; expected %s", name, r.Header.Get(name), write))
}

// Err returns the collected errors as an Error with status 400, or nil.
func (q *Query) Err() error {
	if len(q.errs) == 0 {
		return nil
	}
	return &Error{Code: http.StatusBadRequest, Err: errors.Join(q.errs...)}
}

// Refused responds with 400 and returns true if any parameter was invalid.
func (q *Query) Refused(w http.ResponseWriter) bool {
	err := q.Err()
	if err != nil {
		Refuse(w, http.StatusBadRequest, err)
	}
	return err != nil
}

// Text returns a parameter, or "" if it is missing.
func (q *Query) Text(name string) string { return q.values.Get(name) }

// List returns all values of a parameter that may be repeated.
func (q *Query) List(name string) []string { return q.values[name] }

// Flag returns a boolean parameter, or false if it is missing.
func (q *Query) Flag(name string) bool {
	switch strings.ToLower(q.values.Get(name)) {
	case "", "0", "false", "no", "off":
		return false
	case "1", "true", "yes", "on":
		return true
	}
	q.Invalid(name, "1 or 0")
	return false
}

// Number returns an unsigned integer parameter, or 0 if it is missing.
func (q *Query) Number(name string) uint64 {
	text := q.values.Get(name)
	n, err := strconv.ParseUint(text, 10, 64)
	if text != "" && err != nil {
		q.Invalid(name, "a whole number")
	}
	return n
}

// Duration returns a non-negative duration parameter, or 0 if it is missing.
func (q *Query) Duration(name string) time.Duration {
	text := q.values.Get(name)
	d, err := time.ParseDuration(text)
	if text != "" && (err != nil || d < 0) {
		q.Invalid(name, "a duration with its unit, such as 30s, 10m or 2h")
		return 0
	}
	return d
}

// Time returns an RFC 3339 parameter, or the zero time if it is missing.
func (q *Query) Time(name string) time.Time {
	text := q.values.Get(name)
	t, err := time.Parse(time.RFC3339Nano, text)
	if text != "" && err != nil {
		q.Invalid(name, "a time such as 2006-01-02T15:04:05Z, with + written as %2B")
	}
	return t
}
