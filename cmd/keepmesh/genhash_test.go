package main

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
)

func TestGenhashFlags(t *testing.T) {
	var asked *http.Request
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		asked = r
		io.WriteString(w, "www")
	}))
	defer s.Close()
	at := netip.MustParseAddrPort(s.Listener.Addr().String())
	port := s.Listener.Addr().String()[strings.LastIndexByte(s.Listener.Addr().String(), ':')+1:]
	server := at.Addr().String()

	var out, problems bytes.Buffer
	code := genhashTo(context.Background(),
		[]string{"-s", server, "--port", port, "-u", "/a?b", "-V", "www.example.org", "-P", "1.1", "-t", "5"}, &out, &problems)
	if code != 0 || out.String() != "4eae35f1b35977a00ebd8086c259d4c9\n" || problems.Len() != 0 {
		t.Errorf("exit %d, output %q, problems %q", code, &out, &problems)
	}
	if asked.RequestURI != "/a?b" || asked.Host != "www.example.org" || asked.ProtoMinor != 1 {
		t.Errorf("requested %s from %s with HTTP/1.%d", asked.RequestURI, asked.Host, asked.ProtoMinor)
	}

	for want, args := range map[string][]string{
		"server, port and url are required":    {"-s", server, "-p", port},
		"server should be an IP, not www":      {"-s", "www", "-p", port, "-u", "/"},
		"unexpected argument":                  {"-s", server, "-p", port, "-u", "/", "more"},
		"invalid HTTP protocol version '2.0'":  {"-s", server, "-p", port, "-u", "/", "-P", "2.0"},
		"no digest of / from 127.0.0.1:1: ref": {"-s", server, "-p", "1", "-u", "/"},
		"invalid argument \"70000\"":           {"-s", server, "-p", "70000", "-u", "/"},
	} {
		var out, problems bytes.Buffer
		if code := genhashTo(context.Background(), args, &out, &problems); code != 1 || !strings.Contains(problems.String(), want) {
			t.Errorf("%v: exit %d, problems %q, want %q", args, code, &problems, want)
		}
		if out.Len() != 0 {
			t.Errorf("%v: output %q", args, &out)
		}
	}
}
