package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/keepmesh/keepmesh/cmd/keepmesh/internal/leave"
	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/cluster"
	"github.com/keepmesh/keepmesh/internal/process/guardian/launch"
	"github.com/keepmesh/keepmesh/internal/util/termtext"
)

func leaveCommand() *cobra.Command {
	d := new(departure)
	cmd := &cobra.Command{
		Use: "leave", Short: "Take this host out of its cluster", Args: cobra.NoArgs,
		Long: "Hands over this node's addresses, removes it from the cluster and stops the daemon. mesh.conf, the\n" +
			"key and the cluster's state are renamed to NAME.former, and so is a keepalived.conf that has any of\n" +
			"the cluster's addresses. The host then runs none of them, also after a reboot, and can join any\n" +
			"cluster as a new node. If you give it the mesh.conf of a cluster with the same name instead of\n" +
			"an invitation, it starts as a removed node until you run `keepmesh cluster reset`.\n" +
			"\nThe last member keeps serving as a plain VRRP router, with the active version as its\n" +
			"keepalived.conf. In a container and for a named witness, the command only prints the steps\n" +
			"and exits with 1.\n" +
			"\n" + turnHelp + voterWaitHelp +
			"\nIt shows its plan and asks first. If a step fails, run it again. Also run it again if the\n" +
			"cluster's addresses have been written back into keepalived.conf.",
		Example: "  keepmesh cluster leave",
		RunE: func(cmd *cobra.Command, _ []string) error {
			d.cmd, d.out = cmd, cmd.OutOrStdout()
			return d.run()
		},
	}
	f := cmd.Flags()
	f.BoolVarP(&d.yes, "yes", "y", false, "do not ask for confirmation")
	f.BoolVar(&d.force, "force", false, "leave even without a majority or a running daemon, or if an address loses its holder; implies --yes")
	f.StringVar(&d.given.MeshFile, "mesh", "", "mesh.conf, if the daemon is not running (default "+config.DefaultMeshFile+")")
	f.StringVarP(&d.given.OwnFile, "file", "f", "", "keepalived.conf, if the daemon is not running (default: the one that it ran last)")
	return cmd
}

// departure is one run of `cluster leave`.
type departure struct {
	cmd        *cobra.Command
	out        io.Writer
	yes, force bool
	given      leave.Given

	host    *leave.Host
	service leavingService
	status  *status.Status // nil unless a daemon runs with a mesh
	turn    turn           // zero unless a daemon runs with a mesh
}

func (d *departure) run() error {
	err := d.inspect()
	if errors.Is(err, leave.ErrNoCluster) {
		return d.reportDone(err.Error() + ", so nothing was changed")
	}
	if err != nil {
		return err
	}
	var act func() error
	propose := func() (p proposal, err error) {
		p, act, err = d.decide()
		return p, err
	}
	if d.given.Daemon.Cluster == "" {
		err = agree(propose)
	} else {
		d.turn, err = agreeInTurn(d.cmd, client.TurnRequest{Command: client.TurnOfLeave, Force: d.force}, d.yes || d.force, propose)
	}
	if err != nil {
		return err
	}
	defer d.turn.release()
	return act()
}

// decide returns what the host would do in the present state of its cluster, and the function that does it.
func (d *departure) decide() (p proposal, act func() error, err error) {
	if err := d.readStatus(); err != nil {
		return p, nil, err
	}
	facts, err := d.host.Facts(d.nodeName(), d.status)
	if err != nil {
		return p, nil, err
	}
	plan, err := leave.Decide(&facts, d.force)
	switch {
	case err != nil:
		return p, nil, err
	case plan.Action == leave.Finish:
		return p, func() error { return d.finish(plan.Warnings) }, nil
	case plan.Action == leave.ContinueAlone:
		return d.proposeAlone(&facts.Export), func() error { return d.continueAlone(&facts.Export) }, nil
	}
	return d.propose(d.retirementSteps(&facts, &plan), plan.Warnings), func() error { return d.retire(&facts, plan) }, nil
}

// reportDone prints the result for a daemon that is in no cluster. If the command is meant for the whole
// host, it fails while a named witness is a member.
func (d *departure) reportDone(result string) error {
	isAboutHost := isUsualRunDir(d.given.RunDir) && d.given.MeshFile == ""
	if witnesses := namedWitnesses(); isAboutHost && len(witnesses) > 0 {
		return witnessSteps(d.out, witnesses...)
	}
	fmt.Fprintln(d.out, result)
	return nil
}

