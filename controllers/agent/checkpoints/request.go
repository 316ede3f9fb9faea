package checkpoints

import (
	"slices"
	"strings"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy"
	"warren.io/warren/runtime/policy/checkpoint"
	"warren.io/warren/runtime/policy/provenance"
)

// requestOf describes the start of a task, with what its volumes record of earlier writers.
func (g *Gate) requestOf(t *v1.Task, digest string) checkpoint.Start {
	volumes := g.volumesOf(t)
	s := checkpoint.Start{Writer: g.writerOf(t, digest, volumes)}
	s.ServesAtOnce = s.Role == checkpoint.Server && isReadyAtStart(t)
	for _, v := range volumes {
		s.Volumes = append(s.Volumes, idOf(v))
		all := writersOf(v)
		if len(all) == 0 {
			continue
		}
		s.IsNew = s.IsNew || isNewTo(all, t.Spec.Service, s.Writer)
		s.Last = all[len(all)-1].Version()
		if own, ok := lastOf(all, s.Service); ok {
			s.Last = own.Version()
		}
		for _, w := range all {
			if w.State == provenance.Good && !slices.Contains(s.Earlier, w.Version()) {
				s.Earlier = append(s.Earlier, w.Version())
			}
		}
	}
	return s
}

// isReadyAtStart reports whether a task is certain to be ready as soon as any of its processes runs.
func isReadyAtStart(t *v1.Task) bool {
	mayHaveCheck := t.Spec.Readiness != nil || t.Spec.Startup != nil ||
		t.Metadata.Annotations[v1.AnnotationHealthcheck] != ""
	return !mayHaveCheck && len(t.Spec.InitContainers)+len(t.Spec.Sidecars) == 0
}

// isNewTo reports whether a task brings other software to some data than has last written it.
func isNewTo(all provenance.Writers, service string, w checkpoint.Writer) bool {
	if w.Role == checkpoint.MigrationJob {
		return true
	}
	if last, ok := lastOf(all, service); ok {
		return !last.Version().Same(w.Version)
	}
	return !slices.ContainsFunc(all, func(other provenance.Writer) bool { // it may have been renamed
		last, _ := lastOf(all, other.Service)
		return last.Version().Same(w.Version)
	})
}

// lastOf returns the last writer with the name of a service.
func lastOf(all provenance.Writers, service string) (_ provenance.Writer, ok bool) {
	for _, w := range slices.Backward(all) {
		if w.Service == service {
			return w, true
		}
	}
	return provenance.Writer{}, false
}

// writerOf returns the part that a task plays for some of its volumes.
func (g *Gate) writerOf(t *v1.Task, digest string, volumes []*v1.Volume) checkpoint.Writer {
	w := checkpoint.Writer{Task: t.Metadata.UID, Version: provenance.VersionOf(&t.Spec.TaskTemplate, digest)}
	var writers provenance.Writers
	for _, v := range volumes {
		writers = append(writers, writersOf(v)...)
		if _, exists := control.Get[v1.Service](g.tx, v.Status.Checkpoint.Service); !exists && v.Status.Checkpoint.Service != "" {
			w.Succeeds = v.Status.Checkpoint.Service
		}
	}
	switch client := g.clientOf(t, writers); {
	case client != "" && t.Spec.Job != "":
		w.Role, w.Service, w.Job = checkpoint.MigrationJob, client, t.Spec.Job
	case client != "":
		w.Role, w.Service = checkpoint.MigrationService, client
	case t.Spec.Job == "":
		w.Role, w.Service = checkpoint.Server, t.Spec.Service
	}
	return w
}

// progressOfCompleted returns how far a one-shot has got on a volume. Nobody proves a migration whose client does not
// write the volume.
func progressOfCompleted(t *v1.Task, w checkpoint.Writer, v *v1.Volume) checkpoint.Progress {
	_, hasProver := lastOf(writersOf(v), w.Service)
	c := v.Status.Checkpoint
	isOwn := w.Role != checkpoint.Bystander && c.Service == w.Service && c.Task <= w.Task
	isLastWord := w.Role != checkpoint.Server && !hasProver
	if isOwn && (isLastWord || provenance.IsProvenBy(v, t)) {
		return checkpoint.Final
	}
	return checkpoint.Completed
}

// clientOf returns the service whose data a task migrates, or "". A job that nothing waits for counts if it has the
// image to which a writer is being updated.
func (g *Gate) clientOf(t *v1.Task, writers provenance.Writers) string {
	if policy.IsMigration(t) {
		clients := strings.Split(t.Metadata.Annotations[v1.AnnotationAwaitedBy], ",")
		writes := func(name string) bool { _, ok := lastOf(writers, name); return ok }
		return clients[max(slices.IndexFunc(clients, writes), 0)]
	}
	if t.Spec.Job == "" || t.Spec.Debug != nil || t.Metadata.Labels[v1.CronJobLabel] != "" {
		return ""
	}
	for _, w := range writers {
		last, _ := lastOf(writers, w.Service)
		if svc, ok := control.Get[v1.Service](g.tx, w.Service); ok && svc.Spec.Image == t.Spec.Image && last.Image != t.Spec.Image {
			return w.Service
		}
	}
	return ""
}
