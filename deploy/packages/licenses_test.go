package main

import (
	"debug/buildinfo"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"
)

// The modules are taken from a real binary, and not from the list that the generator uses.
func TestEveryLinkedModuleHasItsLicense(t *testing.T) {
	r := release{root: "../..", architectures: architectures}
	binary := filepath.Join(t.TempDir(), "keepmesh")
	if _, err := r.goCommand(runtime.GOARCH, "build", "-ldflags=-s -w", "-o", binary, "./cmd/keepmesh"); err != nil {
		t.Fatal(err)
	}
	info, err := buildinfo.ReadFile(binary)
	if err != nil || len(info.Deps) == 0 {
		t.Fatalf("got %v, %v; want the binary's modules", info, err)
	}
	licenses, err := r.licenses()
	if err != nil {
		t.Fatal(err)
	}
	names := []string{info.GoVersion}
	for _, module := range info.Deps {
		names = append(names, module.Path+" "+module.Version)
	}
	grant := regexp.MustCompile(`Permission is hereby granted|Redistribution and use|Mozilla Public License|Apache License`)
	for _, name := range names {
		_, section, _ := strings.Cut(string(licenses.data), name+"\nSource: https://")
		section, _, _ = strings.Cut(section, "\nSource: https://")
		if !grant.MatchString(section) {
			t.Errorf("%s: got %.200q, want its source and a known licence", name, section)
		}
	}
}
