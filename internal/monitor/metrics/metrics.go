// Package metrics renders a node's status in the Prometheus text format, version 0.0.4.
//
//	status.Node, status.LVS, status.Quorum ──▶ Write ──▶ "keepmesh_... 1\n"
//
// Names start with keepmesh_ and end with their unit; counters end with _total. Label values come
// from this node's configuration or from a fixed list, so another host cannot create new series.
// The reference in docs/metrics.md is generated from the same table by `make generate`.
package metrics

import (
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/notify/mail"
)

// Input is the data for one scrape.
type Input struct {
	Version string
	Node    status.Node
	// Cluster is the cluster's status as this node sees it.
	Cluster status.Status
	LVS     status.LVS
	Quorum  *status.Quorum // nil without a mesh
	Members []status.Member
	Reloads int
	// Refusals counts the refused reloads.
	Refusals int
	// IsReloadRefused means that the last reload was refused, in whole or in part.
	IsReloadRefused bool
	Started         time.Time         // start time of the control process
	Events          map[string]uint64 // counts by kind, since Started
	// APIRejections counts the requests that http_listen has rejected since Started, by reason.
	APIRejections map[string]uint64
	Mails         mail.Stats // since Started
	Processes     []Process
	Goroutines    int // of the control process

	faults ipc.FaultIndex // of Node; Write sets it
}

// metric is one family.
type metric struct {
	name, kind, help string
	labels           []string
	collect          func(in *Input, emit emitter)
}

// emitter adds a series; values correspond to the metric's labels.
type emitter func(value float64, values ...string)

// ContentType is the media type of Write's output.
const ContentType = "text/plain; version=0.0.4; charset=utf-8"

// Write renders all metrics. Families without a series are omitted.
func Write(w io.Writer, in *Input) error {
	in.faults = ipc.NewFaultIndex(in.Node.Instances, in.Node.Groups)
	var b strings.Builder
	for n := range all {
		m := &all[n]
		seen := map[string]bool{} // a duplicate series would fail the whole scrape
		m.collect(in, func(value float64, values ...string) {
			if len(seen) == 0 {
				fmt.Fprintf(&b, "# HELP %s %s\n# TYPE %s %s\n", m.name, m.help, m.name, m.kind)
			}
			series := m.series(values)
			if !seen[series] {
				seen[series] = true
				b.WriteString(series + " " + strconv.FormatFloat(value, 'g', -1, 64) + "\n")
			}
		})
	}
	_, err := io.WriteString(w, b.String())
	return err
}

// all is the table plus a twin of each instance metric with the label vrrp_instance, because
// Prometheus renames a scraped label called instance.
var all = withTwins(table)

const (
	ofOldLabel = "keepmesh_instance_"
	ofNewLabel = "keepmesh_vrrp_instance_"
)

func withTwins(list []metric) []metric {
	out := slices.Clone(list)
	for _, m := range list {
		if rest, ok := strings.CutPrefix(m.name, ofOldLabel); ok {
			m.name, m.labels = ofNewLabel+rest, append([]string{"vrrp_instance"}, m.labels[1:]...)
			out = append(out, m)
		}
	}
	return out
}

func (m *metric) series(values []string) string {
	if len(m.labels) == 0 {
		return m.name
	}
	pairs := make([]string, len(m.labels))
	for n, label := range m.labels {
		pairs[n] = label + `="` + escaper.Replace(values[n]) + `"`
	}
	return m.name + "{" + strings.Join(pairs, ",") + "}"
}

var escaper = strings.NewReplacer(`\`, `\\`, "\n", `\n`, `"`, `\"`)