// inspect finds the daemon and its files, and refuses hosts on which the command must change nothing.
func (d *departure) inspect() (err error) {
	g := &d.given
	g.RunDir = runDir(d.cmd)
	if name := cmp.Or(cluster.WitnessAt(g.RunDir), cluster.WitnessAt(g.MeshFile)); name != "" {
		return witnessSteps(d.out, cluster.Witness{Name: name})
	}
	g.Daemon, err = newClient(d.cmd).Files(d.cmd.Context())
	isStopped := errors.Is(err, client.ErrNoDaemon) && !launch.Occupied(g.RunDir)
	switch {
	case isStopped && g.MeshFile == "" && !isUsualRunDir(g.RunDir):
		return fmt.Errorf("no daemon runs in %s; name its mesh.conf with --mesh", g.RunDir)
	case !isStopped && err != nil:
		return err
	case !isStopped && g.Daemon.MeshFile == "":
		return leave.ErrNoCluster
	}
	if d.host, err = leave.Find(*g); err != nil {
		return err
	}
	if inContainer(g.Daemon.PID) || d.host.ReadOnlyDir() != "" {
		if err := d.readStatus(); err != nil {
			return err
		}
		return d.containerSteps()
	}
	if os.Geteuid() != 0 {
		return errors.New("this user may not stop the daemon or move its files; run the command as root")
	}
	if isStopped && launch.IsMeshInUse(d.host.MeshFile) {
		return fmt.Errorf("another daemon uses %s; name its run directory with --run-dir", d.host.MeshFile)
	}
	d.service, err = findService(d.host, g.Daemon.PID)
	return err
}

// electionTime is how long the command waits for a majority, which a node lacks for a moment after a start.
const electionTime = 5 * time.Second

func (d *departure) readStatus() error {
	if d.given.Daemon.Cluster == "" {
		return nil
	}
	c := daemon(d.cmd)
	awaitStatus(d.cmd.Context(), c, electionTime, func(s *status.Status) bool { return s.Quorum.Have || !d.host.IsMember(s) })
	s, err := c.StatusForDecision(d.cmd.Context())
	d.status = &s
	return err
}

func (d *departure) nodeName() string {
	if d.status != nil {
		return d.status.Node
	}
	return termtext.Line(d.host.Mesh.NodeName)
}

// propose returns the proposal that prints a plan, and asks whether to carry it out.
func (d *departure) propose(steps, warnings []string) proposal {
	var plan strings.Builder
	fmt.Fprintf(&plan, "%s leaves the cluster %s:\n", d.nodeName(), termtext.Line(d.host.Mesh.ClusterName))
	for n, step := range steps {
		fmt.Fprintf(&plan, "%d. %s.\n", n+1, termtext.Line(step))
	}
	for _, warning := range warnings {
		fmt.Fprintln(&plan, "warning: "+termtext.Line(warning))
	}
	fmt.Fprintln(&plan, "Nothing is deleted. If configuration management writes these files, take this host out of its inventory.")
	return proposal{plan.String(), func() error {
		fmt.Fprint(d.out, plan.String())
		if d.yes || d.force {
			return nil
		}
		if ok, err := ask(d.cmd, "Leave the cluster?"); !ok {
			return cmp.Or(err, errors.New("nothing was changed"))
		}
		return nil
	}}
}

// unfinished is the error of a step after the first change.
func unfinished(err error) error {
	return fmt.Errorf("this host has not finished leaving (%w); fix that and run the same command again", err)
}

// proposeAlone describes continueAlone.
func (d *departure) proposeAlone(export *leave.Export) proposal {
	h := d.host
	var steps, warnings []string
	if export.Text != "" {
		steps = append(steps, "Write the active configuration to "+h.OwnFile+", and keep any previous file")
	}
	steps = append(steps, "Set aside "+h.MeshFile+", the key and the state in "+h.Mesh.DataDir,
		"Continue as a plain VRRP router, because this is the last member. No address moves")
	if len(export.Omitted) > 0 {
		warnings = append(warnings, "these settings need a cluster and are left out: "+strings.Join(export.Omitted, ", "))
	}
	return d.propose(steps, warnings)
}

// continueAlone makes the last member a plain VRRP router. A running daemon keeps its addresses.
func (d *departure) continueAlone(export *leave.Export) error {
	h := d.host
	if export.Text != "" {
		if err := h.WriteOwnFile(d.out, export.Text); err != nil {
			return unfinished(err)
		}
	}
	if err := h.SetMeshFileAside(d.out); err != nil {
		return unfinished(err)
	}
	if err := d.endSession(); err != nil {
		return unfinished(err)
	}
	if err := h.SetStateAside(d.out); err != nil {
		return unfinished(err)
	}
	fmt.Fprintf(d.out, "The cluster has ended. This host is a plain VRRP router with %s.\n", termtext.Line(h.OwnFile))
	return nil
}

// endSession makes a running daemon continue without mesh.conf.
func (d *departure) endSession() error {
	if d.status == nil {
		return nil
	}
	c := daemon(d.cmd)
	reloaded, err := c.Reload(d.cmd.Context())
	if err != nil {
		return err
	}
	if reloaded.Refused != "" {
		return errors.New("the reload was refused: " + reloaded.Refused)
	}
	for _, mistake := range reloaded.Mistakes {
		fmt.Fprintln(d.out, "warning: "+mistake)
	}
	if _, ended := awaitStatus(d.cmd.Context(), c, wakeTime, func(s *status.Status) bool { return s.Cluster == "" }); !ended {
		return errors.New("the daemon is still in the cluster")
	}
	return nil
}

// finish handles a host whose mesh.conf was set aside earlier.
func (d *departure) finish(warnings []string) error {
	for _, warning := range warnings {
		fmt.Fprintln(d.out, "warning: "+warning)
	}
	if cluster.HasState(d.host.Mesh.DataDir) {
		if err := d.host.SetStateAside(d.out); err != nil {
			return unfinished(err)
		}
	}
	return d.reportDone("This host has left its cluster.")
}
