package expiry

import (
	"crypto/sha256"
	"os"
)

// Renewal detects that certificate files have been replaced. The zero value is ready to use.
type Renewal struct {
	seen     [sha256.Size]byte // the files' content at the previous poll
	reported [sha256.Size]byte // their content when Poll last returned true
}

// Poll reads the files, and reports whether they have a new content that is due to be loaded. A
// certificate and its key are replaced one after the other, so the content must be the same as at the
// previous poll. The first content counts as new. A file that cannot be read counts as empty.
func (r *Renewal) Poll(paths ...string) bool {
	var texts []byte
	for _, path := range paths {
		text, _ := os.ReadFile(path) // loading reports the error
		texts = append(append(texts, text...), 0)
	}
	content := sha256.Sum256(texts)
	isSettled := content == r.seen
	r.seen = content
	if !isSettled || content == r.reported {
		return false
	}
	r.reported = content
	return true
}
