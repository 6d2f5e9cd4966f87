package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/events"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/internal/util/termtext"
)

// eventTime formats the time of an event, with the date unless it is today.
func eventTime(at time.Time) string {
	at = at.Local()
	if at.Format(time.DateOnly) == time.Now().Format(time.DateOnly) {
		return at.Format("15:04:05.000")
	}
	return at.Format("2006-01-02 15:04:05.000")
}

func eventsCommand() *cobra.Command {
	var follow, local bool
	var since sinceFlag
	cmd := &cobra.Command{
		Use: "events [NAME|ADDRESS|NODE]", Args: cobra.MaximumNArgs(1),
		Short: "List the cluster's state changes, check results and alarms, with their causes",
		Long: "NAME is a vrrp_instance, a sync group or a virtual server, and ADDRESS one of its addresses.\n" +
			"Events from before an instance was renamed are under its previous name.\n" +
			"Either limits the list to that object. NODE limits it to the events of one node, and to what\n" +
			"the others saw of it. A note on standard error names each node whose events are missing or incomplete.\n" +
			"\n" +
			"TIME is a duration before now (90s, 12h, 2d), a time of today (14:30), a date (2026-03-01),\n" +
			"both (\"2026-03-01 14:30:05\"), today or yesterday. It is local unless it has a zone.",
		Example: "  keepmesh events --since 1h\n" +
			"  keepmesh events 10.0.0.100 --since 12h     # who held it last night\n  keepmesh events --since 14:30\n  keepmesh events -f --json",
	}
	runDirFlag(cmd)
	cmd.Flags().Bool("json", false, "print one JSON object per line")
	cmd.Flags().BoolVarP(&follow, "follow", "f", false, "keep printing new events")
	cmd.Flags().BoolVar(&local, "local", false, "only this node's events, without querying other nodes")
	cmd.Flags().Var(&since, "since", "only events since this time (default: all stored events; with --follow, the latest 4096 of each node)")
	cmd.ValidArgsFunction = completeInstances
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		ctx, stop := signal.NotifyContext(cmd.Context(), os.Interrupt)
		defer stop()
		about, err := subjectOf(ctx, daemon(cmd), args)
		if err != nil {
			return err
		}
		from := since.at
		noteFutureSince(cmd, from)
		if from.IsZero() && !follow {
			from = time.Unix(0, 0) // without a time, the daemon leaves out the events on its disk
		}
		var sorter events.Sorter
		var missing []string
		removed := removedNodes{notes: io.Discard}
		if !local {
			now := statusFor(ctx, cmd, about)
			missing = noteMissingLogs(cmd, &now)
			removed = removedNodes{notes: cmd.ErrOrStderr(), members: memberNames(now.AllMembers())}
		}
		each := func(e events.Event) error {
			removed.add(&e)
			if !about.has(&e) {
				return nil
			}
			if follow {
				return printEvents(cmd, e)
			}
			return printEvents(cmd, sorter.Add(e)...)
		}
		err = daemon(cmd).ReadEvents(ctx, client.EventQuery{From: from, Follow: follow, IsLocal: local}, each, func(gap client.EventGap) {
			switch {
			case !gap.LostUntil.IsZero():
				noteOverwrittenLog(cmd, gap)
			case !slices.Contains(missing, gap.Node):
				noteIncompleteLog(cmd, gap.Node)
			}
		})
		removed.noteOthers()
		if errors.Is(err, io.ErrUnexpectedEOF) {
			err = errors.New("the daemon has stopped or restarted; run the command again to continue")
		}
		err = cmp.Or(err, printEvents(cmd, sorter.Flush()...))
		if err != nil || inJSON(cmd) || about == nil || about.seen {
			return err
		}
		return about.calm(cmd.OutOrStdout())
	}
	return cmd
}

func noteFutureSince(cmd *cobra.Command, since time.Time) {
	if since.After(time.Now()) {
		fmt.Fprintf(cmd.ErrOrStderr(), "note: --since %s is in the future; for an earlier day, add its date\n", since.Local().Format(time.DateTime))
	}
}

