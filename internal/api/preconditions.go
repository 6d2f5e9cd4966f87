package api

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/daemon/versions"
	"github.com/keepmesh/keepmesh/internal/push/versionlog"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
)

// A write with If-Match only proceeds if the cluster is still as the client has seen it. Every
// write accepts two kinds of ETag:
//
//	GET /v1/status  "state-HASH-MILLISECONDS"  holders, maintenance and holds
//	GET /v1/config  "config-VERSION"           the active configuration
//
// Only the hash of the first is compared. Its time selects the events to report on a mismatch.
const (
	statePrefix = "state-"
	// valuePrefix starts the ETag of a stored value, "value-REVISION".
	valuePrefix = "value-"
)

// stateTag returns the quoted ETag of a status.
func stateTag(s *status.Status) string {
	h := sha256.New()
	for i := range xslices.Refs(s.Instances) {
		fmt.Fprintf(h, "%q %q %q %q %q %q\n", i.Name, i.Family, i.Held, i.Owner, i.Owners, i.Master)
	}
	for n := range s.Maintenance {
		fmt.Fprintf(h, "maintenance %q\n", s.Maintenance[n].Node)
	}
	for _, x := range s.Holds {
		fmt.Fprintf(h, "hold %q %q\n", x.Node, x.Instance)
	}
	return fmt.Sprintf("%q", statePrefix+hex.EncodeToString(h.Sum(nil)[:8])+"-"+strconv.FormatInt(s.AsOf.UnixMilli(), 10))
}

// checkPreconditions replies with 412, and what has changed, to a write whose If-Match is out of
// date. Conditions on a stored value are left to the kv handlers.
func (s *Server) checkPreconditions(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if isRead(r) || r.Method == http.MethodOptions {
			if r.URL.Path == "/v1/config" {
				w = &conditionalWriter{ResponseWriter: w, r: r}
			}
			next.ServeHTTP(w, r)
			return
		}
		c, err := parseConditions(r)
		if err != nil {
			host.Refuse(w, http.StatusBadRequest, err)
			return
		}
		if !c.match.given || c.match.any {
			next.ServeHTTP(w, r)
			return
		}
		matched, changed, err := s.firstMatch(r.Context(), c.match.list)
		ofValue := r.URL.Path == kvPath
		switch {
		case err != nil:
			host.Refuse(w, http.StatusBadRequest, err)
		case matched != "" && ofValue:
			r.Header.Del("If-Match") // the condition was not about the value
			next.ServeHTTP(w, r)
		case matched != "":
			r.Header.Set("If-Match", `"`+matched+`"`) // a push compares this tag again when it commits
			next.ServeHTTP(w, r)
		case ofValue && (changed == nil || c.match.hasValueTag()):
			next.ServeHTTP(w, r)
		case changed != nil:
			w.Header().Set("ETag", changed.ETag)
			host.ReplyCompact(w, http.StatusPreconditionFailed, changed)
		default:
			host.ReplyCompact(w, http.StatusPreconditionFailed, client.Changed{Error: errUnknownTag.Error()})
		}
	})
}

// maxComparedTags limits the work for one request, since comparing a tag may query all nodes.
const maxComparedTags = 16

// firstMatch returns the first tag that is current or, if there is none, what has changed since the
// last outdated one. Weak and unknown tags match nothing.
func (s *Server) firstMatch(ctx context.Context, tags []entityTag) (matched string, changed *client.Changed, err error) {
	compared := 0
	for _, tag := range tags {
		if tag.weak {
			continue
		}
		since, err := s.changedSince(ctx, tag.text)
		switch {
		case errors.Is(err, errUnknownTag):
			continue
		case err != nil:
			return "", nil, err
		case since == nil:
			return tag.text, nil, nil
		}
		changed = since
		if compared++; compared > maxComparedTags {
			return "", nil, fmt.Errorf("If-Match may have at most %d ETags of /v1/status and /v1/config", maxComparedTags)
		}
	}
	return "", changed, nil
}

func (t *entityTags) hasValueTag() bool {
	return slices.ContainsFunc(t.list, func(tag entityTag) bool { return strings.HasPrefix(tag.text, valuePrefix) })
}

// maxChangedEvents limits the events in a 412 response to the newest ones.
const maxChangedEvents = 1000

// changedSince returns what has changed since an ETag was issued, or nil if nothing has.
func (s *Server) changedSince(ctx context.Context, tag string) (*client.Changed, error) {
	if seen, ok := versions.Seen(tag); ok {
		store, err := s.node.Store()
		if err != nil {
			return nil, err
		}
		h, _, err := versionlog.Read(store)
		if err != nil || h.Kept == seen {
			return nil, err
		}
		out := &client.Changed{ETag: h.Tag()}
		out.Error = fmt.Sprintf("version %d of the configuration is active, but your ETag is for version %d", h.Kept, seen)
		out.Versions = slices.DeleteFunc(slices.Clone(h.History), func(e versions.Entry) bool { return e.Version <= seen })
		return out, nil
	}
	text, ok := strings.CutPrefix(tag, statePrefix)
	hash, at, timed := strings.Cut(text, "-")
	ms, err := strconv.ParseInt(at, 10, 64)
	if !ok || !timed || err != nil {
		return nil, errUnknownTag
	}
	now := s.node.Status(ctx)
	tag = stateTag(&now)
	if strings.HasPrefix(tag, `"`+statePrefix+hash+"-") {
		return nil, nil
	}
	out := &client.Changed{ETag: tag}
	for e := range s.pastEvents(ctx, eventQuery{from: time.UnixMilli(ms)}, func(string) {}) {
		out.Events = append(out.Events, e)
		if len(out.Events) == 2*maxChangedEvents {
			out.Events = slices.Clone(out.Events[maxChangedEvents:])
		}
	}
	out.Events = out.Events[max(0, len(out.Events)-maxChangedEvents):]
	out.Error = "holders, maintenance or holds have changed since your ETag was issued"
	return out, nil
}

var errUnknownTag = errors.New("If-Match matches nothing; send the ETag of /v1/status or /v1/config, without W/")
