// Package program is the provider that runs an operator's program.
//
//	PROGRAM self                    prints this node's ID at the provider
//	PROGRAM read [ADDRESS...]       prints "ADDRESS NAME" for each, with - if it is unassigned
//	PROGRAM move NAME ADDRESS...    moves the addresses to a node, and prints those that arrived like read
//
// read and move may also print "interval SECONDS" and "retry-after SECONDS". Replies come from
// standard output only. Any other output is for the operator, and an error quotes its last line.
package program

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/keepmesh/keepmesh/internal/cloud/provider"
	"github.com/keepmesh/keepmesh/internal/util/scriptoutput"
)

// kinds maps the exit codes with a special meaning. 75 and 77 are from sysexits.h.
var kinds = map[int]provider.Kind{
	2:  provider.Uncertain, // the move may have happened
	75: provider.Busy,      // retry soon
	76: provider.Throttled, // too many requests
	77: provider.Denied,    // missing credentials or permission
}

const (
	nobody  = "-" // the NAME of an unassigned address
	maxName = 200 // IDs are gossiped

	// The lines by which a program sets its timing, and the bounds of their values.
	intervalWord = "interval"
	retryWord    = "retry-after"
	minSeconds   = 2
	maxSeconds   = 3600

	// lag is how long traffic may still reach the previous holder after a program reports a move.
	// Many APIs reply before their network has switched.
	lag = 2 * time.Second
)

// Ended is the result of one run of the program.
type Ended struct {
	Code   int
	Late   bool   // it was killed at the deadline
	Killed string // names the signal that ended it before the deadline; empty if it has exited
	Err    error  // why it did not run
	Text   string // its standard output
	Masked string // Text without the configured arguments, for messages; empty means Text
	Stderr string
}

// Runner runs the program with arguments, and kills its process group when the context ends.
type Runner func(ctx context.Context, args ...string) Ended

type program struct {
	run      Runner
	self     atomic.Pointer[provider.Target]
	done     provider.Done
	interval atomic.Int64 // the poll interval that the program asks for, as a time.Duration
	lockout  atomic.Pointer[lockout]
}

// lockout is a rejected login that must not be repeated for a while, because some providers block a
// server after a few attempts.
type lockout struct {
	err   *provider.Error
	until time.Time
}

// New returns a provider that calls the operator's program through run.
func New(run Runner) provider.Provider { return &program{run: run} }

func (p *program) Timing() provider.Timing {
	return provider.Timing{Interval: time.Duration(p.interval.Load()), Lag: lag}
}

func (p *program) Reset() { p.lockout.Store(nil) }

// call runs read or move, unless a lockout is active.
func (p *program) call(ctx context.Context, verb string, args ...string) (Ended, error) {
	if l := p.lockout.Load(); l != nil && time.Now().Before(l.until) {
		return Ended{}, l.err
	}
	e := p.run(ctx, append([]string{verb}, args...)...)
	if interval := e.seconds(intervalWord); interval > 0 {
		p.interval.Store(int64(interval))
	}
	failed := e.failure(verb)
	if failed == nil {
		return e, nil
	}
	if failed.Kind == provider.Denied && failed.Pause > 0 {
		p.lockout.Store(&lockout{failed, time.Now().Add(failed.Pause)})
	}
	return e, failed
}

func (p *program) Self(ctx context.Context) (provider.Target, error) {
	e := p.run(ctx, "self")
	if err := e.failure("self"); err != nil {
		return "", err
	}
	name := strings.TrimSpace(e.Text)
	if name == nobody || len(name) > maxName || len(strings.Fields(name)) != 1 {
		printed := fmt.Sprintf("%.80q", strings.TrimSpace(cmp.Or(e.Masked, name)))
		return "", &provider.Error{Kind: provider.Refused, Call: "self", Words: fmt.Sprintf(
			"it must print only this node's ID at the provider, as one word of at most %d bytes, but has exited with 0%s", maxName, quoted(printed[1:len(printed)-1]))}
	}
	self := provider.Target(name)
	p.self.Store(&self)
	return self, nil
}

