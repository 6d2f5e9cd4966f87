package ipc

import (
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
)

// publicFieldsFile lists the fields of InstanceStatus and of the types in it. No generator writes it.
const publicFieldsFile = "testdata/public-fields.txt"

func TestInstanceStatusIsClosed(t *testing.T) {
	text, err := os.ReadFile(publicFieldsFile)
	if err != nil {
		t.Fatal(err)
	}
	public := strings.Split(strings.TrimSpace(string(text)), "\n")
	current := fieldsOf(reflect.TypeFor[InstanceStatus](), map[reflect.Type]bool{})
	for _, field := range current {
		if !slices.Contains(public, field) {
			t.Errorf("%s would become a permanent part of the JSON API, the Go API and the protocol between nodes.\n"+
				"Put a fact that only this node's control process needs into Snapshot, in a list by instance name.\n"+
				"If users or other nodes need it, add it to %s, and give it a number in mesh/capability.", field, publicFieldsFile)
		}
	}
	for _, field := range public {
		if !slices.Contains(current, field) {
			t.Errorf("%s is public, so it must keep its name and type", field)
		}
	}
}

// fieldsOf returns "Type.Field type" for each visible field of this module's structs that typ reaches.
func fieldsOf(typ reflect.Type, seen map[reflect.Type]bool) (fields []string) {
	isOurs := typ.PkgPath() == "" || strings.HasPrefix(typ.PkgPath(), "github.com/keepmesh/")
	switch kind := typ.Kind(); {
	case kind == reflect.Map:
		return slices.Concat(fieldsOf(typ.Key(), seen), fieldsOf(typ.Elem(), seen))
	case kind == reflect.Pointer || kind == reflect.Slice || kind == reflect.Array:
		return fieldsOf(typ.Elem(), seen)
	case kind != reflect.Struct || !isOurs || seen[typ]:
		return nil
	}
	seen[typ] = true
	var nested []string
	for f := range typ.Fields() {
		if f.IsExported() || f.Anonymous {
			fields = append(fields, typ.String()+"."+f.Name+" "+f.Type.String())
			nested = append(nested, fieldsOf(f.Type, seen)...)
		}
	}
	return append(fields, nested...)
}
