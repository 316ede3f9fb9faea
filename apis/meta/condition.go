package meta

import "time"

// ConditionStatus is True, False or Unknown.
type ConditionStatus string

// The values of a ConditionStatus.
const (
	True    ConditionStatus = "True"
	False   ConditionStatus = "False"
	Unknown ConditionStatus = "Unknown"
)

// Condition is one observed fact about an object, which users can read and programs can wait for.
type Condition struct {
	// Type is what the condition is about, such as Available.
	Type string `json:"type"`
	// Status is True, False or Unknown.
	Status ConditionStatus `json:"status"`
	// Reason is a machine-readable word for the cause.
	Reason string `json:"reason,omitempty"`
	// Message is a human-readable explanation.
	Message string `json:"message,omitempty"`
	// TransitionTime is when Status last changed.
	TransitionTime time.Time `json:"transitionTime,omitzero"`
}

// Conditions are the conditions in a status, in the order in which they were first set.
type Conditions []Condition

// Find returns the condition of a type, or a zero Condition.
func (c Conditions) Find(kind string) Condition {
	for _, x := range c {
		if x.Type == kind {
			return x
		}
	}
	return Condition{}
}

// With returns a copy with the condition set. TransitionTime changes only when Status does.
func (c Conditions) With(n Condition, now time.Time) Conditions {
	out := append(Conditions(nil), c...)
	n.TransitionTime = now
	for i, x := range out {
		if x.Type != n.Type {
			continue
		}
		if x.Status == n.Status {
			n.TransitionTime = x.TransitionTime
		}
		out[i] = n
		return out
	}
	return append(out, n)
}
