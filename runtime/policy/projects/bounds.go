package projects

import (
	"encoding/json"
	"errors"
	"reflect"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// Bounds is the record of a workload that the grants and the ceiling of its project bind.
type Bounds struct {
	// Exempt is what it had beyond them when they came to bind it, like secrets=smtp or limits=memory. An entry ends
	// when the spec does without it, or the project gets it. None is added later.
	Exempt []string `json:"exempt,omitempty"`
	// Images are the repositories that needed a grant when they were written. That depends on what others do, which
	// must not stop a workload later.
	Images []string `json:"images,omitempty"`
}

// BoundsOf returns the record of a workload, and whether it has one.
func BoundsOf(o meta.Object) (b Bounds, ok bool) {
	text := o.Meta().Annotations[v1.AnnotationBounds]
	if text != "" && json.Unmarshal([]byte(text), &b) != nil {
		b = Bounds{} // a damaged record exempts from nothing
	}
	return b, text != ""
}

func (b Bounds) exempts(r *Refusal) bool { return slices.Contains(b.Exempt, r.entry()) }

func (r *Refusal) entry() string { return r.Grant + "=" + r.Value }

// IsBound reports whether the limits of its project bind an object. Most projects are just the names of stacks, and have
// neither a Project nor limited users. A debug job is judged by who may enter its target.
func IsBound(o meta.Object, hasSettings bool) bool {
	if j, isJob := o.(*v1.Job); isJob && (j.Spec.Debug != nil || j.Metadata.Owner.Kind == v1.CronJobKind.Name) {
		return false
	}
	isLimited := o.Meta().Annotations[v1.AnnotationLimited] != ""
	isWorkloadOfProject := Recorded(o) != "" && v1.TemplateOf(o) != nil
	return isWorkloadOfProject && (hasSettings || isLimited)
}

// NextBounds returns the annotation v1.AnnotationBounds for a workload of the index. old is what it replaces, or nil.
func (x *Index) NextBounds(old, o meta.Object, revisions func() []*v1.Revision) string {
	project := Recorded(o)
	if !IsBound(o, x.objects[key(v1.ProjectKind, project)] != nil) {
		return ""
	}
	s, was := x.survey(project), Bounds{}
	isFirst := false
	if old != nil {
		var ok bool
		if was, ok = BoundsOf(old); !ok || Recorded(old) != project {
			isFirst, was = true, Bounds{Images: s.imagesToGrant(nil, old, nil)}
			for _, r := range Lacking(old, project, was, x.Get) {
				was.Exempt = append(was.Exempt, r.entry())
			}
		}
	}
	b := Bounds{Images: s.imagesToGrant(old, o, was.Images)}
	for _, r := range Lacking(o, project, b, x.Get) {
		if was.exempts(r) {
			b.Exempt = append(b.Exempt, r.entry())
		}
	}
	for _, r := range resourcesOf(x.Settings(project).Limits) {
		if !isFirst && !slices.Contains(was.Exempt, r.entry()) || x.planned(o, r) > x.planned(old, r) {
			continue
		}
		if r.lacksLimit(v1.TemplateOf(o)) && r.lacksLimit(v1.TemplateOf(old)) || x.usage(project, r, revisions()) > r.ceiling {
			b.Exempt = append(b.Exempt, r.entry())
		}
	}
	slices.Sort(b.Exempt)
	b.Exempt = slices.Compact(b.Exempt)
	text, _ := json.Marshal(b) // it has only strings
	return string(text)
}

// imagesToGrant returns Bounds.Images for a write. Those of earlier templates stay, since a rollback may return to them.
func (s *survey) imagesToGrant(old, o meta.Object, earlier []string) []string {
	all := slices.Clone(earlier)
	for _, image := range v1.TemplateOf(o).AllImages() {
		repository := Repository(image)
		isSame := func(other string) bool { return Repository(other) == repository }
		isNew := old == nil || !slices.ContainsFunc(v1.TemplateOf(old).AllImages(), isSame)
		if s.imageProblem(image) == "" {
			all = slices.DeleteFunc(all, func(other string) bool { return other == repository })
		} else if isNew || s.mayRun(image) {
			all = append(all, repository)
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// CheckBounds refuses anybody's writes of workloads for which no task could be made. x is the cluster before them, and
// next after them, with their records. What lacks a grant already can still be scaled, paused and annotated.
func (x *Index) CheckBounds(next *Index, writes []Write, revisions func() []*v1.Revision) error {
	var problems []error
	bound := map[string]bool{}
	for _, w := range writes {
		b, ok := BoundsOf(w.New)
		if !ok {
			continue
		}
		project := Recorded(w.New)
		bound[project] = true
		var known Bounds
		if w.Old != nil && reflect.DeepEqual(v1.TemplateOf(w.Old), v1.TemplateOf(w.New)) {
			for _, r := range Lacking(w.Old, project, b, next.Get) {
				known.Exempt = append(known.Exempt, r.entry())
			}
		}
		for _, r := range Lacking(w.New, project, b, next.Get) {
			if !known.exempts(r) && len(problems) < maxProblems {
				problems = append(problems, r)
			}
		}
	}
	a := admission{Scope: Scope{Index: x}, next: next, cluster: Cluster{Revisions: revisions}}
	for _, project := range meta.SortedKeys(bound) {
		problems = append(problems, a.checkCeiling(project, writes))
	}
	return errors.Join(problems...)
}
