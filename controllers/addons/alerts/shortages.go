package alerts

import (
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/health"
)

// shortageRelapses is how often a shortage is taken to have come back when it is first seen. A task that leaks is
// started again every few minutes, and all of its rounds are one incident.
const shortageRelapses = 2

func (s subject) isNode() bool { return s.about.Kind == v1.NodeKind.Name }

// withOffender lets the revision tell one offender from the next, since an incident has no field for a cause.
func withOffender(s subject, a health.Assessment) health.Assessment {
	if s.isNode() && a.Cause != s.about {
		a.Revision = a.Cause.Name
	}
	return a
}

func isShortage(s subject, reason string) bool {
	return s.isNode() && (reason == v1.ReasonShortage || reason == v1.ConditionDiskFull)
}

// newsOf returns the news of a failure of a node or a volume. A disk that is short and then full is the same news.
func newsOf(s subject, reason, offender string) news {
	if isShortage(s, reason) {
		return news{s, v1.ReasonShortage, offender}
	}
	return news{s, reason, ""}
}

// noteShortage updates what the receiver is taken to know of an open incident, and returns the incident.
func (c *clocks) noteShortage(s subject, x v1.Incident, f health.Assessment, now time.Time) v1.Incident {
	if isShortage(s, x.Reason) || s.isNode() && x.Reason == v1.ConditionDiskFault {
		c.told[news{s, v1.ReasonShortage, x.Revision}], c.told[news{s, v1.ReasonShortage, ""}] = now, now
	}
	if present := newsOf(s, f.Reason, f.Revision); isShortage(s, f.Reason) && !c.told[present].IsZero() {
		c.told[present] = now // offenders that take turns are posted once each
	}
	if f.Reason == v1.ReasonDiskLow { // a disk may stay low for months, and that must not hide its next flood
		x.Reason, x.Revision = f.Reason, ""
	}
	return x
}

// awaitsEndOfShortage reports whether a subject serves only until its service causes the next shortage.
func (c *clocks) awaitsEndOfShortage(s subject, known incidents) bool {
	service := c.blamed[s]
	if service == "" {
		return false
	}
	for other, x := range known {
		if isOpen(x) && isShortage(other, x.Reason) && x.Revision == service {
			return true
		}
	}
	return false
}

// serviceOf returns the service for which a subject does not serve, or "".
func serviceOf(s subject, f health.Assessment) string {
	switch v1.ServiceKind.Name {
	case s.about.Kind:
		return s.about.Name
	case f.Cause.Kind:
		return f.Cause.Name
	}
	return ""
}
