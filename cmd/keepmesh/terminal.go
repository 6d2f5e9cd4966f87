package main

import (
	"io"
	"os"

	"golang.org/x/term"

	"github.com/keepmesh/keepmesh/internal/util/termtext"
)

// guardTerminal returns a writer that escapes control characters if f is a terminal. A pipe or a
// file gets configurations and values unchanged.
func guardTerminal(f *os.File) io.Writer {
	if isTerminal(f) {
		return termtext.Writer{Terminal: f}
	}
	return f
}

// unguarded undoes guardTerminal, for output with its own escape sequences.
func unguarded(w io.Writer) io.Writer {
	if guarded, ok := w.(termtext.Writer); ok {
		return guarded.Terminal
	}
	return w
}

// terminalSize returns the size of the terminal behind w. One that has none, such as a serial line, gets the
// traditional size.
func terminalSize(w io.Writer) (columns, rows int) {
	if f, ok := unguarded(w).(*os.File); ok {
		columns, rows, _ = term.GetSize(int(f.Fd())) // both are below 1 after an error
	}
	if columns < 1 || rows < 1 {
		return 80, 24
	}
	return columns, rows
}
