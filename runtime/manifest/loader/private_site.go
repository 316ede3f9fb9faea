package loader

import (
	"context"
	"errors"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/store"
)

// Site is where files are about to be applied. The zero value is none.
type Site struct {
	// Connect is called only if the outcome depends on the cluster.
	Connect func() (store.Store, error)
	// Submitted returns the objects that the files gave before, if nobody has asked to apply them again.
	Submitted func(*Result) ([]meta.Object, error)
}

// Volumes returns a function for Options.Deployed, and one that returns its error.
func (s Site) Volumes(ctx context.Context) (list func() []*v1.Volume, failure func() error) {
	d := &deployed{Site: s, ctx: ctx}
	list = func() (all []*v1.Volume) {
		for _, o := range d.list(v1.VolumeKind.Name) {
			all = append(all, o.(*v1.Volume))
		}
		return all
	}
	return list, func() error { return d.err }
}

// deployed says what runs at a site. It asks the site only once, and only if need be.
type deployed struct {
	Site
	ctx  context.Context
	read *Result

	listed    map[string][]meta.Object // by kind
	submitted map[meta.Key]meta.Object
	err       error
}

func (d *deployed) list(kind string) []meta.Object {
	all, known := d.listed[kind]
	if known || d.Connect == nil || d.err != nil {
		return all
	}
	in, err := d.Connect()
	if err == nil {
		all, err = manifest.ListKinds(d.ctx, in, kind)
	}
	if !errors.Is(err, store.ErrForbidden) { // whoever may not read the site cannot apply to it either, and is told so then
		d.err = err
	}
	meta.SetEntry(&d.listed, kind, all)
	return all
}

// unasked returns what the same files gave for an object, if they are read again unasked. Otherwise it returns nil.
func (d *deployed) unasked(o meta.Object) meta.Object {
	if d.submitted == nil && d.Submitted != nil {
		all, err := d.Submitted(d.read)
		d.submitted, d.err = map[meta.Key]meta.Object{}, errors.Join(d.err, err)
		for _, earlier := range all {
			d.submitted[earlier.Key()] = earlier
		}
	}
	return d.submitted[o.Key()]
}

// keepsAsItIs reports whether a workload was deployed with its values in the clear, and must not change for their sake:
// a kiosk replaces no task at its start, and a job would run again.
func (d *deployed) keepsAsItIs(o meta.Object) bool {
	if t := v1.TemplateOf(d.unasked(o)); t != nil {
		return !hidesValues(t)
	}
	job, isJob := o.(*v1.Job)
	return isJob && slices.ContainsFunc(d.list(v1.JobKind.Name), func(other meta.Object) bool {
		t := v1.TemplateOf(other)
		isSameImage := t.Image == job.Spec.Image || strings.HasPrefix(t.Image, job.Spec.Image+"@")
		isSameCommand := slices.Equal(t.Command, job.Spec.Command) && slices.Equal(t.Args, job.Spec.Args)
		runsTheSame := isSameImage && isSameCommand && slices.Equal(t.Env, job.Spec.Env)
		return isSameWorkload(job, other) && runsTheSame && !hidesValues(t)
	})
}

// isSameWorkload also recognizes one from Kubernetes that has another name in the cluster.
func isSameWorkload(loaded, stored meta.Object) bool {
	origin := loaded.Meta().Annotations[v1.AnnotationKubernetes]
	return loaded.Key() == stored.Key() || origin != "" && origin == stored.Meta().Annotations[v1.AnnotationKubernetes]
}

// hasOtherUsers reports whether something that is not in the files needs a Config.
func (d *deployed) hasOtherUsers(config meta.Key) bool {
	loaded := d.read.Objects()
	isOther := func(o meta.Object) bool {
		t := v1.LiveTemplateOf(o)
		uses := needsAsConfig(o, config.Name) || t != nil && refersTo(t, config)
		return uses && !slices.ContainsFunc(loaded, func(own meta.Object) bool { return isSameWorkload(own, o) })
	}
	kinds := []string{v1.ServiceKind.Name, v1.CronJobKind.Name, v1.GitSourceKind.Name}
	return slices.ContainsFunc(kinds, func(kind string) bool { return slices.ContainsFunc(d.list(kind), isOther) })
}

// hasOldNodes reports whether a workload has to run on nodes of the last release, which fill in neither checks nor the
// name of a program, or had to when its files were last applied.
func (d *deployed) hasOldNodes(o meta.Object) bool {
	if t := v1.TemplateOf(d.unasked(o)); t != nil {
		return !t.HasPrivateChecks() && !slices.ContainsFunc(containersOf(t), func(c container) bool {
			return c.program() != nil && v1.RefersToPrivate(*c.program())
		})
	}
	sample := meta.New[v1.Service]("sample")
	sample.Spec.Readiness = &v1.Readiness{Exec: &v1.ExecCheck{Command: []string{"$(" + v1.PrivateVariable(1) + ")"}}}
	return d.hasNodeWithout(sample)
}

// hasNodeWithout reports whether a node does not know all fields of an object.
func (d *deployed) hasNodeWithout(sample meta.Object) bool {
	return slices.ContainsFunc(d.list(v1.NodeKind.Name), func(o meta.Object) bool {
		n := o.(*v1.Node)
		return n.Status.Version != "" && len(v1.UnsupportedFields(sample, v1.EffectiveRelease(n))) > 0
	})
}

// SiteIn returns the site that has a store.
func SiteIn(s store.Store) Site { return Site{Connect: func() (store.Store, error) { return s, nil }} }
