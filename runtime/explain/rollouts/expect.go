package rollouts

import (
	"context"
	"fmt"
	"reflect"
	"slices"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/policy/fence"
	"warren.io/warren/runtime/policy/projects"
	"warren.io/warren/runtime/store"
)

// expectation is the change that a caller waits for. Without it the caller would take the status from before its change, or the
// success of a later one.
type expectation struct {
	// written has the services, Secrets and Configs as the caller has left them.
	written map[meta.Key]meta.Object
	// lookUp returns another Secret or Config, or nil.
	lookUp func(meta.Key) meta.Object
	// templates has the hash of each service when the reconciler had seen exactly what was written.
	templates map[meta.Key]string
	// reloaded has the time at which services got a new file without being replaced.
	reloaded map[meta.Key]time.Time
	// publishing are the services that open a new port on nodes.
	publishing []meta.Key
	// fencing are the Cluster and the CronJobs whose fences the nodes have to enforce.
	fencing []meta.Key
}

// LookUpIn returns a function for NewJudge that reads each object of some kinds once.
func LookUpIn(ctx context.Context, s store.Store, kinds ...string) func(meta.Key) meta.Object {
	known := map[meta.Key]meta.Object{}
	return func(key meta.Key) meta.Object {
		if _, asked := known[key]; !asked && slices.Contains(kinds, key.Kind) {
			known[key], _ = s.Get(ctx, key) // without it the status is taken as it is
		}
		return known[key]
	}
}

// wrote records that an object was changed from one version to another.
func (e *expectation) wrote(from, to meta.Object) {
	to = to.Clone()
	if to.Meta().Generation = 1; from != nil {
		to.Meta().UID, to.Meta().Generation = from.Meta().UID, from.Meta().Generation
		if meta.SpecChanged(from, to) {
			to.Meta().Generation++
		}
	} else if to.Key().Kind != v1.ServiceKind.Name {
		return // only the store knows its version
	}
	e.written[to.Key()] = to
}

func (e *expectation) source(key meta.Key) meta.Object {
	if o := e.written[key]; o != nil || e.lookUp == nil {
		return o
	}
	return e.lookUp(key)
}

// superseded returns a failure if somebody else has changed what the tasks of a service are to run. observed says whether its status
// is about the change.
func (e *expectation) superseded(s *v1.Service, observed bool) *Failure {
	by := ""
	if mine, ok := e.written[s.Key()].(*v1.Service); ok && s.Metadata.Generation > mine.Metadata.Generation {
		mine = meta.CloneOf(mine)
		projects.Complete(s, mine) // what the server adds for a limited user is nobody else's change
		if !reflect.DeepEqual(s.Spec.TaskTemplate, mine.Spec.TaskTemplate) {
			by = "it"
		}
	}
	if in := s.Status.Inputs; in != nil && observed {
		i := slices.IndexFunc(in.Sources, func(seen v1.Source) bool {
			o := e.written[seen.Key()]
			return o != nil && seen.Version > v1.ContentVersion(o)
		})
		if i < 0 {
			e.templates[s.Key()] = in.Template
		} else if e.templates[s.Key()] != in.Template {
			by = refName(in.Sources[i].Key())
		}
	}
	if by == "" {
		return nil
	}
	text := fmt.Sprintf("%s: this revision was superseded: another user changed %s in the meantime", refName(s.Key()), by)
	return &Failure{Service: s.Key(), Message: text, IsSuperseded: true}
}

// ExpectChange tells the judge that its caller has changed a service.
func (j *Judge) ExpectChange(from, to *v1.Service) {
	j.expect.wrote(from, to)
	if !fence.SameTemplate(from, to) {
		j.oldTemplates[to.Key()] = v1.WantedTemplate(from)
	}
}

// ExpectPlan makes the judge wait for the services of a plan that was committed, and for all others that use a Secret or
// Config that it has changed. It reads only services from s.
func (j *Judge) ExpectPlan(ctx context.Context, s store.Store, plan manifest.Plan) error {
	e := &j.expect
	var changed []meta.Key
	for _, step := range plan.Steps {
		if step.Action == manifest.Deleted {
			continue
		}
		j.add(step.Key)
		e.wrote(step.From, step.To)
		if setsFences(step) {
			e.fencing = append(e.fencing, step.Key)
		}
		if from, ok := step.From.(*v1.Service); ok && manifest.ReplacesTasks(from, step.To.(*v1.Service)) {
			j.ExpectRestart(from, step.To.(*v1.Service))
		}
		if publishesMore(step.From, step.To) {
			e.publishing = append(e.publishing, step.Key)
		}
		isSource := step.Key.Kind == v1.ConfigKind.Name || step.Key.Kind == v1.SecretKind.Name
		if isSource && step.Action != manifest.Unchanged {
			changed = append(changed, step.Key)
		}
	}
	if len(changed) == 0 {
		return nil
	}
	services, err := manifest.ListKinds(ctx, s, v1.ServiceKind.Name)
	for _, o := range services {
		all, pinned := o.(*v1.Service).Spec.Sources()
		for _, key := range slices.DeleteFunc(all, func(k meta.Key) bool { return !slices.Contains(changed, k) }) {
			j.add(o.Key())
			if !slices.Contains(pinned, key) && e.written[key] != nil {
				e.reloaded[o.Key()] = time.Now()
			}
		}
	}
	return err
}
