package web

import (
	"bytes"
	"encoding/json"
	"flag"
	"maps"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/preflight"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/daemon/versions"
	"github.com/keepmesh/keepmesh/daemon/vrids"
)

// bodies has what programs send and get, by route. Routes between nodes are left out: both
// ends are of one project.
var bodies = map[string]struct{ asks, answers any }{
	"GET /v1/status":                 {nil, status.Status{}},
	"GET /v1/node":                   {nil, status.Node{}},
	"GET /v1/events":                 {nil, client.EventLine{}},
	"GET /v1/cluster/events":         {nil, client.EventLine{}},
	"GET /v1/holders":                {nil, []status.Course{}},
	"GET /v1/moves":                  {nil, status.Moves{}},
	"GET /v1/explain":                {nil, client.Explained{}},
	"GET /v1/vrids":                  {nil, []vrids.Known{}},
	"GET /v1/lvs":                    {nil, status.LVS{}},
	"POST /v1/lvs/drain":             {nil, client.Drained{}},
	"POST /v1/lvs/undrain":           {nil, client.Drained{}},
	"POST /v1/restart":               {nil, client.Restart{}},
	"GET /v1/restart":                {nil, client.RestartState{}},
	"POST /v1/reload":                {nil, client.Reloaded{}},
	"GET /v1/kv":                     {nil, client.Value{}},
	"PUT /v1/kv":                     {[]byte{}, client.Value{}},
	"DELETE /v1/kv":                  {nil, struct{}{}},
	"POST /v1/failover":              {client.Failover{}, client.Moved{}},
	"POST /v1/rebalance":             {nil, client.Rebalanced{}},
	"POST /v1/drill":                 {client.Drill{}, client.Drilled{}},
	"POST /v1/maintenance":           {client.Maintenance{}, client.Maintained{}},
	"POST /v1/turn":                  {client.TurnRequest{}, client.TurnLine{}},
	"POST /v1/ifdown":                {client.Ifdown{}, struct{}{}},
	"POST /v1/preflight":             {nil, preflight.Verdict{}},
	"POST /v1/preflight/notify":      {nil, preflight.NotifyTest{}},
	"GET /v1/config":                 {nil, client.Configs{}},
	"GET /v1/config/text":            {nil, versions.Bundle{}},
	"GET /v1/config/differences":     {nil, client.ConfigDifferences{}},
	"GET /v1/config/files":           {nil, []client.ConfigFile{}},
	"POST /v1/config/push":           {client.ConfigPush{}, client.ConfigAnswer{}},
	"POST /v1/config/plan":           {client.ConfigPush{}, client.ConfigAnswer{}},
	"POST /v1/config/confirm":        {nil, struct{}{}},
	"POST /v1/config/abort":          {nil, struct{}{}},
	"POST /v1/config/detach":         {nil, struct{}{}},
	"POST /v1/config/preview":        {client.ConfigSwitch{}, client.ConfigPreview{}},
	"POST /v1/config/reattach":       {nil, struct{}{}},
	"POST /v1/config/release":        {nil, struct{}{}},
	"GET /v1/cluster/files":          {nil, client.NodeFiles{}},
	"POST /v1/cluster/init":          {nil, struct{}{}},
	"POST /v1/cluster/invite":        {client.Invite{}, client.Invited{}},
	"GET /v1/cluster/invitations":    {nil, []client.Invitation{}},
	"DELETE /v1/cluster/invitations": {nil, struct{}{}},
	"POST /v1/cluster/join":          {client.Join{}, struct{}{}},
	"POST /v1/cluster/remove":        {nil, client.Removed{}},
	"POST /v1/cluster/reset":         {nil, struct{}{}},
	"POST /v1/cluster/standalone":    {nil, client.StandaloneState{}},
	"DELETE /v1/cluster/standalone":  {nil, client.StandaloneState{}},
	"POST /v1/cluster/vouch":         {nil, struct{}{}},
	"POST /v1/cluster/keys":          {nil, client.Rotated{}},
	"GET /v1/cluster/recover":        {nil, client.Survey{}},
	"POST /v1/cluster/recover":       {struct{}{}, client.Survey{}},
}

// own are fields that the daemon fills in, whatever the request says.
var own = []string{"Failover.by", "Drill.by", "Maintenance.by"}

type object = map[string]any

