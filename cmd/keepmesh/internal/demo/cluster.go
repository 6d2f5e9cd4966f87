package demo

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/lab"
	"github.com/keepmesh/keepmesh/lab/script"
)

const (
	// pushedName is the file that the demo pushes.
	pushedName = "/etc/keepalived/new.conf"
	// brokenCheck probes a port on which nothing listens.
	brokenCheck = "vrrp_script chk_web {\n    url tcp://127.0.0.1:81\n    interval 0.5\n}\n"
)

// fencedLines are the settings of the pushed instance.
var fencedLines = []string{"nopreempt", "advert_transport udp", "fencing_policy quorum", "failover_speed quick"}

// seedList replaces the pair by three nodes that have no configuration besides mesh.conf.
func (d *demo) seedList(ctx context.Context) {
	d.title("2. Three new nodes join by a seed list, in a network without multicast")
	d.tell("Each node has the cluster's key, and this in mesh.conf:")
	d.screen.quote(seedLines(demoNodes))
	pair := d.nodes
	d.nodes = nil
	script.Check(pair.lab.Close())
	took := d.form(ctx, demoNodes, withoutMulticast, func(demoNode) string { return "" })
	d.screen.print(sceneIndent, styleGood, fmt.Sprintf("lb1, lb2 and lb3 found each other and elected a leader in %.1f s.", took.Seconds()))
}

// push configures all nodes from lb1, and then tries a version with an error.
func (d *demo) push(ctx context.Context) {
	d.title("3. One push configures all three")
	conf := demoConf(fencedLines...)
	d.screen.quote(conf)
	d.tell("lb1# keepmesh config push --yes new.conf")
	if output, ok := d.pushConf(ctx, conf); !ok {
		d.fail("the push failed", errors.New(output))
	}
	var holder int
	d.await(ctx, "no node took the address", func() bool {
		holder = d.soleHolder()
		return holder >= 0
	})
	name := demoNodes[holder].name
	d.promise(d.allRun(ctx, 1), lab.Report{}, "All three nodes run version 1, and %s holds the address.", name)

	fmt.Fprintln(d.out)
	d.tell("A second push adds a health check with the wrong port.")
	s := d.measure(ctx)
	defer s.end()
	pushed := s.mark("pushed")
	output, accepted := d.pushConf(ctx, brokenCheck+demoConf(slices.Concat(fencedLines, []string{"track_script {", "chk_web", "}"})...))
	took := s.mark("push ended") - pushed
	script.Check(dwell(ctx, d.timing.after))
	r := script.Must(s.end())
	lines := strings.Split(strings.TrimSpace(output), "\n")
	d.screen.quote(lines[len(lines)-1])
	rolledBack := !accepted && strings.Contains(output, "rolled back") && d.allRun(ctx, 1)
	d.promise(rolledBack && onlyHolder(r, name), r, "It was rolled back after %s s, and %s served throughout.", seconds(took), name)
}

// pushConf pushes a configuration from lb1.
func (d *demo) pushConf(ctx context.Context, conf string) (output string, succeeded bool) {
	script.Check(d.nodes.hosts[0].WriteFile(pushedName, 0o644, []byte(conf)))
	return d.command(ctx, 0, "config", "push", "--yes", pushedName)
}

// allRun reports whether every node runs a version of the configuration, now or soon.
func (d *demo) allRun(ctx context.Context, version uint64) bool {
	err := d.wait(ctx, func() bool {
		for i := range demoNodes {
			if s := d.ask(ctx, i); s == nil || s.Config.Version != version {
				return false
			}
		}
		return true
	})
	script.Check(ctx.Err())
	return err == nil
}

// cutOff drops every frame between one node and the others. The client still reaches all of them.
func (t *trio) cutOff(ctx context.Context, name string) *lab.Fault {
	var paths []lab.Path
	for _, n := range t.members {
		if n.name != name {
			paths = append(paths, lab.Between(name, n.name)...)
		}
	}
	return script.Must(t.lab.DropAll(ctx, paths...))
}

// partition cuts the holder off from the other nodes, which makes two holders without fencing.
func (d *demo) partition(ctx context.Context) {
	d.awaitOther(ctx)
	holder := d.soleHolder()
	if holder < 0 {
		d.fail("the partition cannot begin", errors.New("the address has no single holder"))
	}
	name := demoNodes[holder].name
	d.within(ctx, (holder+1)%len(demoNodes))
	d.title(fmt.Sprintf("4. Split-brain: %s, the holder, is cut off from the other nodes", name))
	d.tell("The client still reaches all three.")
	other := d.startOther(ctx, "cut off", d.timing.blocked, func(t *trio) (undo func()) {
		fault := t.cutOff(ctx, demoNodes[0].name)
		return func() { script.Check(fault.Undo()) }
	})
	s := d.measure(ctx)
	defer s.end()
	cut := s.mark("cut off")
	d.nodes.cutOff(ctx, name)
	script.Check(dwell(ctx, d.timing.blocked))
	var successor int
	d.await(ctx, "no other node took over", func() bool {
		successor = d.soleHolder()
		return successor >= 0 && successor != holder
	})
	r := script.Must(s.end())
	d.promise(r.DualMS == 0, r, "The address went silent on %s before %s took it.\nTwo holders for %d ms, no holder for %s ms.",
		name, demoNodes[successor].name, r.DualMS, ms(r.Window(cut, r.To).LongestOutage))
	if theirs, ok := <-other; ok {
		fmt.Fprintln(d.out)
		d.tell("keepalived with unicast_peer, when its holder is cut off in the same way:")
		d.screen.replay(demoNodes, theirs, theirs.Marks[0].At-d.timing.before)
		d.screen.print(sceneIndent, styleBad, fmt.Sprintf("Two holders for %s ms of the %s s that the partition lasted.",
			ms(time.Duration(theirs.DualMS)*time.Millisecond), seconds(d.timing.blocked)))
	}
}
