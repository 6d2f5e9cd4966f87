package cloud

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"
)

// FloatingIP is a project's IPv4 address or IPv6 network.
type FloatingIP struct {
	ID int
	IP netip.Prefix
}

// Hetzner is a mock of the Cloud API calls that move floating IPs. Its places are server IDs.
type Hetzner struct {
	Fabric
	Token    string // may write
	ReadOnly string // may not

	servers []int
	ips     []FloatingIP
	actions []*action
	left    int
}

type action struct {
	ID       int             `json:"id"`
	Command  string          `json:"command"`
	Status   string          `json:"status"`
	Progress int             `json:"progress"`
	Started  time.Time       `json:"started"`
	Finished *time.Time      `json:"finished"`
	Of       []resource      `json:"resources"`
	Error    *hetznerProblem `json:"error"`

	ip      int
	ends    time.Time
	outcome *hetznerProblem
}

type resource struct {
	ID   int    `json:"id"`
	Type string `json:"type"`
}

type hetznerProblem struct {
	Code    string `json:"code"`
	Message string `json:"message"`
	Details any    `json:"details"`
}

const rateLimit = 3600

// NewHetzner creates a project with these servers and unassigned floating IPs.
func NewHetzner(servers []int, ips ...FloatingIP) *Hetzner {
	return &Hetzner{Token: "rw-" + strings.Repeat("t0ken", 12), ReadOnly: "ro-" + strings.Repeat("t0ken", 12), servers: servers, ips: ips, left: rateLimit}
}

// Limit sets the number of requests that remain in the project's rate limit.
func (h *Hetzner) Limit(left int) { h.mu.Lock(); h.left = left; h.mu.Unlock() }

// Metadata returns a server's metadata service.
func (h *Hetzner) Metadata(server int) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h.serve(w, r, "metadata", func(f Fault) (int, string) { return f.Status, f.Message }, func() (int, string) {
			if r.URL.Path == "/hetzner/v1/metadata/instance-id" {
				return http.StatusOK, strconv.Itoa(server)
			}
			return http.StatusNotFound, "not found"
		})
	})
}

// ServeHTTP is the endpoint https://api.hetzner.cloud, with the path /v1.
func (h *Hetzner) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	path := strings.Split(strings.Trim(r.URL.Path, "/"), "/")
	body, err := io.ReadAll(io.LimitReader(r.Body, 1<<20))
	if err != nil {
		return // the client has left
	}
	w.Header().Set("Content-Type", "application/json")
	// Such as "GET floating_ips" and "POST assign".
	name := r.Method + " " + path[min(1, len(path)-1)]
	if r.Method == http.MethodPost {
		name = r.Method + " " + path[len(path)-1]
	}
	h.serve(w, r, name, func(f Fault) (int, string) {
		return inJSON(refused(f.Status, f.Code, "%s", f.Message))
	}, func() (int, string) {
		h.left--
		w.Header().Set("RateLimit-Limit", strconv.Itoa(rateLimit))
		w.Header().Set("RateLimit-Remaining", strconv.Itoa(max(h.left, 0)))
		w.Header().Set("RateLimit-Reset", strconv.FormatInt(time.Now().Unix()+int64(rateLimit-max(h.left, 0)), 10))
		return inJSON(h.call(r, path, body))
	})
}

func inJSON(status int, answer any) (int, string) {
	text, err := json.Marshal(answer)
	if err != nil {
		return http.StatusInternalServerError, err.Error()
	}
	return status, string(text)
}

func refused(status int, code, format string, args ...any) (int, any) {
	return status, map[string]any{"error": problem(code, fmt.Sprintf(format, args...))}
}

func problem(code, message string) *hetznerProblem {
	return &hetznerProblem{Code: code, Message: message, Details: struct{}{}}
}

// call executes a call, with h.mu held.
func (h *Hetzner) call(r *http.Request, path []string, body []byte) (int, any) {
	token, _ := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer ")
	switch {
	case h.left < 0:
		return refused(http.StatusTooManyRequests, "rate_limit_exceeded", "limit of %d requests per hour reached", rateLimit)
	case token != h.Token && token != h.ReadOnly:
		return refused(http.StatusUnauthorized, "unauthorized", "unable to authenticate")
	case token != h.Token && r.Method != http.MethodGet:
		return refused(http.StatusForbidden, "token_readonly", "The token is only allowed to perform GET requests")
	case len(path) < 2 || path[0] != "v1":
		return refused(http.StatusNotFound, "not_found", "no such path")
	}
	id := 0
	if len(path) > 2 {
		var err error
		if id, err = strconv.Atoi(path[2]); err != nil {
			return refused(http.StatusNotFound, "not_found", "%s is no number", path[2])
		}
	}
	switch key := r.Method + " " + path[1]; {
	case key == "GET floating_ips" && len(path) == 2:
		return h.list(r)
	case key == "GET servers" && len(path) == 3 && slices.Contains(h.servers, id):
		return http.StatusOK, map[string]any{"server": h.server(id)}
	case key == "GET actions" && len(path) == 3:
		if at := slices.IndexFunc(h.actions, func(a *action) bool { return a.ID == id }); at >= 0 {
			return http.StatusOK, map[string]any{"action": h.actions[at].now()}
		}
	case key == "GET actions":
		shown := []action{}
		for _, a := range h.actions {
			if slices.Contains(r.URL.Query()["id"], strconv.Itoa(a.ID)) {
				shown = append(shown, a.now())
			}
		}
		return http.StatusOK, map[string]any{"actions": shown, "meta": map[string]any{"pagination": map[string]any{"page": 1, "per_page": 25, "last_page": 1, "total_entries": len(shown)}}}
	case path[1] == "floating_ips":
		at := slices.IndexFunc(h.ips, func(ip FloatingIP) bool { return ip.ID == id })
		if at < 0 {
			return refused(http.StatusNotFound, "not_found", "floating IP with ID '%d' not found", id)
		}
		if r.Method == http.MethodGet && len(path) == 3 {
			return http.StatusOK, map[string]any{"floating_ip": h.ip(h.ips[at])}
		}
		if r.Method == http.MethodPost && len(path) == 5 && path[3] == "actions" {
			return h.act(h.ips[at], path[4], body)
		}
	}
	return refused(http.StatusNotFound, "not_found", "no such object")
}

