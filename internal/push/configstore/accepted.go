package configstore

import "encoding/json"

// acceptedErrors is the file with the keys of the configuration errors that this node has always run
// with, as a JSON list. They refuse no push. Releases before capability 8 do not write it.
const acceptedErrors = "accepted_errors"

// AcceptedErrors returns the recorded keys, or false if there is no record.
func (d Disk) AcceptedErrors() (keys []string, isRecorded bool) {
	err := json.Unmarshal([]byte(d.note(acceptedErrors)), &keys)
	return keys, err == nil
}

// SetAcceptedErrors records the keys of the errors that the operator has accepted on this node.
func (d Disk) SetAcceptedErrors(keys []string) error {
	text, _ := json.Marshal(keys) // strings cannot fail
	return d.setNote(acceptedErrors, string(text))
}
