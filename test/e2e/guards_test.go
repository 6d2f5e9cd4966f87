package e2e

import (
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/net/ipv4"

	"github.com/keepmesh/keepmesh/lab"
	"github.com/keepmesh/keepmesh/lab/damage"
	"github.com/keepmesh/keepmesh/lab/testnet"
)

// sniff returns the payload of the next datagram that a host receives on a UDP port.
func (w *world) sniff(h *lab.Host, port int) []byte {
	w.t.Helper()
	raw, err := h.ListenPacket("ip4:udp", "0.0.0.0")
	if err != nil {
		w.t.Fatal(err)
	}
	defer raw.Close()
	_ = raw.SetReadDeadline(time.Now().Add(time.Minute))
	const headerSize = 8
	for packet := make([]byte, 2048); ; {
		n, _, err := raw.ReadFrom(packet)
		if err != nil {
			w.t.Fatalf("no datagram on port %d: %v", port, err)
		}
		if n > headerSize && int(packet[2])<<8|int(packet[3]) == port {
			return packet[headerSize:n]
		}
	}
}

// sendDamaged sends each damaged copy of a message from its own socket.
func (w *world) sendDamaged(from *lab.Host, network, address string, message []byte) {
	w.t.Helper()
	for damaged := range damage.Copies(message) {
		conn, err := from.DialContext(w.t.Context(), network, address)
		if err != nil {
			w.t.Fatalf("before %q: %v", damaged, err)
		}
		_ = ipv4.NewConn(conn).SetTTL(255) // as BFD demands
		_, _ = conn.Write(damaged)
		if tcp, ok := conn.(*net.TCPConn); ok {
			_ = tcp.CloseWrite()
			_, _ = io.Copy(io.Discard, tcp)
		}
		conn.Close()
	}
}

func TestDamagedTrafficOnEveryPortIsQuiet(t *testing.T) {
	t.Parallel()
	const advertPort, bfdPort = 7950, 3784
	f := newFleet(t, fleetOptions{
		nodes: 2,
		conf: func(n int, text string) string {
			bfd := fmt.Sprintf("bfd_instance B1 {\n neighbor_ip 10.7.0.%d\n min_rx 500\n min_tx 500\n}\n", 3-n)
			return bfd + edit(t, text, "state BACKUP", fmt.Sprintf("advert_transport udp %d", advertPort))
		},
		mesh: func(_ int, text string) string {
			return edit(t, text, "    data_dir", "probe_listen 0.0.0.0:"+probePort+"\n metrics_listen 0.0.0.0:7981\n data_dir")
		},
	})
	holder, backup := f.node(1), f.node(2)
	f.start(holder)
	f.start(backup)
	f.holds(fleetVIP, "n1")
	f.withoutAlarms(holder)
	countLines := func() int { return strings.Count(holder.proc.Output()+backup.proc.Output(), "\n") }
	linesBefore := countLines()

	other := f.hostNamed("client")
	request := []byte("GET /healthz HTTP/1.0\r\n\r\n")
	for _, port := range []string{"7946", "7981", probePort} {
		f.sendDamaged(other, "tcp", "10.7.0.1:"+port, request)
	}
	f.sendDamaged(holder.Host, "tcp", "127.0.0.1:7980", request)
	advert := f.sniff(backup.Host, advertPort)
	f.sendDamaged(other, "udp", "10.7.0.2:7946", f.sniff(backup.Host, 7946))
	f.sendDamaged(other, "udp", fmt.Sprint("10.7.0.2:", bfdPort), f.sniff(backup.Host, bfdPort))
	f.sendDamaged(other, "udp", fmt.Sprint("10.7.0.2:", advertPort), advert)
	f.sendDamaged(other, "udp", "10.7.0.2:7947", advert)

	s := f.cluster(backup, "count the dropped datagrams", func(s *statusOf) bool { return len(s.Refused) > 0 })
	if s.Code() != 0 {
		t.Errorf("status has the alarms %q", s.Warnings)
	}
	f.pass(f.down(2))
	f.stayedMaster(holder.proc)
	if strings.Contains(backup.proc.Output(), "Entering MASTER") {
		t.Error("the backup has taken over")
	}
	if added := countLines() - linesBefore; added > 8 {
		t.Errorf("the logs have %d more lines", added)
	}
}