// schemas writes types of Go as OpenAPI has them.
type schemas struct {
	known, former object // by name; former has the descriptions
	types         map[string]reflect.Type
}

func (s *schemas) of(t *testing.T, x reflect.Type) object {
	if x.Kind() == reflect.Pointer {
		x = x.Elem()
	}
	switch x {
	case reflect.TypeFor[time.Time]():
		return object{"type": "string", "format": "date-time"}
	case reflect.TypeFor[time.Duration]():
		return object{"type": "integer", "format": "int64", "description": "nanoseconds"}
	case reflect.TypeFor[[]byte]():
		return object{"type": "string", "format": "byte"}
	case reflect.TypeFor[json.RawMessage]():
		return object{}
	}
	if x.Implements(reflect.TypeFor[json.Marshaler]()) || x.Implements(reflect.TypeFor[interface{ MarshalText() ([]byte, error) }]()) {
		return object{"type": "string"}
	}
	switch x.Kind() {
	case reflect.Bool:
		return object{"type": "boolean"}
	case reflect.String:
		return object{"type": "string"}
	case reflect.Float32, reflect.Float64:
		return object{"type": "number"}
	case reflect.Slice, reflect.Array:
		return object{"type": "array", "items": s.of(t, x.Elem())}
	case reflect.Map:
		return object{"type": "object", "additionalProperties": orNull(x.Elem(), s.of(t, x.Elem()))}
	case reflect.Interface:
		return object{}
	case reflect.Struct:
		if x.Name() == "" {
			return s.structure(t, x)
		}
		name := strings.ToUpper(x.Name()[:1]) + x.Name()[1:]
		if x == reflect.TypeFor[client.Failure]() {
			name = "Error"
		}
		if other, ok := s.types[name]; ok && other != x {
			path := strings.Split(x.PkgPath(), "/")
			pkg := path[len(path)-1]
			name = strings.ToUpper(pkg[:1]) + pkg[1:] + name
		}
		if _, ok := s.known[name]; !ok {
			s.known[name], s.types[name] = nil, x // it may contain itself
			s.known[name] = s.structure(t, x)
		}
		return object{"$ref": "#/components/schemas/" + name}
	default:
		if x.Kind() < reflect.Int || x.Kind() > reflect.Uint64 {
			break
		}
		if x.Size() < 8 {
			return object{"type": "integer", "format": "int32"}
		}
		return object{"type": "integer", "format": "int64"}
	}
	t.Fatalf("what is a %s in JSON?", x)
	return nil
}

// orNull lets a schema allow null if a value of the type can be nil.
func orNull(x reflect.Type, schema object) object {
	if !slices.Contains([]reflect.Kind{reflect.Pointer, reflect.Slice, reflect.Map}, x.Kind()) {
		return schema
	}
	if schema["$ref"] != nil {
		return object{"anyOf": []any{schema, object{"type": "null"}}}
	}
	if schema["type"] != nil {
		schema["type"] = []any{schema["type"], "null"}
	}
	return schema
}

func (s *schemas) structure(t *testing.T, x reflect.Type) object {
	properties, required := object{}, []any{}
	former, _ := s.former[x.Name()].(object)
	described, _ := former["properties"].(object)
	for _, f := range reflect.VisibleFields(x) {
		name, options, _ := strings.Cut(f.Tag.Get("json"), ",")
		if name == "-" || f.Anonymous && name == "" || !f.IsExported() || slices.Contains(own, x.Name()+"."+name) {
			continue
		}
		if name == "" {
			name = f.Name
		}
		p := s.of(t, f.Type)
		if old, _ := described[name].(object); old != nil && p["$ref"] == nil {
			for _, word := range []string{"description", "enum"} {
				if old[word] != nil {
					p[word] = old[word]
				}
			}
		}
		if options == "" {
			p = orNull(f.Type, p)
		}
		properties[name] = p
		// What is nil stands there as null, and so is none that can be relied on.
		if options == "" && f.Type.Kind() != reflect.Pointer && f.Type.Kind() != reflect.Slice && f.Type.Kind() != reflect.Map {
			required = append(required, name)
		}
	}
	out := object{"type": "object", "properties": properties}
	for _, b := range bodies {
		if reflect.TypeOf(b.asks) == x { // people know what has to be said
			required, _ = former["required"].([]any)
		}
	}
	if len(required) > 0 {
		out["required"] = required
	}
	if former["description"] != nil {
		out["description"] = former["description"]
	}
	return out
}

