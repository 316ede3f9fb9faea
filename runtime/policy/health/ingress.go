package health

import (
	"cmp"
	"fmt"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/routing"
)

const (
	// expiryWarning is how long before its end a certificate from a Secret is a problem, since only users can replace it.
	expiryWarning = 14 * 24 * time.Hour
	// overdueAfter is how long a renewal may be due without an error, as while no node answers challenges.
	overdueAfter = time.Hour
)

func (v *Input) ingressAspects(x *v1.Ingress) []Assessment {
	routes := v.assessRoutes(x, v1.IngressReady(x))
	if routes.Health == Healthy {
		routes = worse(routes, assessKeptChecks(x, Degraded).in(v1.TopicIngress))
	}
	if text := v.ExpiringCertificate(x); text != "" && routes.Topic != v1.TopicCertificate {
		return []Assessment{routes, assessed(Degraded, "ExpiresSoon", "%s", text).in(v1.TopicCertificate)}
	}
	return []Assessment{routes}
}

// assessKeptChecks says why an Ingress is served with checks that its spec lacks. ifLasting counts if only a user ends that.
func assessKeptChecks(x *v1.Ingress, ifLasting Health) Assessment {
	switch c := x.Status.Conditions.Find(routing.ConditionChecksKept); {
	case c.Status != meta.True:
		return Assessment{}
	case c.Reason == routing.ReasonUpdating:
		return ofCondition(Progressing, c)
	default:
		return ofCondition(ifLasting, c)
	}
}

// assessRoutes assesses an Ingress by its condition Ready.
func (v *Input) assessRoutes(x *v1.Ingress, ready meta.Condition) Assessment {
	switch ready.Reason {
	case v1.IngressCertificateMissing, v1.IngressCertificateInvalid, v1.IngressCertificateExpired:
		return ofCondition(Failing, ready).in(v1.TopicCertificate)
	case v1.IngressPending, v1.IngressIssuing:
		if ready.TransitionTime.IsZero() || v.within(ready.TransitionTime, startTime) {
			return ofCondition(Progressing, ready).in(v1.TopicIngress)
		}
	}
	a := v.assessReady(x, ready).in(v1.TopicIngress)
	if ready.Reason != v1.IngressNoReadyTasks {
		return a
	}
	var worst Assessment // a service that is new, or scaled to 0, is no failure
	for _, name := range x.Spec.Services() {
		if svc := Get[v1.Service](v, name); svc != nil && !Serves(*v, svc) {
			worst = worse(worst, a.atMost(max(v.assessAvailability(svc).Health, Paused)).because(svc.Key()))
		}
	}
	return cmp.Or(worst, a)
}

// ExpiringCertificate names a certificate of an Ingress that comes from a Secret and ends soon, or returns "".
func (v *Input) ExpiringCertificate(x *v1.Ingress) string {
	for _, c := range x.Status.Certificates {
		if c.Source.Kind == v1.SecretKind.Name && c.NotAfter.Sub(v.Now) < expiryWarning {
			return fmt.Sprintf("the certificate in secret %s is valid only until %s", c.Source.Name, c.NotAfter.UTC().Format(time.DateOnly))
		}
	}
	return ""
}

func (v *Input) certificateAspects(c *v1.Certificate) []Assessment {
	st := &c.Status
	health, what := Failing, c.Spec.Host+" has no certificate"
	overdue := !v.within(c.Metadata.Created, startTime)
	if st.Issued.Serial != "" {
		what = fmt.Sprintf("the certificate of %s, valid until %s, is not renewed", c.Spec.Host, st.Issued.NotAfter.Format(time.DateOnly))
	}
	valid := st.Issued.Serial != "" && st.Issued.NotAfter.After(v.Now)
	if valid {
		health = Degraded
		overdue = v.Now.Sub(st.Issued.RenewAt(v.Now)) > overdueAfter
	}
	var a Assessment
	switch issuing := st.Conditions.Find(v1.ConditionIssuing); {
	case len(st.Ingresses) == 0:
	case st.Failure.Reason != "":
		a = assessed(health, st.Failure.Reason, "%s: %s", what, st.Failure.Message)
	case overdue && issuing.Status == meta.True:
		a = assessed(health, "Overdue", "%s: %s", what, issuing.Message)
	case overdue:
		a = assessed(health, "Overdue", "%s: the leader may be locked", what)
	case !valid, issuing.Status == meta.True:
		a = assessed(Progressing, v1.ConditionIssuing, "a certificate for %s is being issued", c.Spec.Host)
	}
	return []Assessment{a.in(v1.TopicCertificate)}
}

func (v *Input) floatingAddressAspects(x *v1.FloatingAddress) []Assessment {
	return []Assessment{v.assessReady(x, x.Status.Conditions.Find(v1.ConditionReady)).in(v1.TopicIngress)}
}
