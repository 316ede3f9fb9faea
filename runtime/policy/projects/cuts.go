package projects

import (
	"fmt"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// CutKinds are the kinds that CheckCuts reads.
var CutKinds = slices.Concat(v1.WorkloadKinds, []string{"Cluster", "User", "Token"})

// CheckCuts refuses to begin the confinement of some projects if that parts workloads which can reach each other now.
// Nothing tells whether they do, so somebody has to decide. written has the objects of the commit, and nil for deleted ones.
func CheckCuts(projects []string, stored []meta.Object, written map[meta.Key]meta.Object) error {
	projects = slices.Clone(projects)
	for _, o := range stored {
		begun := slices.Concat(Listed(o, AnnotationConfined), Listed(o, AnnotationConfines))
		projects = slices.DeleteFunc(projects, func(p string) bool { return slices.Contains(begun, p) })
	}
	var peers []peer
	for _, o := range slices.SortedFunc(slices.Values(stored), Compare) {
		next, isWritten := written[o.Key()]
		if !isWritten {
			next = o
		}
		if len(networksOf(o)) == 0 || next == nil {
			continue
		}
		p := peer{was: o, is: next}
		if project := OfWorkload(o, next); slices.Contains(projects, project) && !IsConfined(o) && IsConfinable(o) {
			p.project, p.is = project, next.Clone()
			Confine(p.is, project)
		}
		peers = append(peers, p)
	}
	for _, p := range peers {
		if err := p.checkCuts(peers); err != nil {
			return err
		}
	}
	return nil
}

// peer is a workload before and after a confinement.
type peer struct {
	was, is meta.Object
	project string // "" unless it is being confined
}

func (p peer) checkCuts(peers []peer) error {
	if p.project == "" {
		return nil
	}
	isInDefault := func(o meta.Object) bool { return slices.Contains(networksOf(o), v1.DefaultNetwork) }
	leaves, alias := isInDefault(p.was) && !isInDefault(p.is), p.lostAlias()
	if !leaves && alias == "" {
		return nil
	}
	for _, other := range peers {
		isOutside := OfWorkload(other.was, other.is) != p.project
		meets := shareNetwork(p.is, other.is)
		switch parts := leaves && isInDefault(other.was) && !meets; {
		case parts && other.was.Key().Kind == v1.JobKind.Name:
			return p.refusal("leave the network default, where it meets "+refOf(other.was), "wait until that job has ended")
		case parts:
			return p.refusal("leave the network default, where it meets "+refOf(other.was), fmt.Sprintf(
				`add "default" to spec.grants.networks of project/%s, and first give %s only the change networks: [%[1]s-default, default]`,
				p.project, refOf(p.was)))
		case alias != "" && meets && isOutside:
			return p.refusal("lose the name "+alias+", by which "+refOf(other.was)+" finds it", "have that use the name "+p.was.Key().Name)
		}
	}
	return nil
}

func (p peer) refusal(loss, remedy string) error {
	return fmt.Errorf("this confines the project %s to what its limited users may have, so %s would %s\n"+
		"try: if they need each other, %s; see warrenctl help teams\n"+
		"if none needs what it would lose, as an admin: warrenctl annotate %[2]s %[5]s=%[1]s",
		p.project, refOf(p.was), loss, remedy, AnnotationConfines)
}

// lostAlias returns a name that moves into the domain of the stack, or "".
func (p peer) lostAlias() string {
	was, isService := p.was.(*v1.Service)
	if !isService {
		return ""
	}
	is := p.is.(*v1.Service)
	now := slices.Concat(is.Spec.Aliases, is.Spec.TaskAliases)
	for _, alias := range slices.Concat(was.Spec.Aliases, was.Spec.TaskAliases) {
		hasMoved := slices.ContainsFunc(now, func(other string) bool { return strings.HasPrefix(other, alias+".") })
		if hasMoved && !slices.Contains(now, alias) {
			return alias
		}
	}
	return ""
}

// networksOf returns the networks in which a workload has tasks of its own, or will have.
func networksOf(o meta.Object) []string {
	t := v1.LiveTemplateOf(o)
	j, isJob := o.(*v1.Job)
	isDebug := isJob && j.Spec.Debug != nil
	if t == nil || !o.Meta().Deleted.IsZero() {
		return nil
	}
	if t.HostNetwork || t.NetworkOf != "" || isDebug {
		return nil
	}
	if networks := *fieldsOf(o).networks; len(networks) > 0 {
		return networks
	}
	return []string{v1.DefaultNetwork}
}

func shareNetwork(a, b meta.Object) bool {
	return slices.ContainsFunc(networksOf(a), func(name string) bool { return slices.Contains(networksOf(b), name) })
}

func refOf(o meta.Object) string { return strings.ToLower(o.Key().Kind) + "/" + o.Key().Name }
