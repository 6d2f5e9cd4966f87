package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"sync"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/daemon/versions"
	"github.com/keepmesh/keepmesh/internal/sim"
	"github.com/keepmesh/keepmesh/internal/sim/whatif"
)

func simulateCommand() *cobra.Command {
	var file, mesh, policy string
	var nodes, witnesses []string
	cmd := &cobra.Command{
		Use: "simulate [FAULT...]", Short: "Predict which node would hold each address after a failure; nothing is changed",
		Long: "Runs the nodes' configurations through the daemon's own code in simulated time.\n" +
			"Each argument is one fault, and they happen in order:\n\n" + sim.Grammar + "\n\n" +
			"Without --node, the running daemon supplies the nodes, their configurations and their current\n" +
			"state (off, in maintenance, failing checks).\n" +
			"Without a daemon, the file's @id lines name the nodes, and all of them start healthy.\n" +
			"A lost track_file gets the smallest number that causes FAULT or lowers the priority.\n" +
			"A running preempt_delay starts again, and track_checks keeps its current effect.\n\n" +
			"Exit codes: 0 each address ends with one holder, 1 some have none or several, 2 the simulation cannot run.",
		Example: "  keepmesh simulate \"lb1 dies\"\n" +
			"  keepmesh simulate -f keepalived.conf --node lb1,lb2,lb3 \"lb1 dies\" \"lb2 cut from lb3 for 30s\"\n" +
			"  keepmesh simulate --node lb1=lb1.conf --node lb2=lb2.conf --policy none \"lb1 adverts filtered\"",
	}
	runDirFlag(cmd)
	f := cmd.Flags()
	f.StringVarP(&file, "file", "f", config.DefaultFile, "the configuration for nodes without a file of their own")
	f.StringVar(&mesh, "mesh", "", "mesh.conf to take the policy from (default: the running cluster's policy, or "+config.DefaultMeshFile+" if it exists; otherwise plain VRRP)")
	f.StringVar(&policy, "policy", "", "availability, quorum, or none for no cluster; overrides mesh.conf")
	f.StringSliceVar(&nodes, "node", nil, "a node, NAME or NAME=FILE (may be repeated)")
	f.StringSliceVar(&witnesses, "witness", nil, "a node that votes and holds nothing (may be repeated)")
	f.Bool("json", false, "print as JSON")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		// Accept one fault without quotes, since a single word is never a fault.
		if len(args) > 1 && !slices.ContainsFunc(args, func(a string) bool { return strings.Contains(a, " ") }) {
			args = []string{strings.Join(args, " ")}
		}
		q := &whatif.Question{Faults: args}
		err := nodesOf(cmd.Context(), q, file, daemon(cmd), nodes, witnesses, cmd.Flags().Changed("file"))
		if err == nil && (q.Mesh == nil || mesh != "" || policy != "") {
			err = policyOf(q, cmp.Or(mesh, usualMesh()), policy)
		}
		assumesCluster := err == nil && q.Mesh == nil && policy == "" && asksForLeases(q.Nodes)
		if assumesCluster {
			err = policyOf(q, "", config.PolicyAvailability)
		}
		var steps []whatif.Step
		if err == nil {
			steps, err = whatif.Ask(q)
		}
		if err != nil {
			return exitError{code: 2, text: withRemedy(err).Error()}
		}
		if assumesCluster {
			steps[0].Given = append(steps[0].Given, "assuming a cluster, because the configuration has fencing_policy quorum")
		}
		if q.Mesh == nil && policy == "" {
			steps[0].Given = append(steps[0].Given, "assuming plain VRRP without a cluster; add --policy availability to simulate one")
		}
		err = answer(cmd, steps, nil, func(w io.Writer) { writeSteps(w, steps) })
		if last := steps[len(steps)-1].Instances; err == nil && slices.ContainsFunc(last, func(i whatif.Instance) bool { return i.Trouble() }) {
			return exitError{code: 1}
		}
		return err
	}
	return cmd
}

// asksForLeases reports whether a node's configuration has fencing_policy quorum, which needs a cluster.
func asksForLeases(nodes []whatif.Node) bool {
	isLeased := func(i *config.Instance) bool { return i.FencingPolicy == config.PolicyQuorum }
	isLeasedGroup := func(g *config.SyncGroup) bool { return g.FencingPolicy == config.PolicyQuorum }
	return slices.ContainsFunc(nodes, func(n whatif.Node) bool {
		if n.Text == nil {
			return false
		}
		c, _ := config.Load(n.Text, config.Options{NodeID: n.Name}) // the simulation reports its errors
		return c != nil && (slices.ContainsFunc(c.Instances, isLeased) || slices.ContainsFunc(c.SyncGroups, isLeasedGroup))
	})
}

// policyOf determines whether there is a mesh, and its fencing policy.
func policyOf(q *whatif.Question, file, policy string) error {
	if file != "" && policy != "none" {
		mesh, problems := config.LoadMesh(file)
		if mesh == nil {
			return fmt.Errorf("%s cannot be used: %s", file, problems[0])
		}
		q.Mesh = mesh
	}
	switch policy {
	case "":
	case "none":
		q.Mesh = nil
	case config.PolicyAvailability, config.PolicyQuorum:
		if q.Mesh == nil {
			q.Mesh = &config.Mesh{}
		}
		q.Mesh.Fencing.Policy = policy
	default:
		return fmt.Errorf("invalid --policy %s; use %s, %s or none", policy, config.PolicyAvailability, config.PolicyQuorum)
	}
	return nil
}

// idLine matches an @id or @^id line.
var idLine = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`(?m)^\s*@\^?([A-Za-z0-9][\w.-]*)\s`) })

