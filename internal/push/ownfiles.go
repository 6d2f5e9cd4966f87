package push

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/daemon/versions"
	"github.com/keepmesh/keepmesh/internal/push/configstore"
	"github.com/keepmesh/keepmesh/internal/push/effects"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/atomicfile"
	"github.com/keepmesh/keepmesh/internal/util/clock"
	"github.com/keepmesh/keepmesh/internal/util/safepath"
	"github.com/keepmesh/keepmesh/mesh"
)

// own returns the file that this node was started with, and its includes.
func (c *Pusher) own() (client.ConfigFile, error) {
	t := c.set.Text()
	out := client.ConfigFile{Node: c.set.Name}
	file := config.OwnFile(t.OwnFile)
	out.ID = t.Reads(file)
	cfg, problems := config.Load(file, config.Options{NodeID: out.ID})
	if cfg == nil {
		return out, errors.New(problems[0].String())
	}
	out.Edited = t.Version == 0 && configstore.Hash(&cfg.Bundle) != t.Hash
	var err error
	if out.Edited && t.Loaded != nil {
		out.Loaded, _ = versions.Pack(t.Loaded) // without it, the edited file stands in
	}
	if t.Altered != nil {
		out.Altered, _ = versions.Pack(t.Altered) // without it, the file stands in
	}
	out.Packed, err = versions.Pack(&cfg.Bundle)
	return out, err
}

// ownFile is own for any member, including this node.
func (c *Pusher) ownFile(ctx context.Context, n *mesh.Node) (f client.ConfigFile, err error) {
	if n.Name == c.set.Name {
		return c.own()
	}
	err = c.peers.call(ctx, n, "/v1/config/own", struct{}{}, &f)
	return f, err
}

// files returns the own files of all present nodes, except witnesses and skipped nodes.
func (c *Pusher) files(ctx context.Context, skip []string) ([]client.ConfigFile, error) {
	ctx, cancel := context.WithTimeout(ctx, checkTime)
	defer cancel()
	present, _, err := c.participants(skip)
	if err != nil {
		return nil, err
	}
	present = slices.DeleteFunc(present, func(n mesh.Node) bool { return n.Role == mesh.Witness })
	out, errs := make([]client.ConfigFile, len(present)), make([]error, len(present))
	var all sync.WaitGroup
	for n := range present {
		all.Go(func() {
			var err error
			if out[n], err = c.ownFile(ctx, &present[n]); err != nil {
				errs[n] = fmt.Errorf("%s has not sent its file, which the first push needs (%w); --skip %[1]s leaves it out", present[n].Name, err)
			}
		})
	}
	all.Wait()
	return out, errors.Join(errs...)
}

// survivorFiles is files for the survivor of a pair. It has the cached file of the peer, so that a
// first push keeps the peer's own settings.
func (c *Pusher) survivorFiles(skip []string) ([]client.ConfigFile, error) {
	own, err := c.own()
	if err != nil {
		return nil, err
	}
	files := []client.ConfigFile{own}
	peer, _ := c.set.Peer()
	if cached, err := readLastFile(c.lastFileOf(host.PlainID(peer.UUID))); err == nil && !slices.Contains(skip, peer.Name) {
		cached.Away = true
		files = append(files, cached.ConfigFile)
	}
	return files, nil
}

// lastFile is the cached copy of a member's own file. It lets commands describe a node that is down
// while each node runs its own file. It contains secrets, so only root can read it.
type lastFile struct {
	client.ConfigFile
	Hash string `json:"hash"` // as in the member's status
}

// Cached files are refreshed every learnEvery, and missing ones are fetched every LearnSoon. A
// large cluster fetches one file at a time, every learnCalmly.
const (
	learnEvery  = 5 * time.Minute
	LearnSoon   = 10 * time.Second
	learnCalmly = time.Minute
)

// learnFiles keeps the cached files current, and deletes those of removed members.
func (c *Pusher) learnFiles() {
	t := time.NewTicker(LearnSoon)
	defer t.Stop()
	for last := time.Now(); c.wait(nil, t.C); {
		t.Reset(LearnSoon)
		all := time.Since(last) >= learnEvery
		if all {
			last = time.Now()
			for uuid := range c.set.Store.State().Removed {
				_ = os.Remove(c.lastFileOf(host.PlainID(uuid))) // usually there is none
				c.hosts.forget(uuid)
			}
		}
		members := c.host.Members()
		rand.Shuffle(len(members), func(i, j int) { members[i], members[j] = members[j], members[i] })
		many := len(members) >= manyNodes
		c.hosts.refresh(c.life, members, all)
		for _, n := range members {
			_, err := os.Stat(c.lastFileOf(host.PlainID(n.UUID)))
			if err == nil && !all && (!many || rand.IntN(len(members)) > 0) {
				continue
			}
			if c.Learn(&n); many {
				t.Reset(learnCalmly)
				break
			}
		}
	}
}

func (c *Pusher) lastFileOf(id string) string { return lastFilePath(c.set.DataDir, id) }

func lastFilePath(dataDir, id string) string { return filepath.Join(dataDir, "last", id+".json") }

