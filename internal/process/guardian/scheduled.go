package guardian

import (
	"bytes"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/internal/util/fsguard"
	"github.com/keepmesh/keepmesh/internal/util/safepath"
	"github.com/keepmesh/keepmesh/internal/util/wakeup"
	"golang.org/x/sys/unix"
)

// scheduledReload is the reload that reload_time_file requests. The file may be created, changed or
// removed at any time.
type scheduledReload struct {
	log     *slog.Logger
	file    string
	repeat  bool        // reload_repeat
	watch   *os.File    // inotify on the file's directory
	changed wakeup.Bell // signals a change to the file
	timer   *time.Timer
	at      time.Time // zero if no reload is scheduled
	dated   bool
}

// scheduleReload watches and reads a file. With an empty path, the result is never due.
func scheduleReload(file string, repeat bool, log *slog.Logger) *scheduledReload {
	a := &scheduledReload{log: log, file: file, repeat: repeat, changed: wakeup.New(), timer: time.NewTimer(time.Hour)}
	a.timer.Stop()
	if file == "" {
		return a
	}
	fd, err := unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK)
	if err == nil {
		a.watch = os.NewFile(uintptr(fd), "inotify")
		err = addWatch(a.watch, filepath.Dir(file))
	}
	if err != nil {
		log.Error("reload_time_file is not watched until the next reload", "file", file, "err", err)
		a.close()
		return a
	}
	go a.listen(a.watch)
	a.read()
	return a
}

// addWatch watches a directory.
func addWatch(inotify *os.File, dir string) error {
	conn, err := inotify.SyscallConn()
	if err != nil {
		return err
	}
	return fsguard.Run(dir, func() (err error) {
		const mask = unix.IN_CLOSE_WRITE | unix.IN_MOVED_TO | unix.IN_MOVED_FROM | unix.IN_DELETE | unix.IN_ONLYDIR
		closed := conn.Control(func(fd uintptr) { _, err = unix.InotifyAddWatch(int(fd), dir, mask) })
		return errors.Join(closed, err)
	})
}

func (a *scheduledReload) listen(watch *os.File) {
	buf := make([]byte, 16<<10)
	for {
		n, err := watch.Read(buf)
		if err != nil {
			return
		}
		if bytes.Contains(buf[:n], []byte(filepath.Base(a.file))) {
			a.changed.Ring()
		}
	}
}

func (a *scheduledReload) close() {
	a.timer.Stop()
	if a.watch != nil {
		go a.watch.Close() // waits for an addWatch that hangs
	}
}

// read schedules the reload as the first line of the file says.
func (a *scheduledReload) read() {
	const maxBytes = 64 // more than any time needs
	text, err := fsguard.ReadInput(a.file, maxBytes)
	var at time.Time
	var dated bool
	line, _, _ := strings.Cut(string(text), "\n")
	if err == nil && line != "" {
		at, dated, err = parseTime(line, time.Now())
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		a.log.Error("no reload is scheduled", "file", a.file, "err", err)
	}
	if at.Equal(a.at) {
		return
	}
	a.timer.Stop()
	if at.IsZero() {
		a.log.Info("scheduled reload cancelled", "was", a.at)
	} else {
		a.log.Info("reload scheduled", "at", at)
		a.timer.Reset(time.Until(at))
	}
	a.at, a.dated = at, dated
}

// due reports whether the scheduled time has come; the clock may have been set back since the timer
// started. It removes the file unless the reload repeats daily.
func (a *scheduledReload) due() bool {
	if left := time.Until(a.at); left > 0 {
		a.timer.Reset(left)
		return false
	}
	if !a.repeat || a.dated {
		if err := fsguard.Run(a.file, func() error { return safepath.Remove(a.file) }); err != nil {
			a.log.Warn("cannot remove the file of a scheduled reload", "err", err)
		}
	}
	return true
}

// parseTime parses keepalived's formats. HH:MM:SS means today or tomorrow, and may be preceded by
// [YY]YY-MM-DD. A trailing Z means UTC.
func parseTime(text string, now time.Time) (at time.Time, dated bool, err error) {
	local, utc := strings.CutSuffix(text, "Z")
	zone := time.Local
	if utc {
		zone = time.UTC
	}
	layout := map[int]string{8: time.TimeOnly, 17: "06-01-02 15:04:05", 19: time.DateTime}[len(local)]
	t, err := time.ParseInLocation(layout, local, zone)
	if layout == "" || err != nil {
		return time.Time{}, false, errors.New("the first line is not a time; write HH:MM:SS or YYYY-MM-DD HH:MM:SS, followed by Z for UTC")
	}
	if layout != time.TimeOnly {
		if !t.After(now) {
			return time.Time{}, true, errors.New("the time is in the past")
		}
		return t, true, nil
	}
	y, m, d := now.In(zone).Date()
	at = time.Date(y, m, d, t.Hour(), t.Minute(), t.Second(), 0, zone)
	if !at.After(now) {
		at = time.Date(y, m, d+1, t.Hour(), t.Minute(), t.Second(), 0, zone)
	}
	return at, false, nil
}
