package guest

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"regexp"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/lab"
)

// sctpVariable turns the test binary into an SCTP endpoint, since package net does not support
// SCTP. "serve NAME" answers each association with the name, and "ask ADDRESS" prints the reply.
const sctpVariable = "KEEPMESH_GUEST_SCTP"

const sctpPort = 3868

func sctp(verb, word string) error {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, unix.IPPROTO_SCTP)
	if err != nil {
		return fmt.Errorf("an SCTP socket: %w", err)
	}
	defer unix.Close(fd)
	if verb == "ask" {
		return sctpAsk(fd, word)
	}
	if err := errors.Join(unix.Bind(fd, &unix.SockaddrInet4{Port: sctpPort}), unix.Listen(fd, 8)); err != nil {
		return err
	}
	fmt.Println("serving")
	for {
		c, _, err := unix.Accept(fd)
		if err != nil {
			return err
		}
		if _, err := unix.Write(c, []byte(word)); err != nil {
			return err
		}
		unix.Close(c)
	}
}

func sctpAsk(fd int, address string) error {
	to := &unix.SockaddrInet4{Port: sctpPort}
	if _, err := fmt.Sscanf(address, "%d.%d.%d.%d", &to.Addr[0], &to.Addr[1], &to.Addr[2], &to.Addr[3]); err != nil {
		return err
	}
	if err := unix.Connect(fd, to); err != nil {
		return fmt.Errorf("connecting to %s: %w", address, err)
	}
	answer, err := io.ReadAll(os.NewFile(uintptr(fd), "sctp"))
	fmt.Print(string(answer))
	return err
}

// runSCTP is the main function under sctpVariable.
func runSCTP(text string) int {
	signal.Ignore(syscall.SIGPIPE)
	var verb, word string
	_, err := fmt.Sscan(text, &verb, &word)
	if err == nil {
		err = sctp(verb, word)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return 0
}

// sctp starts an SCTP endpoint on a host.
func (f *farm) sctp(h *lab.Host, text string) *lab.Proc {
	f.t.Helper()
	self, err := os.Executable()
	if err != nil {
		f.t.Fatal(err)
	}
	p, err := h.Start(lab.Cmd{Argv: []string{self}, Env: []string{sctpVariable + "=" + text}})
	if err != nil {
		f.t.Fatal(err)
	}
	return p
}

func TestSCTPThroughNAT(t *testing.T) {
	t.Parallel()
	c := newCrew(t, "NAT")
	c.run(c.director, "modprobe", "sctp")
	for _, s := range c.sites {
		if _, err := c.sctp(s.host, "serve "+s.host.Name()).WaitOutput(deadline(t), regexp.MustCompile("serving")); err != nil {
			t.Fatal(err)
		}
	}
	const conf = `virtual_server 10.1.0.10 3868 {
    delay_loop 1
    lb_algo rr
    lb_kind NAT
    protocol SCTP
    real_server 10.2.0.11 3868 {
        TCP_CHECK {
            connect_port 80
            connect_timeout 2
        }
    }
    real_server 10.2.0.12 3868 {
        TCP_CHECK {
            connect_port 80
            connect_timeout 2
        }
    }
}
`
	c.asKeepalived(func(f *farm, p program, tape *tape) {
		proc := f.start(p, c.director, conf)
		f.table(c.director, tape, `
			SCTP 10.1.0.10:3868 rr
			-> 10.2.0.11:3868 Masq 1
			-> 10.2.0.12:3868 Masq 1`)
		got := map[string]int{}
		for range 4 {
			ask := f.sctp(c.client, "ask "+vip)
			if status, err := ask.Wait(deadline(f.t)); err != nil || status.Code != 0 {
				f.t.Fatalf("the SCTP client exited with %v, %v: %s", status, err, ask.Output())
			}
			got[ask.Output()]++
		}
		if got["s1"] != 2 || got["s2"] != 2 {
			f.t.Errorf("the associations were answered by %v", got)
		}
		f.stop(proc)
	})
}
