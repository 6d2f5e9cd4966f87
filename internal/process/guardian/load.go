package guardian

import (
	"time"

	"github.com/keepmesh/keepmesh/internal/util/fsguard"
	"github.com/keepmesh/keepmesh/internal/util/safepath"
)

// load reads the configuration in another goroutine, because its files may be on a hung file
// system. Meanwhile the guardian restarts children that die, and a stop makes it return errTold.
func (g *Guardian) load(read func(running *Version) (*Version, error)) (*Version, error) {
	var running *Version
	mark := "" // the reload_file tells writers that the configuration is being read
	if g.version != nil {
		running, mark = new(*g.version), g.version.Reload.File // a copy, since memfile writes to it
	}
	var next *Version
	var err error
	done := make(chan struct{})
	go func() {
		defer close(done)
		if mark != "" {
			if err := fsguard.Run(mark, func() error { return safepath.WriteFile(mark, nil, 0o644) }); err != nil {
				g.log.Warn("cannot create the reload_file", "err", err)
			}
			defer removeReloadFile(mark)
		}
		next, err = read(running)
	}()
	slow := time.After(prepareTime)
	for {
		select {
		case <-done:
			return next, err
		case <-g.told:
			if fsguard.Wait(done, fsguard.Timeout) {
				return next, err
			}
			return nil, errTold
		case <-slow:
			g.log.Warn("still reading the configuration; check for a hung file system")
		case c := <-g.respawn:
			g.startAgain(c)
		case m := <-g.messages:
			if g.postponed(m) {
				continue
			}
			if g.fatal = g.handle(m); g.fatal != nil {
				return nil, g.fatal
			}
		}
	}
}

func removeReloadFile(path string) {
	_ = fsguard.Run(path, func() error { return safepath.Remove(path) }) // it may not exist
}

// postponed notes a request for a reload that arrives during one, which may have read the
// previous text. It reports whether m is such a request.
func (g *Guardian) postponed(m fromChild) bool {
	if m.msg == nil || m.msg.Reload == nil {
		return false
	}
	g.asked, g.requests = true, append(g.requests, m.msg.Reload.ID)
	return true
}
