package dbus

import (
	"encoding/xml"
	"errors"
	"slices"
	"strings"
	"sync"

	"github.com/godbus/dbus/v5"
	"github.com/godbus/dbus/v5/introspect"
)

// objects holds the exported objects by path, and implements dbus.Handler. Its replies and errors
// match those of GDBus, which keepalived uses. It is safe for concurrent use.
type objects struct {
	mu sync.Mutex
	at map[dbus.ObjectPath]object
}

// object has the methods of each of its interfaces.
type object map[string]calls

// calls maps names to methods. The library could use reflection instead, but that makes the linker
// keep every method of the program, which is an eighth of its size.
type calls map[string]method

// method is a handler and the signature of its arguments.
type method struct {
	takes string
	do    func(args []any) ([]any, *dbus.Error)
}

const (
	introspectable = "org.freedesktop.DBus.Introspectable"
	propertiesOf   = "org.freedesktop.DBus.Properties"
)

func (h *objects) put(path dbus.ObjectPath, o object) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if o == nil {
		delete(h.at, path)
		return
	}
	h.at[path] = o
}

// LookupObject implements dbus.Handler. It always succeeds, and LookupMethod returns the error for
// a missing object.
func (h *objects) LookupObject(path dbus.ObjectPath) (dbus.ServerObject, bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return target{path: path, object: h.at[path], children: h.below(path)}, true
}

// below returns the child nodes of a path. The mutex is held.
func (h *objects) below(path dbus.ObjectPath) (out []introspect.Node) {
	for p := range h.at {
		rest, ok := strings.CutPrefix(string(p), strings.TrimSuffix(string(path), "/")+"/")
		name, _, _ := strings.Cut(rest, "/")
		if ok && !slices.ContainsFunc(out, func(n introspect.Node) bool { return n.Name == name }) {
			out = append(out, introspect.Node{Name: name})
		}
	}
	slices.SortFunc(out, func(a, b introspect.Node) int { return strings.Compare(a.Name, b.Name) })
	return out
}

// target is the object and interface that a call addresses.
type target struct {
	path     dbus.ObjectPath
	object   object // nil if it does not exist
	children []introspect.Node
	name     string // of the interface
}

// LookupInterface implements dbus.ServerObject.
func (t target) LookupInterface(name string) (dbus.Interface, bool) {
	t.name = name
	return t, true
}

// LookupMethod implements dbus.Interface.
func (t target) LookupMethod(name string) (dbus.Method, bool) {
	if t.object == nil && t.name == introspectable && name == "Introspect" {
		return call{method{"", func([]any) ([]any, *dbus.Error) { return t.directory() }}}, true
	}
	for of, methods := range t.object {
		if m, ok := methods[name]; ok && (t.name == of || t.name == "") {
			return call{m}, true
		}
	}
	callErr := failure("UnknownMethod", "No such interface “%s” on object at path %s", t.name, t.path)
	switch {
	case t.object == nil:
		callErr = failure("UnknownMethod", "Object does not exist at path “%s”", t.path)
	case t.object[t.name] != nil && strings.HasPrefix(t.name, interfaces):
		callErr = failure("UnknownMethod", "No such method “%s”", name)
	}
	return call{method{anything, func([]any) ([]any, *dbus.Error) { return nil, callErr }}}, true
}

// directory introspects a path that has only children.
func (t target) directory() ([]any, *dbus.Error) {
	b, err := xml.Marshal(introspect.Node{Children: t.children})
	if err != nil {
		return nil, dbus.MakeFailedError(err)
	}
	return []any{strings.TrimSpace(introspect.IntrospectDeclarationString) + string(b)}, nil
}

// anything is the signature of a method that ignores its arguments.
const anything = "*"

// call adapts a method to the library, and decodes its own arguments.
type call struct{ method }

// DecodeArguments implements dbus.ArgumentDecoder.
func (c call) DecodeArguments(_ *dbus.Conn, _ string, _ *dbus.Message, args []any) ([]any, error) {
	if got := dbus.SignatureOf(args...).String(); got != c.takes && c.takes != anything {
		return nil, failure("InvalidArgs", "Type of message, “(%s)”, does not match expected type “(%s)”", got, c.takes)
	}
	return args, nil
}

// Call implements dbus.Method.
func (c call) Call(args ...any) ([]any, error) {
	out, err := c.do(args)
	if err != nil {
		return nil, err
	}
	return out, nil
}

// The rest of dbus.Method is only used by the library's default decoder.

func (c call) NumArguments() int     { return 0 }
func (c call) NumReturns() int       { return 0 }
func (c call) ArgumentValue(int) any { return errors.ErrUnsupported }
func (c call) ReturnValue(int) any   { return errors.ErrUnsupported }