// An application's user owns the directory of every file that the daemon writes or watches.
func TestLinksOfALocalUserExposeNothing(t *testing.T) {
	t.Parallel()
	const files = `global_defs {
    reload_file /run/app/reloading
    reload_time_file /run/app/time
    reload_check_config /run/app/check.log
    config_save_dir /run/app/dir
    state_dump_file /run/app/dir/secret
    notify_fifo /run/app/dir/fifo
}
track_file weight {
    file /run/app/weight
    init_file 0 overwrite
}
`
	f := newFleet(t, fleetOptions{nodes: 1, plain: true, advert: fast})
	m := f.node(1)
	const secret = "271828-is-the-password"
	f.shell(m.Host, "mkdir -m 700 /run/app /run/private")
	f.write(m.Host, "/run/private/secret", 0o600, secret)
	if code, text := f.code(m.Host, "chown", "54321", "/run/app"); code != 0 {
		testnet.Missing(t, "only root can act as another user", errors.New(text))
	}
	const plant = "cd /run/app; ln -sfn ../private dir; for name in reloading time check.log weight daemon.log; do ln -sfn ../private/secret $name; done"
	f.shell(m.Host, plant)
	p := f.keepmesh(m.Host, files+edit(t, m.conf, "state BACKUP", "track_file {\n weight\n }"), "--log-file=/run/app/daemon.log")
	f.holds(fleetVIP, "n1")
	f.shell(m.Host, plant)
	f.signal(p, syscall.SIGUSR1)
	f.cli(m, "reload")
	for _, path := range []string{"daemon.log", "weight", "time", "reloading", "check.log", "dir", "dir/secret", "dir/fifo"} {
		f.says(p, "/run/app/"+path+"[: ].*a link that another user controls")
	}
	if left := f.shell(m.Host, "cd /run/private; ls -A; cat secret"); strings.TrimSpace(left) != "secret\n"+secret {
		t.Errorf("root's directory has %q", left)
	}
	_, status := f.cli(m, "explain", fleetName)
	if text := p.Output() + status; strings.Contains(text, secret[:6]) {
		t.Errorf("a message has the secret:\n%s", text)
	}
}

func TestVoterWithAnotherCAAddsNoTolerance(t *testing.T) {
	t.Parallel()
	ca, nextYear := newAuthority(t), time.Now().AddDate(1, 0, 0)
	f := newFleet(t, fleetOptions{advert: fast, mesh: withOwnCertificates(t)})
	for _, m := range f.nodes {
		f.give(m, ca, nextYear)
	}
	f.startAll()
	odd := f.node(3)
	f.give(odd, newAuthority(t), nextYear)
	f.signal(odd.proc, syscall.SIGHUP)
	f.cluster(f.node(1), "count two voters", func(s *statusOf) bool {
		return s.Quorum.Have && s.Quorum.FailureTolerance == 0 && memberStatus(s, "n3") == "suspect"
	})
	f.give(odd, ca, nextYear)
	f.signal(odd.proc, syscall.SIGHUP)
	f.cluster(f.node(1), "count three voters again", func(s *statusOf) bool { return s.Quorum.FailureTolerance == 1 })
}

// A rotation closes all streams between the members, also those that a push is using.
func TestPushOutlastsAKeyRotation(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{})
	f.startAll()
	f.pushed(f.node(1), pushText(""), "--now")
	rotated := make(chan int, 1)
	go func() {
		code, _ := f.cli(f.node(3), "cluster", "keys", "rotate")
		rotated <- code
	}()
	f.pushed(f.node(2), pushText("", second+"/24"), "--watch", "4s")
	if code := <-rotated; code != 0 {
		t.Errorf("the rotation exits with %d", code)
	}
	f.version(f.node(3), 2)
	f.withoutAlarms(f.node(1))
}
