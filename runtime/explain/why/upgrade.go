package why

import (
	"strings"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/health"
)

func (s *explainer) upgrade(u *v1.Upgrade) {
	st, state := &u.Status, health.DescribeUpgrade(s.Input, u)
	s.setCauseUpTo(health.Healthy, "is healthy: %s", state)
	if s.assessment.Reason == string(v1.UpgradeRolledBack) { // it counts as paused, but --resume does not continue it
		s.setCause("has ended: %s", s.assessment.Message)
	}
	if s.assessment.Health != health.Healthy {
		s.addDetail("%s", strings.TrimSuffix(state, "; "+s.assessment.Message))
	}
	switch {
	case !health.IsUpgradeObserved(u):
	case health.IsUpgradeStopped(u):
		s.addCommand("warrenctl cluster upgrade --retry   # or declare another version")
	case u.Spec.Paused:
		s.addCommand("warrenctl cluster upgrade --resume")
	case st.Waiting.Reason == v1.UpgradeWaitUnhealthy:
		s.addCommand("warrenctl cluster upgrade --ignore-health   # to go on regardless")
	case st.Waiting.Reason == v1.UpgradeWaitConfirmation:
		s.addCommand("warrenctl cluster upgrade --confirm   # or --rollback")
	}
	s.addCommand("warrenctl cluster upgrade   # the state of each node")
	s.events(false)
}
