package launch

import (
	"errors"
	"sync"

	"golang.org/x/sys/unix"
)

// addressWatch notices changes of the host's links and addresses, because listing them is slow on a host
// with thousands. The zero value subscribes at its first use, until the process ends.
type addressWatch struct {
	mu           sync.Mutex
	socket       int
	isSubscribed bool
	changes      uint64
}

// generation returns a positive number that has grown if a link or an address may have changed. If the
// subscription fails, it grows with each call.
func (w *addressWatch) generation() uint64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.isSubscribed {
		w.subscribe()
		w.changes++
		return w.changes
	}
	for {
		_, err := unix.Read(w.socket, make([]byte, 1)) // the kernel drops the rest of the notification
		if !errors.Is(err, unix.EAGAIN) {
			w.changes++
		}
		if err != nil {
			return w.changes
		}
	}
}

func (w *addressWatch) subscribe() {
	const groups = unix.RTMGRP_LINK | unix.RTMGRP_IPV4_IFADDR | unix.RTMGRP_IPV6_IFADDR
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.NETLINK_ROUTE)
	if err != nil {
		return
	}
	if unix.Bind(fd, &unix.SockaddrNetlink{Family: unix.AF_NETLINK, Groups: groups}) != nil {
		_ = unix.Close(fd)
		return
	}
	w.socket, w.isSubscribed = fd, true
}
