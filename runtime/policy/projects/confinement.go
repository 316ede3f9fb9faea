package projects

import (
	"cmp"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// Annotations with the names of projects, separated by commas.
const (
	// AnnotationTeams on the Cluster has the projects that have, or have had, limited users. It lets a plan know them
	// whose author may not read Users.
	AnnotationTeams = "warren.io/teams"
	// AnnotationConfined on the Cluster has those in which all workloads are confined. The others have run like this
	// since before an upgrade, and stay so until somebody is invited to them or deploys into them.
	AnnotationConfined = "warren.io/confined"
	// AnnotationConfines has the projects for which the write of its object was that invitation or deployment.
	// An admin sets it on a workload to accept what CheckCuts refuses.
	AnnotationConfines = "warren.io/confines"
)

// Listed returns the projects in one of those annotations of an object, which may be nil.
func Listed(o meta.Object, annotation string) []string {
	if o == nil {
		return nil
	}
	return v1.SplitProjects(o.Meta().Annotations[annotation])
}

// Joined returns some projects as the value of such an annotation.
func Joined(projects ...[]string) string {
	return strings.Join(slices.Compact(slices.Sorted(slices.Values(slices.Concat(projects...)))), ",")
}

// LimitedBy returns the projects to which a User, a Token or the Cluster limits a viewer or an operator.
func LimitedBy(o meta.Object) (names []string) {
	switch o := o.(type) {
	case *v1.User:
		return limitedTo(o.Spec.Role, o.Spec.Project)
	case *v1.Token:
		return limitedTo(o.Spec.Role, o.Spec.Project)
	case *v1.Cluster:
		for _, g := range cmp.Or(o.Spec.SingleSignOn, &v1.SingleSignOn{}).Groups {
			names = append(names, limitedTo(g.Role, strings.Join(g.Projects, ","))...)
		}
	}
	return names
}

// limitedTo also takes a role as it is written, before the server has made it that of a project.
func limitedTo(role v1.Role, projects string) []string {
	if !role.LimitedTo(projects).IsLimited() {
		return nil
	}
	return v1.SplitProjects(projects)
}

// IsConfined reports whether a workload has what Warren adds within a project, and keeps it.
func IsConfined(o meta.Object) bool {
	return o != nil && o.Meta().Annotations[v1.AnnotationLimited] != ""
}

// IsConfinable is true for the workloads that last, and can change. A job ends as it has begun.
func IsConfinable(o meta.Object) bool {
	kind := o.Key().Kind
	return (kind == v1.ServiceKind.Name || kind == v1.CronJobKind.Name) && o.Meta().Deleted.IsZero()
}

// Confine gives a workload what a limited user's write would.
func Confine(o meta.Object, project string) {
	o.Meta().Annotate(v1.AnnotationLimited, "true")
	complete(o, project)
}

// OfWorkload returns the project that the write of a workload records, or "". old may be nil. Of a job that debugs a
// task it is "", since that has what the task has.
func OfWorkload(old, o meta.Object) string {
	if j, isJob := o.(*v1.Job); v1.TemplateOf(o) == nil || isJob && j.Spec.Debug != nil {
		return ""
	}
	if old != nil && Recorded(o) == "" && Recorded(old) != "" {
		return Recorded(old)
	}
	return cmp.Or(Recorded(o), NewIndex(nil).OfWritten(o))
}

// ConfineWrite confines a workload that anybody writes into a project with limited users, and reports whether that is a
// deployment. Any other write leaves one alone that is not confined yet. old may be nil.
func ConfineWrite(old, o meta.Object, project string) (deploys bool) {
	arrives := old == nil || IsConfinable(old) && cmp.Or(Recorded(old), project) != project
	isUnmarked := !IsConfined(old) && !IsConfined(o)
	if !arrives && isUnmarked && sameTemplate(old, o) {
		return false
	}
	s, isService := o.(*v1.Service)
	was, _ := old.(*v1.Service)
	keepsAliases := isService && IsConfined(old) &&
		slices.Equal(s.Spec.Aliases, was.Spec.Aliases) && slices.Equal(s.Spec.TaskAliases, was.Spec.TaskAliases)
	if Confine(o, project); keepsAliases { // which are in the domain of another project if the service was moved
		s.Spec.Aliases, s.Spec.TaskAliases = slices.Clone(was.Spec.Aliases), slices.Clone(was.Spec.TaskAliases)
	}
	return arrives || !IsConfined(old) || !sameTemplate(old, o)
}

func sameTemplate(a, b meta.Object) bool {
	hash := func(o meta.Object) string {
		s := v1.Service{Spec: v1.ServiceSpec{TaskTemplate: *v1.TemplateOf(withDefaults(o))}}
		s.Spec.Internal = false // which changes in place
		return v1.TemplateHash(&s)
	}
	return hash(a) == hash(b)
}
