package ipvs

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"sync/atomic"
	"time"

	moby "github.com/moby/ipvs"
	"github.com/sirupsen/logrus"
	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/lvs"
)

// libraryFamily is the number of the netlink family at the first use of moby/ipvs, which never
// resolves it again.
var libraryFamily atomic.Uint32

// openLibrary opens a handle. The first call runs modprobe, but does not depend on it.
func openLibrary(netNS string) (*moby.Handle, error) {
	logrus.SetOutput(io.Discard) // it would warn on a host without modprobe
	h, err := moby.New(netNS)
	if err != nil {
		return nil, fmt.Errorf("opening IPVS: %w", err)
	}
	// If it has failed to resolve the family, every call succeeds without an effect.
	if invalid := (&moby.Service{FWMark: 1}); h.IsServicePresent(invalid) {
		h.Close()
		return nil, errors.New("moby/ipvs has not found IPVS; run `keepmesh restart`")
	}
	return h, nil
}

// library calls f with a moby/ipvs handle, which it opens on first use, when the family is known to
// exist. moby/ipvs retries a receive forever, so f runs in its own goroutine, and a handle that times
// out is abandoned.
func (s *session) library(ctx context.Context, f func(*moby.Handle) error) error {
	libraryFamily.CompareAndSwap(0, uint32(s.family))
	if libraryFamily.Load() != uint32(s.family) {
		return errors.New("the module ip_vs was loaded again; run `keepmesh restart`")
	}
	if s.moby == nil {
		h, err := openLibrary(s.opt.NetNS)
		if err != nil {
			return err
		}
		s.moby = h
	}
	h, done := s.moby, make(chan error, 1)
	go func() { done <- f(h) }()
	ctx, cancel := context.WithTimeout(ctx, s.opt.Timeout)
	defer cancel()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		s.moby = nil
		return &connError{fmt.Errorf("waiting for IPVS: %w", ctx.Err())}
	}
}

// maxLibraryOps is how many services one call of Apply changes through moby/ipvs. It needs a round
// trip for each, so the rest of a larger change is sent in batches.
const maxLibraryOps = 256

var serviceMethods = map[lvs.OpKind]func(*moby.Handle, *moby.Service) error{
	lvs.OpNewService: (*moby.Handle).NewService,
	lvs.OpSetService: (*moby.Handle).UpdateService,
	lvs.OpDelService: (*moby.Handle).DelService,
}

// applyServices creates, changes and deletes the services at the start of ops, as far as the budget
// lasts, and returns their number. It stops before an operation that fails. The caller repeats that
// one with this package's codec, which also gets the kernel's explanation.
func (s *session) applyServices(ctx context.Context, ops []lvs.Op, budget *int) (done int, err error) {
	for ; s.opt.isKernel && done < len(ops) && *budget > 0; done++ {
		method := serviceMethods[ops[done].Kind]
		if method == nil {
			break
		}
		*budget--
		service := libraryService(ops[done].Service)
		err := s.library(ctx, func(h *moby.Handle) error { return method(h, service) })
		if err != nil {
			return done, onlyTimeout(err)
		}
		s.beat()
	}
	return done, nil
}

// onlyTimeout returns err if it leaves the result of an operation unknown, and nil for a refusal.
func onlyTimeout(err error) error {
	if _, isTimeout := errors.AsType[*connError](err); isTimeout {
		return err
	}
	return nil
}

func libraryService(s *lvs.Service) *moby.Service {
	netmask := s.Netmask
	if s.Family != lvs.IPv6 { // moby/ipvs sends it in the host's byte order
		netmask = native.Uint32(binary.BigEndian.AppendUint32(nil, netmask))
	}
	return &moby.Service{
		AddressFamily: uint16(s.Family), Address: s.Addr.AsSlice(), Protocol: uint16(s.Protocol), Port: s.Port, FWMark: s.FWMark,
		SchedName: s.Scheduler, PEName: s.Engine, Flags: uint32(s.Flags), Timeout: s.Timeout, Netmask: netmask,
	}
}

// applyByLibrary flushes the table or sets the timeouts. The kernel ignores a timeout of 0.
func (s *session) applyByLibrary(ctx context.Context, op *lvs.Op) error {
	if op.Kind == lvs.OpFlush {
		return s.library(ctx, (*moby.Handle).Flush)
	}
	c := &moby.Config{
		TimeoutTCP:    time.Duration(op.Timeouts.TCP) * time.Second,
		TimeoutTCPFin: time.Duration(op.Timeouts.TCPFin) * time.Second,
		TimeoutUDP:    time.Duration(op.Timeouts.UDP) * time.Second,
	}
	return s.library(ctx, func(h *moby.Handle) error { return h.SetConfig(c) })
}

// removeServices lists the kernel's services and deletes the selected ones.
func (s *session) removeServices(ctx context.Context, selected func(lvs.Key) bool) (removed int, err error) {
	listed := make(chan []*moby.Service, 1) // the call may outlive its timeout
	err = s.library(ctx, func(h *moby.Handle) error {
		services, err := h.GetServices()
		listed <- services
		return err
	})
	if err != nil {
		return 0, fmt.Errorf("listing the IPVS services: %w", err)
	}
	var errs []error
	for _, service := range <-listed {
		key := keyOf(service)
		if !selected(key) {
			continue
		}
		s.beat()
		switch err := s.library(ctx, func(h *moby.Handle) error { return h.DelService(service) }); {
		case err == nil:
			removed++
		case !errors.Is(err, unix.ESRCH): // ESRCH: it is already gone
			errs = append(errs, fmt.Errorf("removing the IPVS service %s: %w", key, err))
		}
		if ctx.Err() != nil {
			return removed, errors.Join(append(errs, ctx.Err())...)
		}
	}
	return removed, errors.Join(errs...)
}

func keyOf(s *moby.Service) lvs.Key {
	if s.FWMark == 0 {
		addr, _ := netip.AddrFromSlice(s.Address)
		return lvs.AddrKey(lvs.Protocol(s.Protocol), addr, s.Port)
	}
	if s.AddressFamily == unix.AF_INET6 {
		return lvs.MarkKey(s.FWMark, lvs.IPv6)
	}
	return lvs.MarkKey(s.FWMark, lvs.IPv4)
}