//go:generate go test -vet=off -count=1 -run ^TestOpenAPIMatchesTheCode$ -update .

var update = flag.Bool("update", false, "rewrite openapi.json")

// The parameters, bodies and responses in openapi.json are generated from the code. Its summaries
// and descriptions are edited in the file, and are kept.
func TestOpenAPIMatchesTheCode(t *testing.T) {
	const file = "openapi.json"
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	var doc object
	if err := json.Unmarshal(text, &doc); err != nil {
		t.Fatal(err)
	}
	components := doc["components"].(object)
	s := &schemas{known: object{}, former: components["schemas"].(object), types: map[string]reflect.Type{}}
	s.of(t, reflect.TypeFor[client.Failure]()) // every route may answer with these
	s.of(t, reflect.TypeFor[client.Changed]())
	read := readParameters(t)
	paths := doc["paths"].(object)
	for _, path := range slices.Sorted(maps.Keys(paths)) {
		methods := paths[path].(object)
		for _, method := range slices.Sorted(maps.Keys(methods)) {
			route, op := strings.ToUpper(method)+" "+path, methods[method].(object)
			between := strings.HasPrefix(op["summary"].(string), "Between nodes")
			body, ok := bodies[route]
			if !ok && !between && strings.HasPrefix(path, "/v1/") {
				t.Errorf("%s: say in bodies what it takes and gives", route)
			}
			if between {
				continue
			}
			describe(t, s, op, route, body.asks, body.answers)
			parameters(t, op, path, read[route])
		}
	}
	components["schemas"] = s.known
	now, err := json.MarshalIndent(doc, "", " ")
	if err != nil {
		t.Fatal(err)
	}
	now = append(now, '\n')
	for _, m := range regexp.MustCompile(`"#/components/schemas/([^"]*)"`).FindAllSubmatch(now, -1) {
		if s.known[string(m[1])] == nil {
			t.Errorf("there is no schema %s", m[1])
		}
	}
	if bytes.Equal(now, text) {
		return
	}
	if !*update {
		t.Fatalf("%s is out of date; run make generate", file)
	}
	if err := os.WriteFile(file, now, 0o644); err != nil {
		t.Fatal(err)
	}
}

// describe sets body and answer of a route.
func describe(t *testing.T, s *schemas, op object, route string, asks, answers any) {
	delete(op, "requestBody")
	if asks != nil {
		kind, schema := "application/json", s.of(t, reflect.TypeOf(asks))
		if _, ok := asks.([]byte); ok {
			kind, schema = "application/octet-stream", object{"type": "string", "format": "binary"}
		}
		op["requestBody"] = object{"required": true, "content": object{kind: object{"schema": schema}}}
	}
	if answers == nil {
		return
	}
	kind := "application/json"
	if strings.HasSuffix(route, "/events") || route == "POST /v1/turn" {
		kind = "application/x-ndjson"
	}
	op["responses"].(object)["200"].(object)["content"] = object{kind: object{"schema": orNull(reflect.TypeOf(answers), s.of(t, reflect.TypeOf(answers)))}}
}

// parameters sets those of the query, and keeps the others.
func parameters(t *testing.T, op object, path string, read map[string]string) {
	list, _ := op["parameters"].([]any)
	former := object{}
	list = slices.DeleteFunc(list, func(x any) bool {
		p := x.(object)
		if p["in"] == "query" {
			former[p["name"].(string)] = p
		}
		return p["in"] == "query"
	})
	for _, name := range slices.Sorted(maps.Keys(read)) {
		p, _ := former[name].(object)
		if p == nil {
			p = object{"name": name, "in": "query", "description": ""}
		}
		if p["description"] == "" {
			t.Errorf("%s: say in openapi.json what the parameter %s means", path, name)
		}
		p["schema"] = map[string]object{
			"Text": {"type": "string"}, "List": {"type": "array", "items": object{"type": "string"}}, "Flag": {"type": "boolean"},
			"Number": {"type": "integer", "format": "int64"}, "Duration": {"type": "string"}, "Time": {"type": "string", "format": "date-time"},
		}[read[name]]
		list = append(list, p)
	}
	delete(op, "parameters")
	if len(list) > 0 {
		op["parameters"] = list
	}
}
