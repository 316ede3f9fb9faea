package rollouts

import (
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/health"
)

// releaseTime is how long a node may take to report that a port is free again. It tries every 30 s.
const releaseTime = 40 * time.Second

// openingTime is how long a node may take to report a new rule of its firewall.
const openingTime = 8 * time.Second

// assessPorts is not Healthy while clients do not reach a service at a published port. The report may be out of date:
// the user has just stopped the other program, or that was an earlier task of the service itself.
func (j *Judge) assessPorts(s *v1.Service) health.Assessment {
	a := health.AssessPorts(j.Input(), s)
	if a.Health == health.Healthy {
		delete(j.heldSince, s.Key())
		return a
	}
	if j.heldSince[s.Key()].IsZero() {
		j.heldSince[s.Key()] = time.Now()
	}
	patience := releaseTime
	if a.Reason == health.ReasonFirewalled {
		patience = openingTime
	}
	if created := j.expect.written[s.Key()]; created != nil && created.Meta().UID == 0 { // so its report is new, too
		patience = reportTime
	}
	if a.Health = health.Progressing; time.Since(j.heldSince[s.Key()]) >= patience {
		a.Health = health.Failing
	}
	return a
}
