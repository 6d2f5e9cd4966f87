package rollout

import "strings"

// The reason of a rollback may end with advice on how to push the version anyway. These beginnings are frozen,
// because the history has the reasons that leaders of earlier releases have written.
const (
	adviceNow   = ". If that is intended, push with --now"
	adviceForce = ". Use --force to keep such a version"
)

// SplitAdvice separates the cause of a rollback from the advice that only the author of the push needs.
func SplitAdvice(reason string) (cause, advice string) {
	for _, beginning := range []string{adviceNow, adviceForce} {
		if at := strings.LastIndex(reason, beginning); at >= 0 {
			return reason[:at], reason[at+len(". "):]
		}
	}
	return reason, ""
}

// Cause returns the reason of a rollback without its advice.
func Cause(reason string) string {
	cause, _ := SplitAdvice(reason)
	return cause
}
