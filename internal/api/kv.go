package api

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/keepmesh/keepmesh/consensus"
	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/internal/service/host"
)

const kvPath = "/v1/kv"

// kvHandler serves kvPath.
type kvHandler struct {
	kv host.Store
	// explain is Node.ExplainStoreError.
	explain func(err error, what, instead string) error
}

func (s *Server) kvRoutes(mux *http.ServeMux) {
	for pattern, handle := range map[string]func(*kvHandler, http.ResponseWriter, *http.Request){
		"GET /v1/kv": (*kvHandler).getValue, "PUT /v1/kv": (*kvHandler).putValue, "DELETE /v1/kv": (*kvHandler).deleteValue,
	} {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			store, err := s.node.Store()
			if err != nil {
				host.Refuse(w, http.StatusConflict, err)
				return
			}
			handle(&kvHandler{kv: store, explain: s.node.ExplainStoreError}, w, r)
		})
	}
}

func (h *kvHandler) getValue(w http.ResponseWriter, r *http.Request) {
	q := host.QueryOf(r)
	key, linearizable := q.Text("key"), q.Flag("linearizable")
	if q.Refused(w) {
		return
	}
	value, known := h.kv.Get(key)
	if linearizable {
		var err error
		value, err = h.kv.GetLinearizable(r.Context(), key)
		if errors.Is(err, consensus.ErrNotFound) {
			err = &host.StoreError{Text: fmt.Sprintf("no value for %q in the cluster", key), Err: err}
		}
		if err != nil {
			host.Refuse(w, host.StoreStatusCode(err), h.explain(err, fmt.Sprintf("cannot read %q from the cluster", key), "--linearizable=false reads this node's copy, which may be outdated"))
			return
		}
	} else if !known {
		host.Refuse(w, http.StatusNotFound, fmt.Errorf("no value for %q on this node", key))
		return
	}
	tag := valueTag(value.Revision)
	if c, err := parseConditions(r); err == nil && c.match.given && !c.match.matches(tag, false) {
		revisionMismatch(value.Revision).refuse(w)
		return
	}
	if !notModified(w, r, strconv.Quote(tag)) {
		host.Reply(w, valueOf(key, value.Data, value.Revision, value.AsOf))
	}
}

// valueOf returns a value as text and, if it is not valid UTF-8, also as base64.
func valueOf(key string, data []byte, revision uint64, at time.Time) client.Value {
	v := client.Value{Key: key, Value: string(data), Revision: revision, AsOf: at}
	if !utf8.Valid(data) {
		v.Bytes = data
	}
	return v
}

// valueTag returns the ETag of a value, or "" for revision 0, a key that does not exist.
func valueTag(revision uint64) string {
	if revision == 0 {
		return ""
	}
	return valuePrefix + strconv.FormatUint(revision, 10)
}

// writeTimeout bounds a write. An election takes much less.
const writeTimeout = 10 * time.Second

func (h *kvHandler) putValue(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, consensus.MaxValue))
	if err != nil {
		if _, tooLarge := errors.AsType[*http.MaxBytesError](err); tooLarge {
			err = fmt.Errorf("a value may have at most %d bytes", consensus.MaxValue)
		}
		host.Refuse(w, http.StatusRequestEntityTooLarge, err)
		return
	}
	var revision uint64
	h.changeValue(w, r, "written", func(ctx context.Context, key string, expect *uint64) (err error) {
		if expect != nil {
			revision, err = h.kv.CompareAndSwap(ctx, key, *expect, body)
		} else {
			revision, err = h.kv.Put(ctx, key, body)
		}
		return err
	}, func(key string) any {
		w.Header().Set("ETag", strconv.Quote(valueTag(revision)))
		return valueOf(key, body, revision, time.Now())
	})
}

func (h *kvHandler) deleteValue(w http.ResponseWriter, r *http.Request) {
	h.changeValue(w, r, "deleted", func(ctx context.Context, key string, expect *uint64) error {
		if expect != nil {
			return h.kv.CompareAndDelete(ctx, key, *expect)
		}
		return h.kv.Delete(ctx, key)
	}, func(string) any { return struct{}{} })
}

// changeValue validates a write and runs do under its preconditions. verb names the operation in
// errors.
func (h *kvHandler) changeValue(w http.ResponseWriter, r *http.Request, verb string, do func(ctx context.Context, key string, expect *uint64) error, response func(key string) any) {
	q := host.QueryOf(r)
	key := q.Text("key")
	if q.Refused(w) {
		return
	}
	if !utf8.ValidString(key) {
		host.Refuse(w, http.StatusBadRequest, fmt.Errorf("the key %q is not valid UTF-8", key))
		return
	}
	if err := host.CheckUserKey(key); err != nil {
		host.Refuse(w, http.StatusForbidden, err)
		return
	}
	c, err := parseConditions(r)
	if err != nil {
		host.Refuse(w, http.StatusBadRequest, err)
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), writeTimeout)
	defer cancel()
	err = h.conditionally(ctx, key, &c, do)
	if mismatch, ok := errors.AsType[revisionMismatch](err); ok {
		mismatch.refuse(w)
		return
	}
	if errors.Is(err, consensus.ErrUnknownOutcome) {
		text := fmt.Sprintf("%q may or may not have been %s, because the cluster's leader was lost meanwhile; check with `keepmesh cluster get --linearizable %[1]s`", key, verb)
		host.Refuse(w, host.StoreStatusCode(err), &host.StoreError{Text: text, Err: err})
		return
	} else if err != nil {
		host.Refuse(w, host.StoreStatusCode(err), h.explain(err, fmt.Sprintf("%q cannot be %s", key, verb), ""))
		return
	}
	host.Reply(w, response(key))
}

// revisionMismatch is the current revision of a value that fails a precondition, or 0 if the key
// does not exist.
type revisionMismatch uint64

func (o revisionMismatch) Error() string {
	if o == 0 {
		return "the precondition failed because the key does not exist"
	}
	return fmt.Sprintf("the precondition failed because the value has revision %d", uint64(o))
}

func (o revisionMismatch) refuse(w http.ResponseWriter) {
	out := client.Changed{Error: o.Error()}
	if o != 0 {
		out.ETag = strconv.Quote(valueTag(uint64(o)))
		w.Header().Set("ETag", out.ETag)
	}
	host.ReplyCompact(w, http.StatusPreconditionFailed, out)
}

// conditionally runs do with the revision that satisfied the conditions. The store compares it
// again when it commits, so only the first of two writers with the same condition succeeds.
func (h *kvHandler) conditionally(ctx context.Context, key string, c *conditions, do func(ctx context.Context, key string, expect *uint64) error) error {
	if !c.match.given && !c.none.given {
		return do(ctx, key, nil)
	}
	for {
		now, err := h.kv.GetLinearizable(ctx, key)
		if err != nil && !errors.Is(err, consensus.ErrNotFound) {
			return err
		}
		if !c.hold(valueTag(now.Revision)) {
			return revisionMismatch(now.Revision)
		}
		if err = do(ctx, key, &now.Revision); !errors.Is(err, consensus.ErrConflict) {
			return err
		}
		// Another write came first, but the conditions may still hold.
	}
}
