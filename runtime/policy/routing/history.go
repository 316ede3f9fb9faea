package routing

import (
	"encoding/json/v2"
	"maps"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// Annotation on a Service is its History as JSON. The service has it, since its Ingresses may be renamed or deleted.
const Annotation = "warren.io/route-checks"

// History says behind which checks the versions of a service were deployed, the latest first.
type History []Period

// Period is a time in which the routes of a service have stayed the same, and at least one of them had a check.
type Period struct {
	// Rules have only the route and the checks. Open ones are among them, since they limit what the others cover.
	Rules []v1.IngressRule `json:"rules"`
	// Versions has the shape of each template that was deployed behind the rules, by its hash.
	Versions map[string]string `json:"versions,omitempty"`
	// Successor is the shape of the template that the service had when the period ended. It is "" until then.
	Successor string `json:"successor,omitempty"`
	// Serving is set while a task of the versions may get requests, after the period has ended.
	Serving bool `json:"serving,omitzero"`
}

// HistoryOf returns what is on record for a service, which may be nil.
func HistoryOf(s *v1.Service) (h History) {
	if s == nil || s.Metadata.Annotations[Annotation] == "" || json.Unmarshal([]byte(s.Metadata.Annotations[Annotation]), &h) != nil {
		return nil
	}
	return h
}

// String returns the value of Annotation.
func (h History) String() string {
	if len(h) == 0 {
		return ""
	}
	data, _ := json.Marshal(h, json.Deterministic(true)) // plain data can always be encoded
	return string(data)
}

// InForce returns the periods whose checks a service needs now, without their versions. The service alone tells that,
// so the commit that brings a version back also brings back its checks.
func InForce(s *v1.Service) (h History) {
	for _, p := range HistoryOf(s) {
		if p.Successor == "" || p.Serving || p.isBack(s) {
			h = append(h, Period{Rules: p.Rules})
		}
	}
	return h
}

// PasswordsFor returns the Secrets of basicAuth that a service does not need now, but would with the template of a hash.
func PasswordsFor(s *v1.Service, hash string) (names []string) {
	var inForce, needed v1.IngressSpec
	for _, p := range InForce(s) {
		inForce.Rules = append(inForce.Rules, p.Rules...)
	}
	for _, p := range HistoryOf(s) {
		if p.Versions[hash] != "" {
			needed.Rules = append(needed.Rules, p.Rules...)
		}
	}
	return slices.DeleteFunc(needed.PasswordSecrets(), func(name string) bool { return slices.Contains(inForce.PasswordSecrets(), name) })
}

// IsBack reports whether a rollback or an undo has returned a service to a version that needs former checks.
func IsBack(s *v1.Service) bool {
	waits := s.Status.ObservedGeneration < s.Metadata.Generation || v1.AwaitedUpdates(s) != ""
	return !waits && slices.ContainsFunc(HistoryOf(s), func(p Period) bool { return p.Successor != "" && p.isBack(s) })
}

func (p Period) isBack(s *v1.Service) bool {
	return p.Versions[s.Status.Image.Template] != "" || p.hasShape(shapeOf(s))
}

// hasShape is false for that of the successor, which then differs by no more than a moved tag or the content of a file.
func (p Period) hasShape(shape string) bool {
	return shape != p.Successor && slices.Contains(slices.Collect(maps.Values(p.Versions)), shape)
}

// shapeOf identifies the template of a service. Unlike the hash, it outlasts a restart and a new password.
func shapeOf(s *v1.Service) string {
	var bare v1.Service
	bare.Spec.TaskTemplate = s.Spec.TaskTemplate
	bare.Spec.Internal = false
	return v1.TemplateHash(&bare)
}

// Facts are what a history follows. The status of the service has to be about its present spec.
type Facts struct {
	Service   *v1.Service
	Ingresses []*v1.Ingress // at least those that lead to it
	Tasks     []*v1.Task
	Revisions []*v1.Revision
}

// Next returns the history that the service should have on record.
func (f Facts) Next() History {
	h, rules := HistoryOf(f.Service), rulesTo(f.Service.Metadata.Name, f.Ingresses)
	wanted, shape := v1.WantedTemplate(f.Service), shapeOf(f.Service)
	isOpen := func() bool { return len(h) > 0 && h[0].Successor == "" }
	if isOpen() && !sameRules(h[0].Rules, rules) {
		h[0].Successor = shape
		delete(h[0].Versions, wanted) // the new rules are meant for it
	}
	if !isOpen() && slices.ContainsFunc(rules, v1.IngressRule.IsProtected) {
		h = slices.Insert(h, 0, Period{Rules: rules})
	}
	for i := range h {
		p := &h[i]
		switch {
		case p.Successor == "":
			p.add(wanted, shape)
			f.addRestored(p)
		case isCovered(p.Rules, rules): // the checks are back, and the open period has it
			maps.DeleteFunc(p.Versions, func(hash, its string) bool { return hash == wanted || its == shape && f.isUpdated() })
		case p.hasShape(shape):
			p.add(wanted, shape)
		}
		maps.DeleteFunc(p.Versions, func(hash, _ string) bool { return hash != wanted && !f.isKept(hash) })
		p.Serving = p.Successor != "" && slices.ContainsFunc(f.Tasks, func(t *v1.Task) bool {
			return p.Versions[t.Spec.TemplateHash] != "" && MayServe(t)
		})
	}
	return slices.DeleteFunc(h, func(p Period) bool { return len(p.Versions) == 0 })
}

func (p *Period) add(hash, shape string) {
	if p.Versions == nil {
		p.Versions = map[string]string{}
	}
	p.Versions[hash] = shape
}

// addRestored adds the revision that serves in place of a failed one.
func (f Facts) addRestored(p *Period) {
	for _, r := range f.Revisions {
		if hash := r.Spec.Hash; hash == f.Service.Status.Image.Template && p.Versions[hash] == "" && f.isRolledBack() {
			earlier := meta.CloneOf(f.Service)
			r.Spec.Restore(earlier)
			p.add(hash, shapeOf(earlier))
		}
	}
}

func (f Facts) isRolledBack() bool {
	return f.Service.Status.Rollout != nil && f.Service.Status.Rollout.Phase == v1.RolledBack
}

func (f Facts) isUpdated() bool {
	return f.Service.Status.Conditions.Find(v1.ConditionUpdated).Status == meta.True
}

// isKept reports whether a template runs, or can come back.
func (f Facts) isKept(hash string) bool {
	return hash == f.Service.Status.Image.Template ||
		slices.ContainsFunc(f.Revisions, func(r *v1.Revision) bool { return r.Spec.Hash == hash }) ||
		slices.ContainsFunc(f.Tasks, func(t *v1.Task) bool { return t.Spec.TemplateHash == hash })
}

// MayServe reports whether a task gets requests, or may in time. A deleted one does until it has left the nodes' routes.
func MayServe(t *v1.Task) bool {
	return !t.Status.Phase.Terminal() && (t.Metadata.Deleted.IsZero() || t.Status.Ready && !t.Status.Released)
}

// rulesTo returns the routes that lead to a service, with their checks, in the order of their names.
func rulesTo(service string, ingresses []*v1.Ingress) (rules []v1.IngressRule) {
	byRoute := map[string]v1.IngressRule{}
	for _, ing := range ingresses {
		for _, r := range ing.Spec.Rules {
			if r.Service == service {
				byRoute[r.Route()] = v1.IngressRule{Host: r.Host, Path: r.Path, PathType: r.PathType,
					Allow: r.Allow, BasicAuth: r.BasicAuth, ForwardAuth: r.ForwardAuth}
			}
		}
	}
	for _, route := range meta.SortedKeys(byRoute) {
		rules = append(rules, byRoute[route])
	}
	return rules
}

// sameRules compares rules as they are recorded, where an empty list is the same as none.
func sameRules(a, b []v1.IngressRule) bool {
	return History{{Rules: a}}.String() == History{{Rules: b}}.String()
}

// isCovered reports whether later rules have each protected route of earlier ones, and no route lacks a check that it had.
func isCovered(earlier, later []v1.IngressRule) bool {
	isGone := func(r v1.IngressRule) bool {
		return r.IsProtected() && !slices.ContainsFunc(later, func(other v1.IngressRule) bool { return other.Route() == r.Route() })
	}
	return !slices.ContainsFunc(earlier, isGone) && !slices.ContainsFunc(tableOf(earlier).Compare(tableOf(later)), Route.isWeakened)
}
