package access

import (
	"errors"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

func aTill() *v1.Service {
	s := meta.New[v1.Service]("till")
	s.Metadata.Labels = map[string]string{v1.SetLabel: "shop"}
	s.Spec.Image, s.Spec.Args, s.Spec.Env = "till:1", []string{"s3cr3t"}, v1.Env{{Name: "PASSWORD", Value: "s3cr3t"}}
	s.Spec.Sidecars = []v1.Container{{Command: []string{"s3cr3t"}, Env: s.Spec.Env}}
	s.Spec.Liveness = &v1.Readiness{Exec: &v1.ExecCheck{Command: []string{"s3cr3t"}}}
	return s
}

func technicianOf(t *testing.T, objects ...meta.Object) technician {
	t.Helper()
	s := memstore.New()
	for _, o := range objects {
		if _, err := s.Commit(t.Context(), store.CreateOp(o)); err != nil {
			t.Fatal(err)
		}
	}
	return technician{person{s, Caller{Name: "tom", Role: v1.RoleTechnician, Project: "shop"}, func(Caller, error) {}}}
}

func TestTechnicianOnlyRestarts(t *testing.T) {
	type change = func(*v1.Service)
	same := func(*v1.Service) {}
	phase := func(p v1.RolloutPhase) change {
		return func(s *v1.Service) { s.Status.Rollout = &v1.Rollout{Phase: p} }
	}
	fromGit := func(domains ...string) change {
		return func(s *v1.Service) {
			s.Metadata.Labels[v1.SetLabel], s.Spec.DNS.Searches = "git", domains
			s.Metadata.Annotate(v1.AnnotationCompose, "true")
		}
	}
	onlyTasks := func(s *v1.Service) { s.Metadata.Annotations = map[string]string{v1.AnnotationRestartedTasks: "chosen"} }
	onTrial := aTill()
	onTrial.Spec.Image = "till:2"
	trial := meta.New[v1.Trial]("t")
	trial.Spec.Before = []v1.TrialObject{{Kind: "Service", Name: "till", Is: v1.TemplateHash(onTrial)}}
	for name, x := range map[string]struct {
		stored, written change
		allowed         bool
	}{
		"restart":           {same, same, true},
		"project in git":    {fromGit("shop.warren"), same, true},
		"after a rollback":  {phase(v1.RolledBack), onlyTasks, true},
		"another project":   {fromGit("office.warren", "shop.warren"), same, false},
		"rejected revision": {phase(v1.RolledBack), same, false},
		"paused":            {phase(v1.RolloutPaused), same, false},
		"on trial":          {func(s *v1.Service) { s.Spec.Image = "till:2" }, same, false},
		"image":             {same, func(s *v1.Service) { s.Spec.Image = "other" }, false},
		"guessed password":  {same, func(s *v1.Service) { s.Spec = aTill().Spec }, false},
		"label":             {same, func(s *v1.Service) { s.Metadata.Labels["a"] = "b" }, false},
		"annotation":        {same, func(s *v1.Service) { s.Metadata.Annotate("a", "b") }, false},
	} {
		was := aTill()
		x.stored(was)
		tom := technicianOf(t, was, trial.Clone())
		o, _ := tom.Get(t.Context(), was.Key())
		o.Meta().Annotate(v1.AnnotationRestartedAt, "chosen")
		x.written(o.(*v1.Service))
		shown, refusal := tom.Preview(t.Context(), o)
		if x.allowed != (refusal == nil) || x.allowed && meta.SpecChanged(shown, masked(was)) {
			t.Errorf("%s: the preview is %v, %v", name, shown, refusal)
		}
		_, err := tom.Commit(t.Context(), store.UpdateOp(o))
		if x.allowed && err != nil || !x.allowed && !errors.Is(err, store.ErrForbidden) {
			t.Errorf("%s: error = %v, want allowed = %v", name, err, x.allowed)
		}
		is, _ := tom.Store.Get(t.Context(), was.Key())
		text, _ := meta.Encode(is)
		restarted := strings.Contains(string(text), "warren.io/restarted-")
		if restarted != x.allowed || meta.SpecChanged(was, is) || strings.Contains(string(text), "chosen") {
			t.Errorf("%s: stored %s", name, text)
		}
	}
}

func TestTechnicianRestartsInPlace(t *testing.T) {
	for _, x := range []struct{ stored, written, want string }{
		{"", "9 Restart", "1 Restart"},
		{"1 Start", "2 Stop", "1 Start"},
		{"1 Start", "2 Restart 0s", "1 Start"},
		{"1 Stop", "2 Restart", "1 Stop"},
		{"1 Stop", "", "1 Stop"},
	} {
		was := aTill()
		was.Metadata.Annotate(v1.AnnotationRunRequest, x.stored)
		tom := technicianOf(t, was)
		o, _ := tom.Get(t.Context(), was.Key())
		o.Meta().Annotate(v1.AnnotationRunRequest, x.written)
		_, err := tom.Commit(t.Context(), store.UpdateOp(o))
		is, _ := tom.Store.Get(t.Context(), was.Key())
		if got := is.Meta().Annotations[v1.AnnotationRunRequest]; got != x.want || errors.Is(err, store.ErrForbidden) != (x.want == x.stored) {
			t.Errorf("%q over %q: stored %q, error %v", x.written, x.stored, got, err)
		}
	}
}

func TestTechnicianSeesNoPasswords(t *testing.T) {
	const change = "anna: spec.sidecars[0].env[0].value s3cr3t -> s3cr3t2"
	template := aTill().Spec.TaskTemplate
	task, revision, job := meta.New[v1.Task]("t"), meta.New[v1.Revision]("r"), meta.New[v1.Job]("j")
	task.Spec.TaskTemplate, task.Spec.Earlier = template, &v1.Earlier{Template: &template}
	revision.Spec.Template, revision.Spec.Cause, job.Spec.TaskTemplate = template, change, template
	job.Status.FailedRun = v1.JobRun(job)
	config, event := meta.New[v1.Config]("c"), meta.New[v1.Event](v1.EventName(aTill().Key(), v1.ReasonChanged))
	config.Spec.Data, event.Status.Message = map[string]string{"a": "s3cr3t"}, change
	tom := technicianOf(t, aTill(), task, revision, job, config, event)
	all, rev, err := store.ListRaw(t.Context(), tom)
	if err != nil || len(all) != 6 {
		t.Fatalf("listed %d objects, want 6: %v", len(all), err)
	}
	watched, _ := meta.Encode((<-tom.Watch(t.Context(), rev-1)).Changes[0].Object)
	for _, o := range append(all, store.RawObject{JSON: watched}) {
		if strings.Contains(string(o.JSON), "s3cr3t") {
			t.Errorf("a technician sees %s", o.JSON)
		}
	}
	if j := masked(job).(*v1.Job); j.Status.FailedRun != v1.JobRun(j) {
		t.Error("a failed job looks as if it were retried")
	}
	if text := strings.Join(tom.caller.MaskAnswer([]string{change, "it wrote: s3cr3t"}), "\n"); strings.Contains(text, "s3cr3t") {
		t.Errorf("why answers %q", text)
	}
}

func TestTechnicianSeesNoCopiesOfPasswords(t *testing.T) {
	source, ingress, event := meta.New[v1.GitSource]("g"), meta.New[v1.Ingress]("i"), meta.New[v1.Event]("e")
	source.Status.Changes = []string{"~ config/c", "    spec.data.a  - -> s3cr3t"}
	headers := &v1.IngressHeaders{Set: map[string]string{"Authorization": "s3cr3t"}}
	ingress.Spec.Rules = []v1.IngressRule{{RequestHeaders: headers}}
	event.Status.Message = "anna: spec.rules[0].requestHeaders.set.Authorization set to s3cr3t"
	for _, o := range []meta.Object{source, ingress, event} {
		if text, _ := meta.Encode(masked(o)); strings.Contains(string(text), "s3cr3t") {
			t.Errorf("a technician sees %s", text)
		}
		if text, _ := meta.Encode(o); !strings.Contains(string(text), "s3cr3t") {
			t.Errorf("the original has become %s", text)
		}
	}
	trial := meta.New[v1.Trial]("t")
	if err := trial.Spec.SetChanges([]v1.TrialChange{{Is: aTill()}}); err != nil {
		t.Fatal(err)
	}
	if seen, err := masked(trial).(*v1.Trial).Spec.Changes(); len(seen) > 0 || err != nil {
		t.Errorf("a technician sees %d objects in a trial, want none: %v", len(seen), err)
	}
}