// Learn fetches and caches a member's file, unless the cached copy is current.
func (c *Pusher) Learn(n *mesh.Node) {
	if n.Role == mesh.Witness || c.host.ActiveConfig().Version > 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), checkTime)
	defer cancel()
	var report status.Node
	err := c.host.Call(ctx, n.Name, "/v1/node", nil, &report)
	if err != nil || report.Config.Version > 0 {
		return // retried later
	}
	name := c.lastFileOf(host.PlainID(n.UUID))
	if known, err := readLastFile(name); err == nil && known.Hash == report.Config.Hash && known.Node == n.Name {
		return
	}
	now := lastFile{Hash: report.Config.Hash}
	err = c.peers.call(ctx, n, "/v1/config/own", struct{}{}, &now.ConfigFile)
	if now.Edited {
		now.Hash = "" // the file may change again before it is loaded
	}
	now.AsOf = time.Now()
	var b []byte
	if err == nil {
		b, err = json.Marshal(&now)
	}
	if err == nil {
		err = safepath.MkdirAll(filepath.Dir(name), 0o700)
	}
	if err == nil {
		err = atomicfile.Write(name, b)
	}
	if err != nil {
		c.log.Debug("cannot store the configuration of a member", "node", n.Name, "err", err)
	}
}

func readLastFile(name string) (lastFile, error) {
	var f lastFile
	b, err := os.ReadFile(name)
	if err != nil {
		return f, err
	}
	return f, json.Unmarshal(b, &f)
}

const filesTime = 2 * time.Second // timeout for members that may already be down

// allFiles returns the files of the reachable members, and the cached files of the others.
func (c *Pusher) allFiles(ctx context.Context) ([]client.ConfigFile, error) {
	ctx, cancel := context.WithTimeout(ctx, filesTime)
	defer cancel()
	files, _ := c.files(ctx, nil) // the entry of an unreachable member has no name
	files = slices.DeleteFunc(files, func(f client.ConfigFile) bool { return f.Node == "" })
	here := map[string]bool{}
	for _, f := range files {
		here[f.Node] = true
	}
	away, err := c.awayFiles(here)
	return append(files, away...), err
}

// awayFiles returns the cached files of the members that are not in here.
func (c *Pusher) awayFiles(here map[string]bool) ([]client.ConfigFile, error) {
	var out []client.ConfigFile
	for _, n := range c.set.View().Nodes {
		if here[n.Name] || n.Role == mesh.Witness {
			continue
		}
		f, err := readLastFile(c.lastFileOf(host.PlainID(n.UUID)))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		f.Node, f.Away = n.Name, true
		out = append(out, f.ConfigFile)
	}
	slices.SortFunc(out, func(a, b client.ConfigFile) int {
		return cmp.Or(strings.Compare(a.Node, b.Node), b.AsOf.Compare(a.AsOf))
	})
	// A replaced machine leaves an older entry with the same name.
	return slices.CompactFunc(out, func(a, b client.ConfigFile) bool { return a.Node == b.Node }), nil
}

// differences compares the other nodes' configurations with this node's. Each is read with its own
// @id lines, and passwords and keys are hidden.
func (c *Pusher) differences(ctx context.Context) (client.ConfigDifferences, error) {
	out := client.ConfigDifferences{Node: c.set.Name, Others: []client.ConfigDifference{}}
	var members []mesh.Node
	for _, m := range c.set.View().Nodes {
		if m.Status == mesh.Alive && m.Role != mesh.Witness {
			members = append(members, m)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, filesTime)
	defer cancel()
	texts := map[string]config.Source{}
	for name, runs := range c.activeConfigs(ctx, members) {
		if runs.replied && runs.text != nil {
			texts[name] = runs.text
		}
	}
	out.AsOf = time.Now()
	models := map[string]*config.Config{}
	for node, text := range texts {
		models[node], _ = config.Load(text, config.Options{NodeID: c.readingID(node, text)})
	}
	own := models[out.Node]
	for _, node := range slices.Sorted(maps.Keys(models)) {
		if node == out.Node || own == nil || models[node] == nil {
			continue
		}
		d := client.ConfigDifference{Node: node, Changes: []config.Change{}}
		for _, change := range config.Diff(own, models[node]) {
			d.Changes = append(d.Changes, effects.Hidden(change))
		}
		out.Others = append(out.Others, d)
	}
	return out, nil
}

// A comparison is cached for diffCostFactor times its CPU time.
const diffCostFactor = 100

// diffCache keeps the last comparison, because large configurations are slow to compare, and status
// pages poll.
type diffCache struct {
	mu    sync.Mutex
	last  client.ConfigDifferences
	until time.Time
}

// get returns the comparison, with the arguments of commands only if the caller may see secrets.
func (d *diffCache) get(ctx context.Context, c *Pusher) (any, error) {
	out, err := d.current(ctx, c)
	if !host.MaySeeSecrets(ctx) {
		out.Others = slices.Clone(out.Others)
		for n := range out.Others {
			changes := slices.Clone(out.Others[n].Changes)
			for i := range changes {
				changes[i] = changes[i].WithoutArguments()
			}
			out.Others[n].Changes = changes
		}
	}
	return out, err
}

func (d *diffCache) current(ctx context.Context, c *Pusher) (client.ConfigDifferences, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if time.Now().Before(d.until) {
		return d.last, nil
	}
	var now client.ConfigDifferences
	var err error
	cost := clock.ProcessorTime(func() { now, err = c.differences(ctx) })
	if err == nil {
		d.last, d.until = now, time.Now().Add(diffCostFactor*cost)
	}
	return now, err
}
