package cluster

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/push/versionlog"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
)

// lossError lists the addresses that a host would lose by joining.
type lossError []netip.Addr

func (e lossError) Error() string {
	const maxListed = 20
	list := strings.Join(xslices.Map(e[:min(len(e), maxListed)], netip.Addr.String), ", ")
	if len(e) > maxListed {
		list += fmt.Sprintf(" and %d more", len(e)-maxListed)
	}
	return "no node would hold " + list + ", because this host would stop running its own file and the cluster has no such address"
}

// checkKeepsAddresses returns a lossError if the joining host has addresses that no node would have
// afterwards. A new member runs the cluster's version if there is one, and a witness holds nothing.
func (m *Member) checkKeepsAddresses(ctx context.Context, n *joinRequest, role config.Role) error {
	if len(n.Addresses) == 0 {
		return nil
	}
	model, pushed, err := m.pushedTo(n.Name)
	if err != nil || (!pushed && role != config.Witness) {
		return err
	}
	kept := map[netip.Addr]bool{}
	s := m.proc.Status(ctx)
	for i := range xslices.Refs(s.Instances) {
		for _, vip := range slices.Concat(i.Addresses(), i.OtherVIPs) {
			kept[bareAddress(vip)] = true
		}
	}
	if role != config.Witness && model != nil {
		for _, i := range model.Instances {
			for _, a := range i.Addresses() {
				kept[a.Prefix.Addr()] = true
			}
		}
	}
	if lost := slices.DeleteFunc(slices.Clone(n.Addresses), func(a netip.Addr) bool { return kept[a] }); len(lost) > 0 {
		return lossError(lost)
	}
	return nil
}

// pushedTo returns the cluster's version as a new member would read it, if there is one. The model is nil if
// that member cannot use the version.
func (m *Member) pushedTo(name string) (model *config.Config, exists bool, err error) {
	h, _, err := versionlog.Read(m.raft)
	entry, exists := h.Entry(h.Kept)
	if err != nil || !exists {
		return nil, false, err
	}
	text, err := versionlog.Text(m.raft, &entry)
	if err != nil {
		return nil, false, err
	}
	model, _ = config.Load(text, config.Options{NodeID: config.ReadingID(text, name, "")})
	return model, true, nil
}

// bareAddress returns the address of a virtual address as status writes it, or the zero value.
func bareAddress(vip string) netip.Addr {
	text, _, _ := strings.Cut(vip, "/")
	a, _ := netip.ParseAddr(text)
	return a
}