func (h *Hetzner) server(id int) map[string]any {
	return map[string]any{"id": id, "name": "server-" + strconv.Itoa(id), "status": "running"}
}

func (h *Hetzner) ip(ip FloatingIP) map[string]any {
	text, kind := ip.IP.Addr().String(), "ipv4"
	if ip.IP.Addr().Is6() {
		text, kind = ip.IP.String(), "ipv6"
	}
	var server any
	if id, err := strconv.Atoi(h.delivered(ip.IP.Addr())); err == nil {
		server = id
	}
	return map[string]any{
		"id": ip.ID, "name": "vip-" + strconv.Itoa(ip.ID), "description": "", "ip": text, "type": kind, "server": server,
		"dns_ptr": []any{}, "home_location": map[string]any{"id": 1, "name": "fsn1"}, "blocked": false,
		"protection": map[string]any{"delete": false}, "labels": map[string]any{}, "created": "2026-01-30T23:50:00+00:00",
	}
}

func (h *Hetzner) list(r *http.Request) (int, any) {
	number := func(name string, otherwise int) int {
		if n, err := strconv.Atoi(r.URL.Query().Get(name)); err == nil && n > 0 {
			return n
		}
		return otherwise
	}
	per, page := min(number("per_page", 25), 50), number("page", 1)
	found := []any{}
	for _, ip := range h.ips[min((page-1)*per, len(h.ips)):min(page*per, len(h.ips))] {
		found = append(found, h.ip(ip))
	}
	last := max((len(h.ips)+per-1)/per, 1)
	var next any
	if page < last {
		next = page + 1
	}
	return http.StatusOK, map[string]any{"floating_ips": found, "meta": map[string]any{"pagination": map[string]any{
		"page": page, "per_page": per, "previous_page": nil, "next_page": next, "last_page": last, "total_entries": len(h.ips),
	}}}
}

// act starts an action. A running action locks its floating IP.
func (h *Hetzner) act(ip FloatingIP, command string, body []byte) (int, any) {
	if slices.ContainsFunc(h.actions, func(a *action) bool { return a.ip == ip.ID && a.now().Status == "running" }) {
		return refused(http.StatusLocked, "locked", "The resource you are trying to access is locked by another action")
	}
	var ask struct {
		Server int `json:"server"`
	}
	to := ""
	switch command {
	case "assign":
		if err := json.Unmarshal(body, &ask); err != nil || !slices.Contains(h.servers, ask.Server) {
			return refused(http.StatusUnprocessableEntity, "invalid_input", "invalid input in field 'server'")
		}
		if to = strconv.Itoa(ask.Server); to == h.assigned(ip.IP.Addr()) {
			return refused(http.StatusUnprocessableEntity, "floating_ip_assigned", "The floating IP is already assigned")
		}
	case "unassign":
	default:
		return refused(http.StatusNotFound, "not_found", "no such action")
	}
	a := &action{
		ID: len(h.actions) + 1, Command: command + "_floating_ip", Started: time.Now(), ip: ip.ID, ends: time.Now().Add(h.slow),
		Of: []resource{{ask.Server, "server"}, {ip.ID, "floating_ip"}},
	}
	if at := slices.IndexFunc(h.faults, func(f Fault) bool { return f.Call == "action" && f.Times != 0 }); at >= 0 {
		h.faults[at].Times--
		a.outcome = problem(h.faults[at].Code, h.faults[at].Message)
	} else {
		h.put(ip.IP.Addr(), to)
	}
	h.actions = append(h.actions, a)
	return http.StatusCreated, map[string]any{"action": a.now()}
}

func (a *action) now() action {
	shown := *a
	shown.Status = "running"
	if !time.Now().Before(a.ends) {
		shown.Status, shown.Progress, shown.Finished, shown.Error = "success", 100, &a.ends, a.outcome
		if a.outcome != nil {
			shown.Status = "error"
		}
	}
	return shown
}
