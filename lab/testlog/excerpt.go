package testlog

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// DirVariable is the environment variable that names the directory for the logs of failed tests. The
// default is the directory for temporary files.
const DirVariable = "KEEPMESH_LOGS"

// excerptLines is how many lines of a log a test prints.
const excerptLines = 12

// Excerpt returns a log for a failure message. A long one is saved in a file that outlasts the test,
// and only that file's path and its last lines are returned. name becomes a part of the path.
func Excerpt(t testing.TB, name, log string) string {
	lines := strings.Split(strings.TrimRight(log, "\n"), "\n")
	if len(lines) <= excerptLines {
		return log
	}
	path, err := save(t.Name()+"-"+name, log)
	if err != nil {
		return fmt.Sprintf("(cannot save it: %v)\n%s", err, log)
	}
	return fmt.Sprintf("%s, which ends with\n%s", path, strings.Join(lines[len(lines)-excerptLines:], "\n"))
}

func save(name, log string) (path string, err error) {
	const maxNameLength = 150 // bytes; the kernel allows 255
	name = strings.Map(safeInFileName, name)
	file, err := os.CreateTemp(os.Getenv(DirVariable), name[:min(len(name), maxNameLength)]+"-*.log")
	if err != nil {
		return "", err
	}
	defer file.Close()
	_, err = file.WriteString(log)
	return filepath.Clean(file.Name()), err
}

func safeInFileName(r rune) rune {
	const allowed = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-"
	if strings.ContainsRune(allowed, r) {
		return r
	}
	return '_'
}