func (p *program) Ready(ctx context.Context) error {
	_, err := p.call(ctx, "read")
	return err
}

func (p *program) Read(ctx context.Context, addresses []netip.Addr) ([]provider.Place, error) {
	// A move that has reported their arrival needs no confirmation, for which clients may be waiting.
	places := make([]provider.Place, len(addresses))
	for n, a := range addresses {
		places[n].Address = a
	}
	if !slices.ContainsFunc(p.done.Over(places), func(p provider.Place) bool { return !p.Known }) {
		return places, nil
	}
	e, err := p.call(ctx, "read", provider.Texts(addresses)...)
	if err != nil {
		return nil, err
	}
	return p.done.Over(e.places()), nil
}

func (e *Ended) places() (out []provider.Place) {
	for line := range strings.Lines(e.Text) {
		if place, ok := placeOf(line); ok {
			out = append(out, place)
		}
	}
	return out
}

// placeOf reads "ADDRESS NAME".
func placeOf(line string) (provider.Place, bool) {
	words := strings.Fields(line)
	if len(words) != 2 {
		return provider.Place{}, false
	}
	a, err := netip.ParseAddr(words[0])
	if err != nil {
		return provider.Place{}, false
	}
	if words[1] == nobody {
		words[1] = ""
	}
	return provider.Place{Address: a, At: provider.Target(words[1]), Known: true}, true
}

// seconds returns the value of the last line "WORD SECONDS", or 0.
func (e *Ended) seconds(word string) (d time.Duration) {
	for line := range strings.Lines(e.Text) {
		d = cmp.Or(secondsOf(line, word), d)
	}
	return d
}

func secondsOf(line, word string) time.Duration {
	words := strings.Fields(line)
	if len(words) != 2 || words[0] != word {
		return 0
	}
	n, err := strconv.Atoi(words[1])
	if err != nil {
		return 0
	}
	return time.Duration(min(max(n, minSeconds), maxSeconds)) * time.Second
}

func (p *program) Move(ctx context.Context, addresses []netip.Addr, to provider.Target) error {
	p.done.Moving(addresses)
	e, err := p.call(ctx, "move", append([]string{string(to)}, provider.Texts(addresses)...)...)
	if failed := provider.As(err, true); failed != nil && len(e.places()) > 0 {
		failed.Partly = failed.Kind != provider.Uncertain
	}
	if self := p.self.Load(); err != nil || self != nil && *self == to {
		return err // another node may take them from this one before the next Read
	}
	for _, place := range e.places() {
		if place.At == to {
			p.done.Record(place.Address, to)
		}
	}
	return nil
}

// failure returns the error of a run, or nil.
func (e *Ended) failure(call string) *provider.Error {
	out := &provider.Error{Call: call, Pause: e.seconds(retryWord)}
	output := quoted(cmp.Or(lastWords(e.Text), lastWords(e.Stderr)))
	switch {
	case e.Err != nil:
		out.Words, out.Err = e.Err.Error(), e.Err
	case e.Late:
		out.Kind, out.Err = provider.Uncertain, context.DeadlineExceeded
		out.Words = "it was killed at its deadline" + output
	case e.Code == 0:
		return nil
	default:
		out.Kind = kinds[e.Code]
		out.Words = cmp.Or(e.Killed, "exit "+strconv.Itoa(e.Code)) + output
	}
	return out
}

// quoted returns the clause about a program's output, which only some clients may see.
func quoted(output string) string { return cmp.Or(scriptoutput.Quote(output), " without any output") }

// lastWords returns the last line of an output that is not a reply.
func lastWords(text string) (last string) {
	for line := range strings.Lines(text) {
		_, isPlace := placeOf(line)
		if !isPlace && secondsOf(line, intervalWord)+secondsOf(line, retryWord) == 0 {
			last = cmp.Or(strings.TrimSpace(line), last)
		}
	}
	return last
}
