// Package unapplied has the record that a site keeps while it lacks the manifests of its approval.
package unapplied

import (
	"encoding/json"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// Annotation has Files. It is on the Cluster, which an admin can patch, unlike the Relay that reports it.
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

// Of returns the record of a Cluster, which may be nil.
func Of(c *v1.Cluster) (f Files, exists bool) {
	if c == nil || c.Metadata.Annotations[Annotation] == "" {
		return f, false
	}
	_ = json.Unmarshal([]byte(c.Metadata.Annotations[Annotation]), &f) // one that is damaged still counts
	return f, true
}
