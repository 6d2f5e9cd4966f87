package control

import (
	"context"
	"os/user"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/notify"
	"github.com/keepmesh/keepmesh/internal/notify/mail"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/settings"
)

// mailService sends alert mails.
type mailService struct {
	*mail.Queue
	p *process
}

func newMail(p *process) *mailService { return &mailService{mail.New(mail.Options{Log: p.log}), p} }

func (s *mailService) service() host.Service {
	return host.Service{Name: "mail", HandOver: s.p.ends("mail", s.stop), Prepare: s.prepare, Stop: s.stop, StopInBackground: true}
}

func (s *mailService) prepare(o *host.Offer) (apply func(), err error) {
	cfg := queueConfig(&o.Config.Mail)
	return func() { s.Apply(cfg) }, nil
}

func queueConfig(set *settings.Mail) mail.Config {
	cfg := mail.Config{Server: set.Server, Timeout: set.Timeout, Helo: set.Helo, From: set.From, To: set.To}
	if cfg.From == "" {
		name := "root"
		if u, err := user.Current(); err == nil {
			name = u.Username
		}
		cfg.From = name + "@" // the queue appends the host name
	}
	return cfg
}

// sender returns the function that mails a state change. The same state is not mailed twice in a
// row, such as BACKUP before and after a FAULT that no_email_faults suppresses.
func (s *mailService) sender(set *settings.Mail) func(notify.Change) {
	mailed := map[notify.Object]string{}
	return func(c notify.Change) {
		object := notify.Object{Kind: c.Kind, Name: c.Name}
		if set.NoFaults && c.State == notify.Fault || mailed[object] == c.State {
			return
		}
		if m, ok := mail.VRRP(set.RouterID, c.Kind == ipc.Group, c.Name, c.State); ok {
			mailed[object] = c.State
			s.Send(m)
		}
	}
}

func (s *mailService) stop() {
	ctx, cancel := context.WithTimeout(context.Background(), host.FlushTimeout)
	defer cancel()
	s.Close(ctx)
}
