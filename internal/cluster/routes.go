package cluster

import (
	"net/http"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/internal/service/host"
)

// Routes serves the `keepmesh cluster` commands.
func (mgr *Manager) Routes(mux *http.ServeMux) {
	mux.HandleFunc("POST /v1/cluster/init", mgr.WithMember(func(w http.ResponseWriter, _ *http.Request, m *Member) {
		host.Respond(w, struct{}{}, http.StatusConflict, m.raft.Bootstrap())
	}))
	mux.HandleFunc("GET /v1/cluster/recover", mgr.WithMember(func(w http.ResponseWriter, r *http.Request, m *Member) {
		x, _ := m.survey(r.Context())
		host.Reply(w, x)
	}))
	mux.HandleFunc("POST /v1/cluster/recover", mgr.WithMember(func(w http.ResponseWriter, r *http.Request, m *Member) {
		out, err := m.recover(r.Context())
		host.Respond(w, out, http.StatusConflict, err)
	}))
	mux.HandleFunc("POST /v1/cluster/keys", mgr.WithMember(func(w http.ResponseWriter, r *http.Request, m *Member) {
		q := host.QueryOf(r)
		force := q.Flag("force")
		if q.Refused(w) {
			return
		}
		out, err := m.rotator.rotate(r.Context(), force)
		host.Respond(w, out, http.StatusConflict, err)
	}))
	mux.HandleFunc("POST /v1/cluster/remove", mgr.WithMember(func(w http.ResponseWriter, r *http.Request, m *Member) {
		q := host.QueryOf(r)
		node, force := q.Text("node"), q.Flag("force")
		if q.Refused(w) {
			return
		}
		out, err := m.remove(r.Context(), node, force, m.invitations.forgetGuest)
		host.Respond(w, out, host.StoreStatusCode(err), err)
	}))
	mux.HandleFunc("POST /v1/cluster/invite", func(w http.ResponseWriter, r *http.Request) {
		q := client.Invite{Uses: DefaultInviteUses}
		if !host.ReadLenient(w, r, &q) {
			return
		}
		err := checkInvite(&q)
		if err != nil {
			host.Refuse(w, http.StatusBadRequest, err)
			return
		}
		m := mgr.Member()
		choosesAddress := m == nil && q.Bind == ""
		if m == nil {
			m, err = mgr.found(r.Context(), q)
		} else {
			err = m.checkOptions(&q)
		}
		if err != nil {
			host.Refuse(w, http.StatusConflict, err)
			return
		}
		out, err := m.invite(r.Context(), q, host.Caller(r))
		if snap := mgr.proc.LastSnapshot(); choosesAddress {
			out.Alternative = heartbeatsOf(&snap).alternative(m.Binds())
		}
		host.Respond(w, out, host.StoreStatusCode(err), err)
	})
	mux.HandleFunc("GET /v1/cluster/invitations", mgr.WithMember(func(w http.ResponseWriter, r *http.Request, m *Member) {
		host.Reply(w, m.invitations.list(r.Context()))
	}))
	mux.HandleFunc("DELETE /v1/cluster/invitations", mgr.WithMember(func(w http.ResponseWriter, r *http.Request, m *Member) {
		q := host.QueryOf(r)
		id := q.Text("id")
		if q.Refused(w) {
			return
		}
		err := m.invitations.revoke(r.Context(), id)
		host.Respond(w, struct{}{}, host.StoreStatusCode(err), err)
	}))
	mux.HandleFunc("POST /v1/cluster/join", func(w http.ResponseWriter, r *http.Request) {
		var q client.Join
		if !host.ReadLenient(w, r, &q) {
			return
		}
		m, err := mgr.join(r.Context(), q)
		if err == nil {
			err = m.awaitJoined(r.Context())
		}
		host.Respond(w, struct{}{}, http.StatusConflict, err)
	})
	mux.HandleFunc("POST /v1/cluster/vouch", func(w http.ResponseWriter, _ *http.Request) {
		host.Respond(w, struct{}{}, http.StatusConflict, mgr.vouch())
	})
	mux.HandleFunc("POST /v1/cluster/reset", func(w http.ResponseWriter, r *http.Request) {
		q := host.QueryOf(r)
		force := q.Flag("force")
		if q.Refused(w) {
			return
		}
		err := mgr.Member().awaitSpareVote(r.Context(), force)
		if err == nil {
			err = mgr.dropForeignVersion(r.Context())
		}
		if err == nil {
			err = mgr.reset(force, true)
		}
		if err == nil {
			mgr.hooks.Reset(r.Context())
		}
		host.Respond(w, struct{}{}, http.StatusConflict, err)
	})
}

// PeerRoutes serves the requests of other members.
func (mgr *Manager) PeerRoutes(mux *http.ServeMux) {
	mgr.recoveryRoutes(mux)
	mgr.rotationRoutes(mux)
	mux.HandleFunc("POST "+noticePath, mgr.WithMember(serveNotice))
	mux.HandleFunc("GET "+claimPath, mgr.WithMember(func(w http.ResponseWriter, r *http.Request, m *Member) { m.serveClaim(w, r) }))
}

// WithMember returns a handler that passes the running Member to handle, or replies with 409 if
// there is none.
func (mgr *Manager) WithMember(handle func(http.ResponseWriter, *http.Request, *Member)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if m := mgr.Member(); m != nil {
			handle(w, r, m)
			return
		}
		host.Refuse(w, http.StatusConflict, mgr.Unavailable())
	}
}