func printEvents(cmd *cobra.Command, list ...events.Event) (err error) {
	for _, e := range list {
		if inJSON(cmd) {
			err = json.NewEncoder(cmd.OutOrStdout()).Encode(e)
		} else {
			name := phrase.Either(e.Instance == "", "", e.Instance+": ")
			_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s  %-10s %-8s  %s%s\n", eventTime(e.At), e.Node, e.Kind, name, e.Display())
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// statusFor returns the status that the subject has, or else a new one.
func statusFor(ctx context.Context, cmd *cobra.Command, about *subject) status.Status {
	if about != nil {
		return about.now
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	now, _ := daemon(cmd).Status(ctx) // reading the events reports a daemon that does not respond
	return now
}

// noteMissingLogs names the members whose events the list lacks, because each node keeps its own. It
// returns their names.
func noteMissingLogs(cmd *cobra.Command, now *status.Status) (nodes []string) {
	for _, m := range now.AllMembers() {
		if m.Status != status.MemberAlive {
			fmt.Fprintf(cmd.ErrOrStderr(), "note: the log of %s is missing, because that node is down or unreachable\n", termtext.Line(m.Name))
			nodes = append(nodes, m.Name)
		}
	}
	return nodes
}

func noteIncompleteLog(cmd *cobra.Command, node string) {
	fmt.Fprintf(cmd.ErrOrStderr(), "note: the log of %s is incomplete, because that node did not send all of it in time; "+
		"repeat the command, or run it on %[1]s with --local\n", termtext.Line(node))
}

func noteOverwrittenLog(cmd *cobra.Command, gap client.EventGap) {
	fmt.Fprintf(cmd.ErrOrStderr(), "note: the log of %s is incomplete until %s, because newer events have overwritten older ones\n",
		termtext.Line(gap.Node), eventTime(gap.LostUntil))
}

// subject selects the events to print. A nil subject selects all.
type subject struct {
	asked string
	names []string           // its names as they appear in events
	found []*status.Instance // empty if it is not an instance, or no longer exists
	node  bool               // the subject is a node
	now   status.Status
	seen  bool // an event has matched
}

func subjectOf(ctx context.Context, c *client.Client, args []string) (*subject, error) {
	if len(args) == 0 {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	out := &subject{asked: args[0], names: []string{args[0]}}
	var err error
	if out.now, err = c.Status(ctx); err != nil {
		return nil, err
	}
	out.found = out.now.Meant(args[0])
	for _, i := range out.found {
		out.names = append(out.names, i.Name)
	}
	out.node = len(out.found) == 0 && slices.Contains(memberNames(out.now.AllMembers()), args[0])
	return out, nil
}

func (s *subject) has(e *events.Event) bool {
	if s == nil {
		return true
	}
	own := slices.Contains(s.names, e.Instance) || len(s.found) == 0 && (e.Node == s.asked || e.Member == s.asked) // a removed node too
	if len(s.found) == 1 && s.found[0].Name == e.Instance {
		own = !slices.Contains(s.now.NamesakeNodes(s.found[0]), e.Node)
	}
	s.seen = s.seen || own
	return own
}

// calm explains an empty result, which could also come from a misspelled name.
func (s *subject) calm(w io.Writer) error {
	if len(s.found) == 0 && !s.node {
		return fmt.Errorf("there are no events for %q, and no instance has that name or address; %s", s.asked, s.now.Unknown(s.asked))
	}
	if s.node {
		_, err := fmt.Fprintf(w, "no events for %s in that period\n", s.asked)
		return err
	}
	for _, i := range s.found {
		holder := "keepmesh explain " + i.Name + " shows its holder"
		if i.Held == status.ByOne && i.Owner != "" && !i.OwnerSince.IsZero() {
			holder = i.Owner + " has held it since " + eventTime(i.OwnerSince)
		}
		if _, err := fmt.Fprintf(w, "no events for %s in that period; %s\n", i.Name, holder); err != nil {
			return err
		}
	}
	return nil
}
