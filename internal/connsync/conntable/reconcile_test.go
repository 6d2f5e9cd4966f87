package conntable

import (
	"net/netip"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lvs"
)

func never(netip.Addr) bool { return false }

// backupWithACopy returns a backup that has received one open connection.
func backupWithACopy() *Table {
	table := newTable(10, Backup)
	table.Receive(0, &Batch{Changes: conn(1, TCPEstablished)}, trusted)
	return table
}

func TestHolderWaitsBeforeItWithdrawsForAnAbsentServer(t *testing.T) {
	const left = time.Minute
	for name, movedAt := range map[string]time.Duration{"settled": 0, "the address has just arrived": left + time.Second} {
		table := newTable(10, Holder)
		table.Report(0, conn(1, TCPEstablished))
		table.SetServices(allOurs(&lvs.Table{Entries: []lvs.Entry{{Key: lvs.AddrKey(lvs.TCP, service.Addr(), 0)}}}))
		table.Reconcile(left, &Observation{At: left})
		table.RolesChanged(movedAt)
		due := max(left, movedAt) + 5*time.Second
		if diff := table.Reconcile(due-1, &Observation{At: due - 1}); !diff.IsPending || len(table.Open()) != 1 {
			t.Errorf("%s: got %+v before the delay has passed, want a pending withdrawal", name, diff)
		}
		if diff := table.Reconcile(due, &Observation{At: due}); len(diff.Withdrawn) != 1 || len(table.Open()) != 0 {
			t.Errorf("%s: got %+v after the delay, want a withdrawal", name, diff)
		}
	}
}

func TestCopiesThatTheKernelLacksAreFedAgain(t *testing.T) {
	for active, want := range []int{1, 0} {
		table := backupWithACopy()
		counters := map[Server]Counters{}
		for server := range table.services.destinations {
			counters[server] = Counters{Active: active}
		}
		diff := table.Reconcile(time.Second, &Observation{At: time.Second, Counters: counters})
		if len(diff.Feed) != want || diff.Lacking[service.Addr()] != want {
			t.Errorf("with %d in the kernel: got %+v, want %d entries fed", active, diff, want)
		}
	}
}

func TestOnlyAHolderWithdraws(t *testing.T) {
	withdrawal := &Batch{Changes: []Entry{conn(1, TCPEstablished)[0].withdrawal()}}
	table := backupWithACopy()
	if fed := table.Receive(time.Second, withdrawal, Sender{Holds: never, FillsGaps: always}); len(fed) != 0 {
		t.Errorf("from another backup: the kernel gets %x, want nothing", fed)
	}
	if fed := table.Receive(time.Second, withdrawal, trusted); len(fed) != 1 {
		t.Errorf("from the holder: the kernel gets %x, want the withdrawal", fed)
	}
}

func TestFullCopyRemovesOnlyItsSendersEntries(t *testing.T) {
	table := backupWithACopy()
	if fed := table.EndRound(time.Second, table.BeginRound(), never); len(fed) != 0 {
		t.Errorf("from the holder of another address: the kernel gets %x, want nothing", fed)
	}
	if fed := table.EndRound(time.Second, table.BeginRound(), always); len(fed) != 1 {
		t.Errorf("from the holder: the kernel gets %x, want a withdrawal", fed)
	}
}

// The kernel neither flushes nor counts a connection that was copied while its server was absent. A
// holder withdraws it when the server returns, and only an audit can show that it is still there.
func TestAuditRestoresAConnectionThatWasJustWithdrawn(t *testing.T) {
	table := newTable(10, Holder)
	inKernel := conn(1, TCPEstablished)
	table.Report(0, inKernel)
	now := time.Second
	added := map[Server]time.Duration{}
	for server := range table.services.destinations {
		added[server] = now
	}
	needsAudit := table.Reconcile(now, &Observation{At: now, Added: added, Flushes: true}).NeedsAudit
	if open := table.Open(); len(open) != 0 {
		t.Fatalf("the table has %v after the server's return, want a withdrawal", open)
	}
	for audits := 0; needsAudit; audits++ {
		if audits == 2 {
			t.Fatal("the audits do not end")
		}
		_, needsAudit = table.Audit(now, &Listing{Began: now, Entries: inKernel, IsMirrored: never})
		now += settleTime
	}
	if open := table.Open(); open[service.Addr()] != 1 {
		t.Errorf("the table has %v after the audits, want the kernel's connection", open)
	}
}
