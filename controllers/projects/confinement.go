package projects

import (
	"context"
	"maps"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy/projects"
)

// Confinement records the projects that have limited users, and confines the workloads that were there before these.
// It has a single item.
type Confinement struct{}

// Contract implements control.Controller.
func (Confinement) Contract() control.Contract {
	const mark = ".metadata.annotations[" + v1.AnnotationLimited + "]"
	c := control.Contract{Name: "confinement", Runs: control.OnLeader, Writes: []string{
		"Cluster.metadata.annotations[" + projects.AnnotationTeams + "]",
		"Cluster.metadata.annotations[" + projects.AnnotationConfined + "]",
		"Service" + mark, "Service.spec.{capabilities,initContainers,sidecars,networks,dns,aliases,taskAliases}",
		"CronJob" + mark, "CronJob.spec.jobTemplate",
	}}
	for _, kind := range slices.Concat(limiting, v1.WorkloadKinds) {
		c.Reads = append(c.Reads, control.Input{Kind: kind, Same: sameRecords})
	}
	return c
}

// limiting are the kinds that can limit somebody to a project.
var limiting = []string{"Cluster", "User", "Token"}

func sameRecords(a, b meta.Object) bool {
	return maps.Equal(a.Meta().Annotations, b.Meta().Annotations) && slices.Equal(projects.LimitedBy(a), projects.LimitedBy(b))
}

// Reconcile implements control.Controller.
func (Confinement) Reconcile(_ context.Context, tx *control.Tx, _ string) (control.Result, error) {
	cluster, ok := control.Get[v1.Cluster](tx, v1.ClusterName)
	if !ok {
		return tx.Result(), nil
	}
	var limited []string
	begun := projects.Listed(cluster, projects.AnnotationConfined)
	for _, kind := range limiting {
		tx.Each(kind, func(o meta.Object) {
			limited, begun = append(limited, projects.LimitedBy(o)...), append(begun, projects.Listed(o, projects.AnnotationConfines)...)
		})
	}
	candidates := v1.SplitProjects(projects.Joined(limited, projects.Listed(cluster, projects.AnnotationTeams)))
	if len(candidates) == 0 {
		return tx.Result(), nil
	}
	workloads := map[string][]meta.Object{}
	for _, kind := range v1.WorkloadKinds {
		tx.Each(kind, func(o meta.Object) {
			workloads[projects.Recorded(o)] = append(workloads[projects.Recorded(o)], o)
			begun = append(begun, projects.Listed(o, projects.AnnotationConfines)...)
		})
	}
	var teams, confined []string
	var due []meta.Object
	for _, project := range candidates {
		// Without its users a project stays confined, or a new workload would not reach the others.
		if !slices.Contains(limited, project) && len(workloads[project]) == 0 {
			continue
		}
		left := slices.DeleteFunc(workloads[project], func(o meta.Object) bool { return projects.IsConfined(o) || !projects.IsConfinable(o) })
		if teams = append(teams, project); slices.Contains(begun, project) {
			confined, due = append(confined, project), append(due, left...)
		}
	}
	control.Modify(tx, cluster, func(c *v1.Cluster) {
		c.Metadata.Annotate(projects.AnnotationTeams, projects.Joined(teams))
		c.Metadata.Annotate(projects.AnnotationConfined, projects.Joined(confined))
	})
	confine(tx, due)
	return tx.Result(), nil
}

func confine(tx *control.Tx, workloads []meta.Object) {
	slices.SortFunc(workloads, projects.Compare)
	for _, o := range workloads {
		if tx.Room() < 2 { // with its event
			tx.Requeue()
			return
		}
		project := projects.Recorded(o)
		confined, problems := o.Clone(), meta.Problems{}
		projects.Confine(confined, project)
		if confined.Validate(&problems); problems.Err() != nil { // as with too long an alias; its next write is refused for that
			continue
		}
		control.Modify(tx, o, func(o meta.Object) { projects.Confine(o, project) })
		tx.Event(o, "Confined", "is confined to the project %s, which has limited users; see warrenctl help teams", project)
	}
}
