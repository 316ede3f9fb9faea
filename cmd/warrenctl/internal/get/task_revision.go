package get

import (
	"context"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/printer"
	"warren.io/warren/runtime/client"
)

// The roles of a task in a rollout.
const (
	roleCanary  = "Canary"  // has the new template while the steps of a canary last
	rolePreview = "Preview" // has the new template of a blue-green update, and gets no connections yet
	roleStandby = "Standby" // has an old template of a blue-green update, and gets no connections any more
)

// relatedKinds returns the kinds that a table of tasks needs for its rolloutIndex.
func (q *query) relatedKinds() []string {
	if q.output == "wide" {
		return []string{v1.ServiceKind.Name, v1.RevisionKind.Name}
	}
	return []string{v1.ServiceKind.Name}
}

// loadRollouts fills the rolloutIndex of a query that shows a table of tasks.
func (q *query) loadRollouts(ctx context.Context, s *client.Store) error {
	if !q.showsTasks() {
		return nil
	}
	related, _, err := s.Only(q.relatedKinds()...).List(ctx)
	q.rollouts = newRolloutIndex(related)
	return err
}

// rolloutColumns end the wide table of tasks.
var rolloutColumns = []string{"REVISION", "ROLE"}

// rolloutIndex knows what tasks do not say themselves: their revision, and their role in a rollout. The zero value knows nothing.
type rolloutIndex struct {
	services  map[string]*v1.Service
	revisions map[string]map[string]int64 // numbers by service and template hash
}

func newRolloutIndex(objects []meta.Object) rolloutIndex {
	x := rolloutIndex{services: map[string]*v1.Service{}, revisions: map[string]map[string]int64{}}
	for _, o := range objects {
		x.add(o)
	}
	return x
}

// add takes in a Service or a Revision, and returns the name of the service. It returns "" for other objects.
func (x rolloutIndex) add(o meta.Object) string {
	switch o := o.(type) {
	case *v1.Service:
		x.services[o.Metadata.Name] = o
		return o.Metadata.Name
	case *v1.Revision:
		if x.revisions[o.Spec.Service] == nil {
			x.revisions[o.Spec.Service] = map[string]int64{}
		}
		x.revisions[o.Spec.Service][o.Spec.Hash] = o.Spec.Number
		return o.Spec.Service
	}
	return ""
}

// forget drops a deleted service. Another one of its name counts its revisions from 1 again.
func (x rolloutIndex) forget(service string) {
	delete(x.services, service)
	delete(x.revisions, service)
}

// revision returns the number of the revision of a task, or "" if it is not kept.
func (x rolloutIndex) revision(t *v1.Task) string {
	numbers := x.revisions[t.Spec.Service]
	if len(numbers) == 0 && x.services[t.Spec.Service] != nil {
		return "1" // the first template is recorded only when there is a second one
	}
	return ctl.CountOrEmpty(numbers[t.Spec.TemplateHash])
}

// role returns the role of a task, or "" if it is an ordinary one.
func (x rolloutIndex) role(t *v1.Task) string {
	s := x.services[t.Spec.Service]
	if s == nil || s.Status.Rollout == nil || !t.Metadata.Deleted.IsZero() {
		return ""
	}
	r, update := s.Status.Rollout, s.Spec.EffectiveUpdate()
	if r.Phase != v1.RolloutProgressing && r.Phase != v1.RolloutPaused {
		return ""
	}
	isNew, serves := t.Spec.TemplateHash == r.Template, r.Serving == "" || r.Serving == t.Spec.TemplateHash
	switch {
	case !serves && isNew:
		return rolePreview
	case !serves:
		return roleStandby
	case isNew && update.Strategy == v1.Canary && r.Step < len(update.Steps):
		return roleCanary
	}
	return ""
}

// row returns the table row of a task. Running would suggest that a task on standby serves.
func (x rolloutIndex) row(t *v1.Task, prefix string, wide bool, now time.Time) []string {
	const status = 1
	row, role := printer.TableRow(v1.TaskKind, t, prefix, wide, now), x.role(t)
	if role == roleStandby && row[status] == string(v1.TaskRunning) {
		row[status] = roleStandby
	}
	if wide {
		row = append(row, x.revision(t), role)
	}
	return row
}

// RevisionsAndRoles returns a function that tells the revision of a task and its role in a rollout, given services and revisions.
func RevisionsAndRoles(objects []meta.Object) func(*v1.Task) (revision, role string) {
	x := newRolloutIndex(objects)
	return func(t *v1.Task) (string, string) { return x.revision(t), x.role(t) }
}

// describe returns the revision and the role of a task for people.
func (x rolloutIndex) describe(t *v1.Task) [][2]string {
	role := map[string]string{
		roleCanary:  "Canary: runs the new revision before the other tasks do",
		rolePreview: "Preview: gets connections when all new tasks are healthy",
		roleStandby: "Standby: gets no new connections, and stays for a rollback",
	}[x.role(t)]
	return [][2]string{{"revision", x.revision(t)}, {"role", role}}
}
