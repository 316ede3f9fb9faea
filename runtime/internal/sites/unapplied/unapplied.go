// Package unapplied has the record that a site keeps while it lacks the manifests of its approval.
package unapplied

import (
	"encoding/json"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// Annotation on the Relay has Files.
const Annotation = "warren.io/unapplied"

// Files describes manifests that have failed.
type Files struct {
	Cause string `json:"cause"`
	// Missing are their objects that did not exist then. If there are none, only an admin ends the record.
	Missing []meta.Key `json:"missing,omitempty"`
}

// Encode returns the value of Annotation.
func (f Files) Encode() string {
	data, _ := json.Marshal(f) // it has only strings
	return string(data)
}

// Of returns the record of a Relay, which may be nil.
func Of(r *v1.Relay) (f Files, exists bool) {
	if r == nil || r.Metadata.Annotations[Annotation] == "" {
		return f, false
	}
	_ = json.Unmarshal([]byte(r.Metadata.Annotations[Annotation]), &f) // one that is damaged still counts
	return f, true
}
