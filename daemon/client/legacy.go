package client

import "strings"

// lacksDryRun recognises the error with which a daemon of a release before capability 3
// rejects the field. That release sent no error codes.
func lacksDryRun(err error) bool { return strings.Contains(err.Error(), `unknown field "dry_run"`) }
