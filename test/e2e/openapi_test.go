package e2e

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math"
	"net/http"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/lab/script"
)

// jsonSchema is the part of JSON Schema that openapi.json uses.
type jsonSchema struct {
	Ref                  string `json:"$ref"`
	Type                 any    // a name, or a list of names
	AnyOf                []*jsonSchema
	Enum                 []any
	Required             []string
	Items                *jsonSchema
	Properties           map[string]*jsonSchema
	AdditionalProperties *jsonSchema
}

type openAPI struct {
	Components struct{ Schemas map[string]*jsonSchema }
	Paths      map[string]map[string]struct {
		Responses map[string]struct {
			Content map[string]struct{ Schema *jsonSchema }
		}
	}
}

// violations lists where a value differs from its schema.
func (doc *openAPI) violations(at string, s *jsonSchema, value any) (found []string) {
	switch {
	case s == nil:
		return []string{at + " is not declared"}
	case s.Ref != "":
		return doc.violations(at, doc.Components.Schemas[path.Base(s.Ref)], value)
	case s.Type == nil:
		for _, option := range s.AnyOf {
			more := doc.violations(at, option, value)
			if more == nil {
				return nil
			}
			found = append(found, more...)
		}
		return found
	}
	types := []string{"null"}
	switch value := value.(type) {
	case bool:
		types = []string{"boolean"}
	case string:
		types = []string{"string"}
	case float64:
		types = []string{"number"}
		if value == math.Trunc(value) {
			types = append(types, "integer")
		}
	case []any:
		types = []string{"array"}
		for _, item := range value {
			found = append(found, doc.violations(at+"[]", s.Items, item)...)
		}
	case map[string]any:
		types = []string{"object"}
		for key, field := range value {
			found = append(found, doc.violations(at+"."+key, cmp.Or(s.Properties[key], s.AdditionalProperties), field)...)
		}
		for _, key := range s.Required {
			if _, ok := value[key]; !ok {
				found = append(found, at+" lacks "+key)
			}
		}
	}
	hasType := slices.ContainsFunc(types, func(name string) bool { return strings.Contains(fmt.Sprint(s.Type), name) })
	if !hasType || (s.Enum != nil && !slices.Contains(s.Enum, value)) {
		found = append(found, fmt.Sprintf("%s is %v, want %v %v", at, value, s.Type, s.Enum))
	}
	return found
}

func TestRepliesMatchOpenAPI(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{})
	f.startAll()
	client := http.Client{Timeout: waitTimeout, Transport: &http.Transport{DialContext: f.node(2).DialContext, DisableKeepAlives: true}}
	get := func(target string, into any) {
		reply, err := client.Get("http://127.0.0.1:7980" + target)
		if err != nil {
			t.Fatal(err)
		}
		defer reply.Body.Close()
		if err := json.NewDecoder(reply.Body).Decode(into); err != nil || reply.StatusCode != http.StatusOK {
			t.Errorf("%s: %s, %v", target, reply.Status, err)
		}
	}
	var doc openAPI
	get("/openapi.json", &doc)
	validate := func() {
		for _, name := range []string{"status", "node", "events", "cluster/events", "holders", "moves", "vrids", "lvs", "config", "config/differences", "explain?what=" + fleetName} {
			var value any
			get("/v1/"+name, &value)
			route, _, _ := strings.Cut("/v1/"+name, "?")
			content := doc.Paths[route]["get"].Responses["200"].Content
			for _, violation := range doc.violations(route, cmp.Or(content["application/json"].Schema, content["application/x-ndjson"].Schema), value) {
				t.Error(violation)
			}
		}
	}
	validate()
	script.Check(f.node(1).Kill())
	f.holds(fleetVIP, "n2")
	validate()
}
