package main

import (
	"fmt"
	"io"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/keepmesh/keepmesh/config"
)

const (
	// stdinArgument stands for standard input in place of a file.
	stdinArgument = "-"
	// stdinName is the name of such a file in messages and in the stored version.
	stdinName = "stdin"
	// maxStdinBytes is the parser's limit for one file.
	maxStdinBytes = 64 << 20
)

// pipedFile is a main file from standard input. Its includes are relative to the working directory.
type pipedFile struct {
	config.Source
	text string
}

// Read implements config.Source.
func (f pipedFile) Read(name string) (string, error) {
	if name == f.Main() {
		return f.text, nil
	}
	return f.Source.Read(name)
}

// sourceOf returns the configuration that a FILE argument names.
func sourceOf(cmd *cobra.Command, file string) (config.Source, error) {
	if file != stdinArgument {
		return config.File(file), nil
	}
	text, err := io.ReadAll(io.LimitReader(cmd.InOrStdin(), maxStdinBytes+1))
	if err != nil {
		return nil, fmt.Errorf("reading standard input: %w", err)
	}
	if len(text) > maxStdinBytes {
		return nil, fmt.Errorf("standard input has more than %d MiB; check that it is a keepalived.conf", maxStdinBytes>>20)
	}
	path, err := filepath.Abs(stdinName)
	return pipedFile{config.File(path), string(text)}, err
}
