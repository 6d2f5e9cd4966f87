package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/spf13/pflag"

	"github.com/keepmesh/keepmesh/cmd/keepmesh/internal/genhash"
)

// noTimeLimit is the timeout of keepalived's genhash without --timeout.
const noTimeLimit = 4294 * time.Second

func genhashMain(args []string) int {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	return genhashTo(ctx, args, os.Stdout, os.Stderr)
}

func genhashTo(ctx context.Context, args []string, out, problems io.Writer) int {
	q, set, err := parseGenhash(args)
	switch {
	case errors.Is(err, pflag.ErrHelp):
		genhashUsage(out, set)
		return 1 // the same exit code as keepalived
	case err != nil:
		fmt.Fprintln(problems, "genhash: "+err.Error())
		genhashUsage(problems, set)
		return 1
	}
	if err := genhash.Run(ctx, q, out); err != nil {
		fmt.Fprintf(problems, "genhash: no digest of %s from %s: %v\n", q.Path, q.Server, err)
		return 1
	}
	return 0
}

func genhashUsage(w io.Writer, set *pflag.FlagSet) {
	fmt.Fprintf(w, "Usage: genhash -s ADDRESS -p PORT -u PATH [OPTIONS]\n%s", withPlainSwitches(set).FlagUsages())
}

func parseGenhash(args []string) (genhash.Query, *pflag.FlagSet, error) {
	var q genhash.Query
	s := pflag.NewFlagSet("genhash", pflag.ContinueOnError)
	s.SetOutput(io.Discard)
	s.SortFlags = false
	s.Usage = func() {}
	server := s.StringP("server", "s", "", "the server's IP address")
	port := s.Uint16P("port", "p", 0, "the server's port, 1 to 65535")
	s.StringVarP(&q.Path, "url", "u", "", "the path of the page, with the query")
	s.BoolVarP(&q.TLS, "use-ssl", "S", false, "connect with TLS")
	s.BoolVarP(&q.SNI, "use-sni", "I", false, "send the virtual host as server name (SNI)")
	s.StringVarP(&q.VirtualHost, "use-virtualhost", "V", "", "the Host header; default: address and port")
	s.StringVarP(&q.Protocol, "protocol", "P", "1.0", "the HTTP version: 1.0, 1.0c (with \"Connection: close\") or 1.1")
	seconds := s.Uint32P("timeout", "t", 0, "timeout in seconds")
	s.Uint32VarP(&q.Mark, "fwmark", "m", 0, "the firewall mark of the connection")
	s.BoolVarP(&q.Verbose, "verbose", "v", false, "also print the header and the body")
	if err := s.Parse(args); err != nil {
		return q, s, err
	}
	switch {
	case s.NArg() > 0:
		return q, s, fmt.Errorf("unexpected argument %q", s.Arg(0))
	case *server == "" || *port == 0 || q.Path == "":
		return q, s, errors.New("server, port and url are required")
	}
	addr, err := netip.ParseAddr(*server)
	if err != nil {
		return q, s, fmt.Errorf("server should be an IP, not %s", *server)
	}
	q.Server = netip.AddrPortFrom(addr, *port)
	if q.Timeout = noTimeLimit; s.Changed("timeout") {
		q.Timeout = time.Duration(*seconds) * time.Second
	}
	return q, s, nil
}
