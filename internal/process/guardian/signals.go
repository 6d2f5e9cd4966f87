package guardian

import (
	"context"
	"fmt"
	"maps"
	"os"
	"os/signal"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"unsafe"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/restart"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
)

// dumps are the signals that request a dump file. requestSignals are all signals that request an
// action.
var (
	dumps = map[os.Signal]ipc.Dump{
		syscall.SIGUSR1: {Kind: ipc.DumpData}, syscall.SIGUSR2: {Kind: ipc.DumpStats},
		signalJSON: {Kind: ipc.DumpJSON}, signalStatsClear: {Kind: ipc.DumpStats, Clear: true},
	}
	requestSignals = append(slices.Collect(maps.Keys(dumps)), syscall.SIGHUP)
)

// Outlive keeps a starting process from being killed by request signals, or by SIGQUIT, which
// keepalived ignores. They are caught and not ignored, because scripts would inherit an ignored
// signal, and a shell cannot trap one.
func Outlive() {
	signal.Notify(make(chan os.Signal, 1), slices.Concat(requestSignals, []os.Signal{syscall.SIGQUIT})...)
}

// PassOn is Outlive for the children. It forwards dump signals to the guardian, since keepalived's
// children accept them too (Vyatta signals vrrp.pid). The signal that resets counters is not
// forwarded: signalling the whole service would produce a second dump with zeros.
func PassOn() {
	Outlive()
	asked, parent := make(chan os.Signal, len(dumps)), os.Getppid()
	signal.Notify(asked, slices.Collect(maps.Keys(dumps))...)
	go func() {
		for s := range asked {
			if n, ok := s.(syscall.Signal); ok && n != signalStatsClear && os.Getppid() == parent {
				// never to the process that adopts orphans
				_ = syscall.Kill(parent, n)
			}
		}
	}()
}

// Signals are the signals of the guardian. None is lost from Heed on.
type Signals struct {
	requests chan os.Signal
	// stops is never read, so it shows without delay whether a stop signal has arrived. It is
	// separate, because a full channel drops signals.
	stops chan os.Signal
	told  context.Context // ends at SIGTERM
}

// Heed is Outlive for the guardian. Call it first: until then, SIGTERM kills the process.
func Heed() *Signals {
	s := &Signals{requests: make(chan os.Signal, 16), stops: make(chan os.Signal, 1)}
	signal.Notify(s.stops, syscall.SIGTERM)
	s.told, _ = signal.NotifyContext(context.Background(), syscall.SIGTERM) // for the life of the process
	signal.Notify(s.requests, requestSignals...)
	Outlive()
	for number := range strings.SplitSeq(os.Getenv(restart.SignalsVariable), ",") {
		if n, err := strconv.Atoi(number); err == nil {
			s.request(syscall.Signal(n))
		}
	}
	os.Unsetenv(restart.SignalsVariable)
	return s
}

// request queues a request signal. If the queue is full, it has enough of them.
func (s *Signals) request(sig os.Signal) {
	select {
	case s.requests <- sig:
	default:
	}
}

// untilStop returns a context that ends at a stop signal. SIGINT is one if interruptible is set.
func (s *Signals) untilStop(interruptible bool) (context.Context, context.CancelFunc) {
	if !interruptible {
		signal.Ignore(syscall.SIGINT)
		return context.WithCancel(s.told)
	}
	signal.Notify(s.stops, syscall.SIGINT)
	return signal.NotifyContext(s.told, syscall.SIGINT)
}

// suspend prepares for an exec, which would drop a signal that is caught but not yet handled. It
// returns the pending requests, or errTold if a stop signal has arrived. Call restore if the process
// continues.
//
// Until the next guardian calls Heed, a stop signal kills the process and a request is ignored. The
// Go runtime unblocks both before any of our code runs, so they cannot be kept pending. The children
// stop in order if their guardian dies.
func (s *Signals) suspend() (pending []os.Signal, restore func(), err error) {
	const defaultAction, ignore = 0, 1 // SIG_DFL, SIG_IGN
	flush := make(chan os.Signal, 1)
	signal.Notify(flush, syscall.SIGTERM)
	previous := map[os.Signal]signalAction{}
	for _, sig := range []os.Signal{syscall.SIGTERM, syscall.SIGINT} {
		if !signal.Ignored(sig) {
			previous[sig] = swapAction(sig, signalAction{handler: defaultAction})
		}
	}
	for _, sig := range requestSignals {
		previous[sig] = swapAction(sig, signalAction{handler: ignore})
	}
	// The first call returns when every thread has left its signal handler; with cgo it does
	// nothing. The second returns when all caught signals are in their channels.
	_, _, _ = syscall.AllThreadsSyscall(syscall.SYS_GETPID, 0, 0, 0)
	signal.Stop(flush)
	for len(s.requests) > 0 {
		pending = append(pending, <-s.requests)
	}
	restore = func() {
		for sig, action := range previous {
			swapAction(sig, action)
		}
		for _, sig := range pending {
			s.request(sig)
		}
	}
	if len(s.stops) > 0 {
		err = errTold
	}
	return pending, restore, err
}

// signalAction is large enough for the kernel's struct sigaction, which starts with the handler on
// every architecture but MIPS.
type signalAction struct {
	handler uintptr
	rest    [4]uint64
}

// swapAction sets the action of a signal without the runtime's knowledge, and returns the previous
// one. os/signal would keep its own handler for SIGTERM, and drop signals that are on their way.
func swapAction(sig os.Signal, action signalAction) (previous signalAction) {
	const sigsetSize = 8
	number, _ := sig.(syscall.Signal)
	// It fails only for an invalid signal.
	_, _, _ = syscall.RawSyscall6(syscall.SYS_RT_SIGACTION, uintptr(number), uintptr(unsafe.Pointer(&action)), uintptr(unsafe.Pointer(&previous)), sigsetSize, 0, 0)
	return previous
}

// signalNumbers formats signals for restart.SignalsVariable.
func signalNumbers(list []os.Signal) string {
	return strings.Join(xslices.Map(list, func(sig os.Signal) string { return fmt.Sprintf("%d", sig) }), ",")
}

// signalOf returns the name of the signal that ended a context of [signal.NotifyContext].
func signalOf(told context.Context) string {
	return strings.TrimSuffix(context.Cause(told).Error(), " signal received")
}
