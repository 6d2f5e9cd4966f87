package api

import (
	"bytes"
	"encoding/json"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/api/web"
	"github.com/keepmesh/keepmesh/internal/service/host"
)

const threeTokens = "read read-0123456789abcdef wall\noperate operate-0123456789abcdef ops\nwrite write-0123456789abcdef admin\n"

func tokenOf(r right) string { return r.String() + "-0123456789abcdef" }

func writeTokens(t *testing.T, dir, text string) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(dir, tokensFile), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func meshWith(t *testing.T, line string) *config.Mesh {
	t.Helper()
	path := filepath.Join(t.TempDir(), "mesh.conf")
	if err := os.WriteFile(path, []byte("mesh {\ncluster_name edge\nnode_name lb1\nbind 10.0.0.11\nencrypt_key_file /key\n"+line+"\n}\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	m, problems := config.LoadMesh(path)
	if len(problems) > 0 {
		t.Fatal(problems)
	}
	return m
}

// listening returns the handler of http_listen on 127.0.0.1, with a route /metrics.
func listening(s *Server, cfg config.Mesh) http.Handler {
	if !cfg.HTTPListen.IsValid() {
		cfg.HTTPListen = netip.MustParseAddrPort(config.DefaultHTTPListen)
	}
	empty := func() ([]byte, error) { return []byte("{}"), nil }
	s.cache.last = &cachedStatus{at: time.Now().Add(time.Hour), json: empty, jsonWithOutput: empty}
	s.addOpenRoutes = func(mux *http.ServeMux) { mux.HandleFunc("GET /metrics", func(http.ResponseWriter, *http.Request) {}) }
	mux := http.NewServeMux()
	s.networkRoutes(mux, &cfg, nil)
	return mux
}

// codeOf sends a request such as "GET /v1/status" to localhost, with pairs of header and value.
func codeOf(h http.Handler, request, token string, header ...string) int {
	method, path, _ := strings.Cut(request, " ")
	w, r := httptest.NewRecorder(), httptest.NewRequest(method, "http://localhost"+path, nil)
	if token != "" {
		r.Header.Set("Authorization", "Bearer "+token)
	}
	for pair := range slices.Chunk(header, 2) {
		if r.Header.Set(pair[0], pair[1]); pair[0] == "Host" {
			r.Host = pair[1]
		}
	}
	h.ServeHTTP(w, r)
	return w.Code
}

// Of all routes in openapi.json, each right allows exactly those that docs/security.md lists.
func TestRightsOfEveryRoute(t *testing.T) {
	var doc struct{ Paths map[string]map[string]any }
	if err := json.Unmarshal(web.OpenAPI, &doc); err != nil {
		t.Fatal(err)
	}
	read := []string{
		"GET /v1/cluster/events", "GET /v1/cluster/recover", "GET /v1/config", "GET /v1/config/differences", "GET /v1/events",
		"GET /v1/explain", "GET /v1/holders", "GET /v1/lvs", "GET /v1/moves", "GET /v1/node", "GET /v1/status", "GET /v1/vrids",
	}
	operate := slices.Concat(read, []string{
		"POST /v1/failover", "POST /v1/maintenance", "POST /v1/turn", "POST /v1/rebalance", "POST /v1/lvs/drain", "POST /v1/lvs/undrain", "GET /v1/kv", "PUT /v1/kv", "DELETE /v1/kv",
	})
	var all []string
	routes, secrets := http.NewServeMux(), false
	for path, methods := range doc.Paths {
		for method := range methods {
			if route := strings.ToUpper(method) + " " + path; strings.HasPrefix(path, "/v1/") {
				all = append(all, route)
				routes.HandleFunc(route, func(_ http.ResponseWriter, r *http.Request) { secrets = host.MaySeeSecrets(r.Context()) })
			}
		}
	}
	dir := t.TempDir()
	h := newServer(new(fakeNode)).authorize(routes, routes, access{dir: dir})
	opens := func(token string, want []string) {
		t.Helper()
		for _, route := range all {
			secrets = false
			if code := codeOf(h, route, token); (code == http.StatusOK) != slices.Contains(want, route) || secrets != (token == tokenOf(mayWrite)) {
				t.Errorf("%s with the token %q gives %d; secrets are shown: %v", route, token, code, secrets)
			}
		}
	}
	opens("", read)
	writeTokens(t, dir, threeTokens)
	opens("", nil)
	opens("wrong-0123456789abcdef", nil)
	opens(tokenOf(mayRead), read)
	opens(tokenOf(mayOperate), operate)
	opens(tokenOf(mayWrite), all)
	for _, request := range []string{"GET /v1/kv?key=config/head", "HEAD /v1/kv?key=cluster%2Finvite/x", "GET /v1/%6bv?key=config/head", "HEAD /v1/config/text"} {
		if code := codeOf(h, request, tokenOf(mayOperate)); code != http.StatusForbidden {
			t.Errorf("%s with the right operate gives %d", request, code)
		}
	}
}

var openRequests = []string{"GET /metrics", "GET /healthz", "OPTIONS /", "GET /holder/10.0.0.100", "GET /openapi.json"}

func staysOpen(t *testing.T, h http.Handler, header ...string) {
	t.Helper()
	for _, request := range openRequests {
		if code := codeOf(h, request, "", header...); code != http.StatusOK && code != http.StatusServiceUnavailable {
			t.Errorf("%s gives %d", request, code)
		}
	}
}

func TestAPIFailsClosed(t *testing.T) {
	for name, damage := range map[string]func(cfg *config.Mesh, file string){
		"empty":             func(cfg *config.Mesh, _ string) { writeTokens(t, cfg.DataDir, "") },
		"only comments":     func(cfg *config.Mesh, _ string) { writeTokens(t, cfg.DataDir, "# "+tokenOf(mayRead)) },
		"an invalid line":   func(cfg *config.Mesh, _ string) { writeTokens(t, cfg.DataDir, threeTokens+"read short x\n") },
		"open to others":    func(cfg *config.Mesh, file string) { writeTokens(t, cfg.DataDir, threeTokens); os.Chmod(file, 0o644) },
		"a dangling link":   func(_ *config.Mesh, file string) { os.Symlink(file+".gone", file) },
		"damaged mesh.conf": func(cfg *config.Mesh, _ string) { cfg.Fault = "unknown keyword data_dri" },
	} {
		cfg := config.Mesh{DataDir: t.TempDir()}
		damage(&cfg, filepath.Join(cfg.DataDir, tokensFile))
		h := listening(newServer(new(fakeNode)), cfg)
		for _, token := range []string{"", tokenOf(mayRead)} {
			if code := codeOf(h, "GET /v1/vrids", token); code != http.StatusUnauthorized && code != http.StatusInternalServerError {
				t.Errorf("%s: the token %q gets %d", name, token, code)
			}
		}
		staysOpen(t, h)
	}
}

func TestHostHeaderIsChecked(t *testing.T) {
	public, names := netip.MustParseAddrPort("0.0.0.0:7980"), meshWith(t, "http_hosts other.example LB1.example.").HTTPHosts
	for _, c := range []struct {
		cfg               config.Mesh
		accepted, refused []string
	}{
		{config.Mesh{}, []string{"", "localhost", "LocalHost.:7980", "127.0.0.1:7980", "[::1]:7980", "10.0.0.11"}, []string{"lb1.example", "localhost.evil.example", "127.0.0.1.evil.example:7980", "."}},
		{config.Mesh{HTTPHosts: names}, []string{"LB1.example:443", "localhost"}, []string{"x.lb1.example"}},
		{config.Mesh{HTTPListen: public}, []string{"any.example"}, nil},
		{config.Mesh{HTTPListen: public, HTTPHosts: names}, []string{"lb1.example", "10.0.0.11:7980"}, []string{"any.example"}},
	} {
		c.cfg.DataDir = t.TempDir()
		h := listening(newServer(new(fakeNode)), c.cfg)
		for want, list := range map[int][]string{http.StatusOK: c.accepted, http.StatusMisdirectedRequest: c.refused} {
			for _, name := range list {
				for _, request := range []string{"GET /", "GET /v1/vrids"} {
					if code := codeOf(h, request, "", "Host", name); code != want {
						t.Errorf("%v %v: %s for %q gives %d, not %d", c.cfg.HTTPListen, c.cfg.HTTPHosts, request, name, code, want)
					}
				}
				staysOpen(t, h, "Host", name)
			}
		}
	}
}

func TestCrossSiteWritesAreRejected(t *testing.T) {
	cfg := config.Mesh{DataDir: t.TempDir()}
	writeTokens(t, cfg.DataDir, threeTokens)
	s := newServer(new(fakeNode))
	s.addRoutes = func(mux *http.ServeMux) {
		mux.HandleFunc("POST /v1/reload", func(http.ResponseWriter, *http.Request) {})
	}
	for site, want := range map[string]int{"same-origin": http.StatusOK, "cross-site": http.StatusForbidden} {
		if code := codeOf(listening(s, cfg), "POST /v1/reload", tokenOf(mayWrite), "Sec-Fetch-Site", site); code != want {
			t.Errorf("%s gives %d", site, code)
		}
	}
}

func TestPageCanBeTurnedOff(t *testing.T) {
	cfg := config.Mesh{DataDir: t.TempDir(), HTTPPageOff: meshWith(t, "http_page off").HTTPPageOff, HTTPListen: netip.MustParseAddrPort("10.0.0.11:7980")}
	h := listening(newServer(new(fakeNode)), cfg)
	if page, api := codeOf(h, "GET /", ""), codeOf(h, "GET /v1/vrids", ""); page != http.StatusNotFound || api != http.StatusOK || PageURL(&cfg, cfg.HTTPListen.Addr()) != "" {
		t.Errorf("the page gives %d and the API %d", page, api)
	}
	staysOpen(t, h)
}

func TestRejectedTokensAreCountedAndLogged(t *testing.T) {
	cfg := config.Mesh{DataDir: t.TempDir()}
	writeTokens(t, cfg.DataDir, threeTokens)
	var log bytes.Buffer
	s := newServer(new(fakeNode))
	s.log = slog.New(slog.NewTextHandler(&log, nil))
	h, began := listening(s, cfg), time.Now()
	for range 50 {
		codeOf(h, "GET /v1/vrids", "wrong-0123456789abcdef")
	}
	codeOf(h, "GET /v1/vrids", "")
	codeOf(h, "PUT /v1/kv?key=k", tokenOf(mayRead))
	codeOf(h, "GET /", "", "Host", "evil.example")
	if got := s.Rejections(); got["invalid_token"] != 50 || got["insufficient_right"] != 1 || got["unknown_host"] != 1 {
		t.Errorf("counted %v", got)
	}
	lines, allowed := strings.Count(log.String(), "invalid token"), 1+int(time.Since(began)/rejectionLogInterval)
	if lines < 1 || lines > allowed || !strings.Contains(log.String(), "name=wall") || strings.Contains(log.String(), "0123456789abcdef") {
		t.Errorf("logged:\n%s", &log)
	}
}

func TestRemovingATokenEndsItsStream(t *testing.T) {
	t.Parallel()
	cfg := config.Mesh{DataDir: t.TempDir()}
	writeTokens(t, cfg.DataDir, threeTokens)
	server := httptest.NewServer(listening(newServer(new(fakeNode)), cfg))
	defer server.Close()
	r, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, server.URL+"/v1/events?follow=1", nil)
	r.Header.Set("Authorization", "Bearer "+tokenOf(mayRead))
	res, err := (&http.Client{Timeout: 2 * time.Minute}).Do(r)
	if err != nil || res.StatusCode != http.StatusOK {
		t.Fatal(res, err)
	}
	defer res.Body.Close()
	writeTokens(t, cfg.DataDir, "")
	if _, err := io.ReadAll(res.Body); err != nil {
		t.Errorf("the stream did not end: %v", err)
	}
}

func TestTokensInUTF16NeedTheirMark(t *testing.T) {
	text := strings.Join(strings.Split(threeTokens, ""), "\x00") + "\x00"
	if list, err := parseTokens(tokensFile, "\xff\xfe"+text); err != nil || len(list) != 3 {
		t.Errorf("with the mark: %d tokens, %v", len(list), err)
	}
	if _, err := parseTokens(tokensFile, text); err == nil || !strings.Contains(err.Error(), "save it in UTF-8") {
		t.Errorf("without the mark: %v", err)
	}
}

// A file that is accepted grants only what its lines say, and only to the exact token.
func FuzzAPITokens(f *testing.F) {
	f.Add(threeTokens, "Bearer "+tokenOf(mayOperate))
	f.Add("\ufeffwrite cert Ada Lovelace # boss\r\n", "Bearer cert")
	f.Add("\xff\xfer\x00e\x00", "")
	f.Fuzz(func(t *testing.T, text, header string) {
		list, err := parseTokens(tokensFile, text)
		if err != nil && list != nil {
			t.Fatalf("%v with %v", list, err)
		}
		client := authenticate(&http.Request{Header: http.Header{"Authorization": {header}}}, list)
		granted := slices.ContainsFunc(list, func(x apiToken) bool {
			return client != nil && *client == principal{x.name, x.right} && len(x.secret) >= minTokenLength && strings.HasSuffix(strings.TrimSpace(header), x.secret)
		})
		if client != nil && !granted {
			t.Errorf("%q is %v by %v", header, client, list)
		}
	})
}
