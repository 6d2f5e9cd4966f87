package alerting

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/monitor/incident"
	"github.com/keepmesh/keepmesh/internal/service/alarms"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
)

// useMail replaces a node's program by mail to ops and pager. Recipients in c.broken are rejected.
func (c *cluster) useMail(name string, delay time.Duration) {
	send := func(ctx context.Context, n *Notice) (mailed []string, err error) {
		select {
		case <-time.After(delay):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		c.with(func() {
			for _, to := range []string{"ops", "pager"} {
				if slices.Contains(n.Mailed, to) {
					continue
				}
				if slices.Contains(c.broken, to) {
					err = errors.New("450 for " + to)
				} else {
					mailed = append(mailed, to)
					c.delivered = append(c.delivered, fmt.Sprint(n.State, " to ", to))
				}
			}
		})
		return mailed, err
	}
	c.nodes[name].Apply(Config{Dirs: []string{c.dirs[name]}, Senders: map[incident.Channels]Sender{incident.Mail: send}})
}

func TestRejectedRecipientIsRetriedAlone(t *testing.T) {
	simulate(t, pair, func(c *cluster) {
		c.useMail("lb1", 0)
		c.useMail("lb2", 0)
		c.with(func() { c.broken = []string{"pager"} })
		c.raise("node")
		c.expect("firing to ops")
		var n status.Node
		c.nodes["lb1"].report(&n)
		s := status.Status{Alarms: n.Alarms}
		if len(s.Alarms) != 1 || !strings.Contains(s.Alarms[0].Text, "450 for pager") || len(s.Pending()) > 0 {
			t.Errorf("status shows %v, and waits for %q", s.Alarms, s.Pending())
		}
		c.kill("lb1")
		c.expect()
		c.raise()
		c.expect("resolved to ops")
		c.with(func() { c.broken = nil })
		time.Sleep(time.Minute)
		c.expect("firing to pager", "resolved to pager")
	})
}

// The relay may accept the mail from another node, so each has one attempt.
func TestRefusedMailIsTriedOnceByEachNode(t *testing.T) {
	simulate(t, pair, func(c *cluster) {
		isRefused, attempts := true, map[string]int{} // either node may be the reporter
		for _, name := range pair {
			send := func(_ context.Context, n *Notice) (mailed []string, err error) {
				c.with(func() {
					c.delivered = append(c.delivered, string(n.State))
					attempts[name]++
					if isRefused {
						err = Refusal{Reason: errors.New("550 for pager")}
					}
				})
				return []string{"ops"}, err
			}
			c.nodes[name].Apply(Config{Dirs: []string{c.dirs[name]}, Senders: map[incident.Channels]Sender{incident.Mail: send}})
		}
		alarms := func() []status.Alarm {
			var n status.Node
			for _, name := range pair {
				c.nodes[name].report(&n)
			}
			return n.Alarms
		}
		c.raise("node")
		time.Sleep(time.Hour)
		c.expect("firing", "firing")
		c.with(func() {
			if attempts["lb1"] != 1 || attempts["lb2"] != 1 {
				t.Errorf("the attempts by node are %v", attempts)
			}
		})
		if got := alarms(); len(got) != 1 || !strings.Contains(got[0].Text, "550 for pager") {
			t.Errorf("after the refusals, status shows %v", got)
		}
		c.with(func() { isRefused = false })
		c.raise()
		c.expect("resolved")
		if got := alarms(); len(got) > 0 {
			t.Errorf("after a delivery, status shows %v", got)
		}
	})
}

func TestNewMailDoesNotOvertakeADeferredOne(t *testing.T) {
	for pause := time.Duration(0); pause < time.Minute; pause += 15 * time.Second {
		simulate(t, []string{"lb1"}, func(c *cluster) {
			c.useMail("lb1", 0)
			c.with(func() { c.broken = []string{"pager"} })
			c.raise("node")
			c.expect("firing to ops")
			time.Sleep(time.Minute + pause)
			c.with(func() { c.broken = nil })
			c.raise()
			c.expect("firing to pager", "resolved to ops", "resolved to pager")
		})
	}
}

// The reporter's own attempt fails, and the relay is slow for the other node.
func TestSlowRelayGetsOneCopy(t *testing.T) {
	const delay = 3 * time.Minute
	simulate(t, pair, func(c *cluster) {
		for name, n := range c.nodes {
			n.mu.Lock()
			isReporter := n.isReporter
			n.mu.Unlock()
			c.useMail(name, phrase.Either(isReporter, 0, delay))
		}
		c.with(func() { c.broken = []string{"ops", "pager"} })
		time.Sleep(time.Minute)
		c.raise("node")
		c.expect()
		c.with(func() { c.broken = nil })
		time.Sleep(3 * delay)
		c.expect("firing to ops", "firing to pager")
	})
}

func TestDroppedMessageIsShownButNotAwaited(t *testing.T) {
	simulate(t, []string{"lb1"}, func(c *cluster) {
		shown := alarms.NewSet()
		s := New(c.nodes["lb1"], c.nodes["lb1"].set)
		s.set.Log = slog.New(shown.LogHandler(slog.DiscardHandler))
		for version := range uint64(101) { // one more than fits
			s.ledger.Messages = append(s.ledger.Messages, incident.Message{Version: version, Text: "hunter2", Pending: incident.Program})
		}
		s.poll([]incident.Member{{Name: "lb1"}})
		s.store.flush()
		got := status.Status{Alarms: shown.List(time.Now())}
		if len(got.Alarms) != 1 || len(got.Pending()) > 0 || strings.Contains(got.Alarms[0].Text, "hunter2") {
			t.Errorf("status shows %v, and waits for %q", got.Alarms, got.Pending())
		}
	})
}

func TestWitnessThatSkipsTheProgramLeavesItsMessagesToARouter(t *testing.T) {
	simulate(t, []string{"lb1", "a-witness"}, func(c *cluster) {
		witness := c.nodes["a-witness"]
		cfg := Config{Dirs: []string{c.dirs[witness.name]}, IsWitness: true, ProgramSkipped: "the reason"}
		witness.Apply(cfg)
		c.raise(status.OfGate)
		c.expect("firing gate")
		c.kill("lb1")
		c.raise(status.OfGate, status.OfProbe)
		c.expect()
		c.start("lb1")
		c.expect("firing probe")

		var report status.Node
		witness.report(&report)
		if a := report.Alarms; len(a) != 1 || a[0].Severity != status.Advice || !strings.Contains(a[0].Text, "the reason") {
			t.Errorf("without mail, the witness reports %v", a)
		}
		cfg.Senders = map[incident.Channels]Sender{incident.Mail: witness.program}
		witness.Apply(cfg)
		report.Alarms = nil
		witness.report(&report)
		if len(report.Alarms) > 0 {
			t.Errorf("with mail, the witness reports %v", report.Alarms)
		}
	})
}
