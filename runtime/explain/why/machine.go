package why

import (
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/health"
)

// addUnfitNode says what is wrong with the node that the assessment blames, if it is unfit and the cause does not say.
func (s *explainer) addUnfitNode() {
	n, _ := s.Object(s.assessment.Cause).(*v1.Node)
	if health.IsUnfit(n) && !s.tells(n.Status.DiskFault.Message) {
		s.addDetail("%s", health.DescribeDiskFault(n))
	}
}
