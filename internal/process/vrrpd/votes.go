package vrrpd

import (
	"fmt"
	"hash/fnv"
	"log/slog"
	"os"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/fencing"
	"github.com/keepmesh/keepmesh/internal/fencing/lease"
	"github.com/keepmesh/keepmesh/internal/fencing/timing"
	"github.com/keepmesh/keepmesh/internal/settings"
	"github.com/keepmesh/keepmesh/internal/util/safepath"
	"github.com/keepmesh/keepmesh/netif/plan"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
)

// votes sets up the speaker's leases: the voter's memory, the voters, and the options.
type votes struct {
	log          *slog.Logger
	speaker      *fencing.Speaker
	memory       lease.Memory // nil: this node has no mesh, and no vote
	private      *os.File     // backs memory if the run directory cannot; nil otherwise
	voters       lease.Set
	autoDuration time.Duration      // the lease duration that the stall history allows; 0: unknown
	slept        time.Duration      // the total suspend time when the leases were last checked
	speeds       []timing.PeerSpeed // the parts of a list received so far

	// See ipc.Voters.
	votersMayBeOld bool
	scope          uint64
}

func (v *votes) receiveVoters(m *ipc.Voters, cfg *settings.VRRP) {
	v.voters = lease.Set{Version: m.Version, Voters: m.Nodes}
	v.votersMayBeOld, v.scope = m.MayBeOld, m.Scope
	v.setPolicy(cfg)
}

func (v *votes) receiveSpeeds(part *ipc.Speeds) {
	if part.First {
		v.speeds = nil
	}
	for _, x := range part.List {
		v.speeds = append(v.speeds, timing.PeerSpeed{VRID: x.VRID, Address: x.Address, Speed: timing.Speed(x.Speed), Node: x.Node})
	}
	if part.Last {
		v.speaker.SetPeerSpeeds(v.speeds)
		v.speeds = nil
	}
}

// update applies the lease settings of a configuration, if it has a mesh.
func (v *votes) update(cfg *settings.VRRP) {
	if cfg.VotesFile == "" {
		return
	}
	if v.memory == nil {
		v.open(cfg.VotesFile, nil)
	}
	v.setPolicy(cfg)
}

// open maps the voter's memory. It is a shared file, so that the next vrrp process keeps this one's
// promises. If that is impossible, only `keepmesh restart` passes them on, in the file inherited.
// After a crash or a stop the next process then does not vote for a few seconds.
func (v *votes) open(path string, inherited *os.File) {
	var err error
	if v.private = inherited; inherited == nil {
		if v.memory, err = mapVotesAt(path); err != nil {
			v.log.Info("cannot keep votes across restarts, so this node will not vote for a few seconds after each", "err", err)
			if fd, err := unix.MemfdCreate("keepmesh-votes", unix.MFD_CLOEXEC); err == nil {
				v.private = os.NewFile(uintptr(fd), "votes")
			}
		}
	}
	if v.private != nil {
		v.memory, _ = mapVotes(v.private) // without it, the voter waits as after a reboot
	}
	if v.memory == nil {
		v.memory = make(lease.Memory, lease.MemoryWords)
	}
	v.slept = asleep()
	v.speaker.Quorum.EnableLeases(v.memory, machineBootID())
}

func (v *votes) setPolicy(cfg *settings.VRRP) {
	v.speaker.Quorum.SetPolicy(fencing.Policy{
		Voters: v.voters, Scope: v.scope, VotersMayBeOld: v.votersMayBeOld, HoldOnMeshLoss: cfg.KeepUnleased, AutoDuration: v.autoDuration,
		Standalone: cfg.Standalone,
	})
}

func mapVotesAt(path string) (lease.Memory, error) {
	f, err := safepath.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return mapVotes(f)
}

// mapVotes maps a file. It must be in tmpfs, or the loop could wait for a disk.
func mapVotes(f *os.File) (lease.Memory, error) {
	path := f.Name()
	var fs unix.Statfs_t
	if err := unix.Fstatfs(int(f.Fd()), &fs); err != nil {
		return nil, fmt.Errorf("checking the file system of %s: %w", path, err)
	}
	if t := uint32(fs.Type); t != unix.TMPFS_MAGIC && t != unix.RAMFS_MAGIC {
		return nil, fmt.Errorf("%s is not in memory (tmpfs)", path)
	}
	const size = lease.MemoryWords * 8
	if err := unix.Fallocate(int(f.Fd()), 0, 0, size); err != nil {
		return nil, fmt.Errorf("allocating %s: %w", path, err)
	}
	b, err := unix.Mmap(int(f.Fd()), 0, size, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	if err != nil {
		return nil, fmt.Errorf("mapping %s: %w", path, err)
	}
	return unsafe.Slice((*uint64)(unsafe.Pointer(unsafe.SliceData(b))), lease.MemoryWords), nil
}

// machineBootID returns a number that changes with each boot, after which stored instants are
// meaningless.
func machineBootID() uint64 {
	id, _ := os.ReadFile("/proc/sys/kernel/random/boot_id")
	h := fnv.New64a()
	h.Write(id)
	return h.Sum64()
}

// Leased implements fencing.Host.
func (p *process) Leased(id vrrp.InstanceID, until vrrp.Instant, grown bool) {
	i := p.lookup(id)
	if i == nil {
		return
	}
	p.noteSilence(speaker.Now(), i)
	i.leased = until
	p.silenceCheckAt = sooner(p.silenceCheckAt, until)
	p.gates.holder(i).OnlyMembers = p.speaker.Quorum.HasOnlyMembers(id)
	p.states.setLeaseEnd(i, until)
	if p.gates.stale && p.gates.lacks(i) { // the gate must know the addresses before they are added
		p.gates.update(&p.cfg, p.instances, p.planner)
	}
	p.gates.renewed(i)
	if grown && i.holding {
		p.tasks.Inline(func() { p.apply(p.planner.Grant(plan.ID(id))) })
		if added := i.awaits; len(added) > 0 {
			i.awaits = nil
			p.announce(i, added, max(i.cfg.Announce.Repeat, 1))
			p.speaker.Inject(&vrrp.AddressesAdded{Instance: id})
		}
	}
}

// Renewed implements fencing.Host.
func (p *process) Renewed(until func(vrrp.InstanceID) vrrp.Instant) {
	k, now := p.gates.deadlines(), speaker.Now()
	for _, i := range p.instances {
		if i == nil || !i.holding || !i.settings.Leases() || i.leased == 0 {
			continue
		}
		if end := until(i.id); end != 0 {
			if i.leaseExpired(now) {
				p.noteSilence(now, i)
			}
			i.leased = end
			p.states.setLeaseEnd(i, end)
			k.Renewed(p.gates.holder(i))
		}
	}
	k.Settle()
}

// reportAbility tells the speaker whether short leases are safe for this process.
func (v *votes) reportAbility(s *scheduling, g *gates) {
	if v.memory != nil {
		punctual, _ := s.isRealTime()
		v.speaker.SetAbility(timing.Ability{RealTime: punctual, Gated: g.whole && len(g.faults) == 0})
	}
}

// endAfterSuspend ends all leases after a suspend, which their clock has not counted. The gate has
// shut by itself.
func (v *votes) endAfterSuspend(asleep func() time.Duration) {
	if v.memory == nil {
		return
	}
	if slept := asleep(); slept-v.slept >= minDownInterval {
		v.slept = slept
		v.speaker.Quorum.HandleSuspend()
	}
}
