package api

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/keepmesh/keepmesh/internal/api/web"
	"github.com/keepmesh/keepmesh/internal/service/host"
)

// parameter is a parameter in the OpenAPI description.
type parameter struct {
	Name     string `json:"name"`
	In       string `json:"in"`
	Required bool   `json:"required"`
	Schema   struct {
		Type string `json:"type"`
	} `json:"schema"`
}

// parameters returns the query parameters of each operator route, by pattern and name.
var parameters = sync.OnceValue(func() map[string]map[string]parameter {
	var doc struct {
		Paths map[string]map[string]struct {
			OperationID string      `json:"operationId"` // routes between nodes have none
			Parameters  []parameter `json:"parameters"`
		} `json:"paths"`
	}
	out := map[string]map[string]parameter{}
	if json.Unmarshal(web.OpenAPI, &doc) != nil {
		return out // a test makes sure that the description can be read
	}
	for path, methods := range doc.Paths {
		for method, x := range methods {
			if x.OperationID == "" {
				continue
			}
			allowed := map[string]parameter{}
			for _, p := range x.Parameters {
				if p.In == "query" {
					allowed[p.Name] = p
				}
			}
			out[strings.ToUpper(method)+" "+path] = allowed
		}
	}
	return out
})

// validateQuery rejects unknown, repeated and missing query parameters. Ignoring a misspelt one
// would silently drop part of the request, such as the end of a drain.
func validateQuery(next http.Handler, routes *http.ServeMux) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, route := routes.Handler(r)
		allowed, known := parameters()[route]
		if !known {
			next.ServeHTTP(w, r)
			return
		}
		if host.QueryOf(r).Refused(w) {
			return
		}
		given := r.URL.Query()
		for _, name := range slices.Sorted(maps.Keys(given)) {
			p, ok := allowed[name]
			if !ok && name != "who" { // the CLI adds this to every request
				known := cmp.Or(strings.Join(slices.Sorted(maps.Keys(allowed)), ", "), "none")
				host.Refuse(w, http.StatusBadRequest, fmt.Errorf("%s has no parameter %q; its parameters are: %s", route, name, known))
				return
			}
			if len(given[name]) > 1 && p.Schema.Type != "array" {
				host.Refuse(w, http.StatusBadRequest, fmt.Errorf("%s accepts %q only once, but got it %d times", route, name, len(given[name])))
				return
			}
		}
		for _, name := range slices.Sorted(maps.Keys(allowed)) {
			if allowed[name].Required && !given.Has(name) {
				host.Refuse(w, http.StatusBadRequest, fmt.Errorf("%s needs the parameter %q; see /openapi.json", route, name))
				return
			}
		}
		next.ServeHTTP(w, r)
	})
}