// nodesOf determines the nodes and their configurations from the flags, the running cluster, or the
// file's @id lines, in that order.
func nodesOf(ctx context.Context, q *whatif.Question, file string, c *client.Client, named, witnesses []string, ownFile bool) error {
	add := func(name string, text config.Source) {
		q.Nodes = append(q.Nodes, whatif.Node{Name: name, Text: text, Witness: slices.Contains(witnesses, name)})
	}
	for _, n := range named {
		name, own, _ := strings.Cut(n, "=")
		add(name, config.File(cmp.Or(own, file)))
	}
	var cluster error
	if len(named) == 0 && !ownFile {
		var own string
		if own, cluster = running(ctx, q, c, witnesses); cluster == nil && len(q.Nodes) > 0 {
			return nil
		}
		q.Nodes, file = nil, cmp.Or(own, file)
	}
	if len(named) == 0 {
		text, err := config.File(file).Read(file)
		if err != nil && cluster != nil {
			return cluster
		} else if err != nil {
			return fmt.Errorf("reading %s: %w; name the nodes and their files with --node NAME=FILE", file, err)
		}
		for _, m := range idLine().FindAllStringSubmatch(text, -1) {
			if !slices.ContainsFunc(q.Nodes, func(n whatif.Node) bool { return n.Name == m[1] }) {
				add(m[1], config.File(file))
			}
		}
	}
	for _, name := range witnesses {
		if !slices.ContainsFunc(q.Nodes, func(n whatif.Node) bool { return n.Name == name }) {
			add(name, config.File(file))
		}
	}
	switch {
	case len(q.Nodes) > 0:
		return nil
	case cluster != nil && !errors.Is(cluster, client.ErrNoDaemon):
		return cluster
	}
	return errors.New("the nodes are unknown, because there is no cluster and " + file + " has no @id lines; name them with --node lb1,lb2")
}

// writeSteps prints, for each fault, the instances that move or have no holder or several.
func writeSteps(w io.Writer, steps []whatif.Step) {
	t := tabwriter.NewWriter(w, 0, 8, 2, ' ', 0)
	for n, s := range steps {
		fmt.Fprintln(t, cmp.Or(s.Fault, "initially"))
		still := 0
		for _, g := range s.Given {
			fmt.Fprintln(t, "  "+g)
		}
		for k := range s.Instances {
			i := &s.Instances[k]
			if n > 0 && slices.Equal(i.Before, i.Holders) && i.NobodyMS+i.SeveralMS == 0 && !i.Trouble() {
				still++
				continue
			}
			line := "  " + i.Name + "\t" + outcome(i)
			if more := remark(n, i); more != "" {
				line += "\t" + more
			}
			fmt.Fprintln(t, line)
		}
		if still > 0 {
			fmt.Fprintf(t, "  %d of %d instances stay where they are\n", still, len(s.Instances))
		}
	}
	_ = t.Flush()
}

func outcome(i *whatif.Instance) string {
	switch len(i.Holders) {
	case 0:
		return "NOBODY"
	case 1:
		return i.Holders[0]
	}
	return strings.Join(i.Holders, " AND ")
}

func remark(step int, i *whatif.Instance) string {
	var out []string
	if i.NobodyMS > 0 && step > 0 && len(i.Holders) > 0 {
		out = append(out, "without a holder for "+lasting(i.NobodyMS))
	}
	if i.SeveralMS > 0 && len(i.Holders) < 2 {
		out = append(out, "TWO HOLDERS for "+lasting(i.SeveralMS))
	}
	return strings.Join(out, ", ")
}

// lasting rounds a positive time to 10 ms, but not to 0.
func lasting(ms int64) string {
	const step = 10 * time.Millisecond
	return max(step, (time.Duration(ms) * time.Millisecond).Round(step)).String()
}

// running asks the daemon for the cluster's nodes, their configurations and their state. A daemon
// without a mesh only names its file.
func running(ctx context.Context, q *whatif.Question, c *client.Client, witnesses []string) (file string, err error) {
	s, err := c.StatusForDecision(ctx)
	if err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	if s.Cluster == "" {
		return s.Config.File, nil
	}
	if err := policyOf(q, usualMesh(), s.Config.Policy); err != nil {
		return "", err
	}
	var common *config.Bundle
	if s.Config.Version > 0 {
		if common, err = c.ConfigText(ctx, s.Config.Version); err != nil {
			return "", err
		}
	}
	files, err := c.AllConfigFiles(ctx)
	if err != nil {
		return "", err
	}
	configs, _ := c.Configs(ctx) // without a reply, the nodes' names select their lines
	for _, f := range files {
		n := whatif.Node{Name: f.Node, ID: configs.IDs[f.Node], Off: f.Away}
		switch {
		case common != nil:
			n.Text = common
		case len(f.Packed) == 0:
			return "", fmt.Errorf("%s is off, and its configuration is unknown; name all nodes with --node, and give its file with --node %s=FILE", f.Node, f.Node)
		default:
			if n.Text, err = versions.Unpack(f.Packed); err != nil {
				return "", fmt.Errorf("the configuration of %s: %w", f.Node, err)
			}
		}
		n.Present(&s)
		q.Nodes = append(q.Nodes, n)
	}
	q.Status = &s
	for _, m := range s.Members {
		at := slices.IndexFunc(q.Nodes, func(n whatif.Node) bool { return n.Name == m.Name })
		switch witness := m.Role == string(config.Witness) || slices.Contains(witnesses, m.Name); {
		case witness && at < 0:
			q.Nodes = append(q.Nodes, whatif.Node{Name: m.Name, Text: q.Nodes[0].Text, Witness: true, Off: m.Status != status.MemberAlive})
		case witness:
			q.Nodes[at].Witness = true
		case at >= 0:
			q.Nodes[at].Observer = m.Role == string(config.Observer)
		}
	}
	return "", nil
}
