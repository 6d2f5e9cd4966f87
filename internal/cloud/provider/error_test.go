package provider

import (
	"context"
	"errors"
	"fmt"
	"testing"
)

// An unclassified error is uncertain after a Move, but never after a Read.
func TestAs(t *testing.T) {
	denied := &Error{Kind: Denied, Call: "AssignPrivateIpAddresses", Right: "ec2:AssignPrivateIpAddresses", Words: "not authorized"}
	for _, c := range []struct {
		err    error
		moving bool
		kind   Kind
		text   string
	}{
		{fmt.Errorf("address: %w", denied), true, Denied, "AssignPrivateIpAddresses: the permission ec2:AssignPrivateIpAddresses is missing: not authorized"},
		{context.DeadlineExceeded, true, Uncertain, "timed out"},
		{context.DeadlineExceeded, false, Unreached, "timed out"},
		{errors.New("reset by peer"), true, Uncertain, "reset by peer"},
	} {
		if got := As(c.err, c.moving); got.Kind != c.kind || got.Error() != c.text {
			t.Errorf("As(%v, %v) = %v, %q; want %v, %q", c.err, c.moving, got.Kind, got, c.kind, c.text)
		}
	}
}

// If one part is definitely refused, the rest must be rolled back. Otherwise the outcome must be
// read.
func TestJoin(t *testing.T) {
	no, lost := &Error{Kind: Denied, Words: "no"}, &Error{Kind: Uncertain, Words: "lost"}
	for _, c := range []struct {
		failed []error
		want   *Error // nil: success
	}{
		{nil, nil},
		{[]error{nil, nil}, nil},
		{[]error{no, no}, no},
		{[]error{nil, lost}, lost},
		{[]error{nil, no}, &Error{Kind: Denied, Words: "no", Partly: true}},
		{[]error{lost, no}, &Error{Kind: Denied, Words: "no", Partly: true}},
	} {
		err := Join(c.failed...)
		if err == nil && c.want == nil {
			continue
		}
		if got, ok := errors.AsType[*Error](err); !ok || c.want == nil || *got != *c.want {
			t.Errorf("Join(%v) = %+v, want %+v", c.failed, err, c.want)
		}
	}
}
