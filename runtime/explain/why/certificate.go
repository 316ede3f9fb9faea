package why

import (
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/health"
)

func (s *explainer) certificate(c *v1.Certificate) {
	st, issuing := &c.Status, c.Status.Conditions.Find(v1.ConditionIssuing)
	what, renewAt := "has not been renewed yet", st.Issued.RenewAt(s.Now)
	if st.Issued.Serial == "" {
		what = "has not been issued yet"
	}
	switch {
	case issuing.Status == "":
		s.setCause("%s: the leader has not processed it", what)
	case issuing.Status == meta.True:
		s.setCause("%s: %s", what, issuing.Message)
	case len(st.Ingresses) == 0:
		s.setCause("will not be renewed: no Ingress requests it; it is kept in case one needs it again")
	case !renewAt.After(s.Now) || st.Request != c.Metadata.Annotations[v1.AnnotationRenewAt]:
		s.setCause("is due for renewal, but the leader has not started to renew it; a locked leader cannot renew certificates")
		s.addCommand("warrenctl cluster unlock")
	default:
		s.setCauseUpTo(health.Progressing, "is valid, and will be renewed %s", v1.Until(renewAt, s.Now))
	}
	if st.Issued.Serial != "" {
		s.addDetail("the certificate of %s was signed by %s, and expires %s", c.Spec.Host, st.Issued.Signer, v1.Until(st.Issued.NotAfter, s.Now))
	}
	if f := st.Failure; f.Reason != "" && len(st.Ingresses) > 0 {
		if f.Message != issuing.Message {
			s.addDetail("the last attempt failed %s: %s", s.ago(f.Time), f.Message)
		}
		if f.RetryAt.After(s.Now) {
			s.addDetail("the next attempt is %s, after %s", v1.Until(f.RetryAt, s.Now), count(f.Refusals, "refusal"))
		}
		s.addCommand("warrenctl certificate renew %s", c.Metadata.Name)
	}
	if len(st.Ingresses) > 0 {
		s.addDetail("it is used by ingress/%s", strings.Join(st.Ingresses, ", ingress/"))
	}
	s.events(false)
}
