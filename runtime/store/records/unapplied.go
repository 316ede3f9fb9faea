package records

import (
	"encoding/json"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// AnnotationUnapplied has Unapplied. It is on the Cluster, which an admin can patch, unlike the Relay that reports it.
const AnnotationUnapplied = "warren.io/unapplied"

// Unapplied is the record that a site keeps while it lacks the manifests of its approval.
type Unapplied struct {
	Cause string `json:"cause"`
	// Missing are their objects that did not exist then. If there are none, only an admin ends the record.
	Missing []meta.Key `json:"missing,omitempty"`
}

// Encode returns the value of AnnotationUnapplied.
func (u Unapplied) Encode() string {
	data, _ := json.Marshal(u) // it has only strings
	return string(data)
}

// UnappliedOf returns the record of a Cluster, which may be nil.
func UnappliedOf(c *v1.Cluster) (u Unapplied, exists bool) {
	if c == nil || c.Metadata.Annotations[AnnotationUnapplied] == "" {
		return u, false
	}
	_ = json.Unmarshal([]byte(c.Metadata.Annotations[AnnotationUnapplied]), &u) // one that is damaged still counts
	return u, true
}
