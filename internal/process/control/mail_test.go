package control

import (
	"net"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/notify"
	"github.com/keepmesh/keepmesh/internal/notify/mail"
	"github.com/keepmesh/keepmesh/internal/settings"
	"github.com/keepmesh/keepmesh/internal/settings/translate"
)

// A relay that accepts the connection and stays silent times out after smtp_connect_timeout, and is
// retried.
func TestSilentRelayTimesOutAndIsRetried(t *testing.T) {
	t.Parallel()
	relay, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer relay.Close()
	calls := make(chan net.Conn, 8)
	go func() {
		for {
			c, err := relay.Accept()
			if err != nil {
				return
			}
			calls <- c // open, and silent
		}
	}()
	file := filepath.Join(t.TempDir(), "keepalived.conf")
	text := "global_defs {\n smtp_connect_timeout 1\n smtp_server 127.0.0.1 " + strconv.Itoa(relay.Addr().(*net.TCPAddr).Port) +
		"\n notification_email {\n  ops@example.org\n }\n}\n"
	if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	c, _ := config.Load(config.File(file), config.Options{})
	queue := mail.New(mail.Options{Retry: time.Millisecond})
	cfg := queueConfig(new(translate.Control(c, nil, "n").Mail))
	if cfg.Timeout != time.Second {
		t.Errorf("the queue's timeout is %s, want that of smtp_connect_timeout", cfg.Timeout)
	}
	queue.Apply(cfg)
	queue.Send(mail.Message{Subject: "x"})
	for n := range 2 {
		select {
		case <-calls:
		case <-time.After(time.Minute):
			t.Fatalf("no further connection after %d", n)
		}
	}
}

func TestRepeatedStateIsNotMailedAgain(t *testing.T) {
	t.Parallel()
	s := &mailService{Queue: mail.New(mail.Options{})}
	set := &settings.Mail{Server: "127.0.0.1:1", Timeout: time.Second, To: []string{"ops@example.org"}, NoFaults: true}
	s.Apply(queueConfig(set))
	tell := s.sender(set)
	for _, state := range []string{notify.Backup, notify.Fault, notify.Backup, notify.Master, notify.Backup} {
		tell(notify.Change{Name: "VI_1", State: state})
	}
	if got := s.Stats().Waiting; got != 3 {
		t.Errorf("%d mails wait for the relay, want BACKUP, MASTER and BACKUP", got)
	}
}
