package sim

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/addons/gitops/sets"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/fake"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/store"
)

// The ways in.
const (
	byApply  = "apply"
	byKiosk  = "kiosk"
	byGit    = "git"
	byBundle = "bundle"
)

// site is a cluster that gets a stack by one of the ways in.
type site struct {
	*Cluster
	way      string
	checked  bool // the service has a readiness check, and is rolled back by itself
	hold     bool // nothing is rolled back
	killing  bool // the leader is replaced after each step of a set
	update   string
	windows  []v1.Window
	releases int
	ran      map[string]bool // all that a process was started with
}

// release is a version of the stack: a service web with a Config, a global service, and one that stays on the last node.
type release struct{ image, config, unused, agent, till string }

func (r release) String() string { return r.image + " with " + r.config }

const stack = `apiVersion: warren.io/v1
kind: Config
metadata: {name: web}
spec: {data: {conf: "%s", unused: "%s"}}
---
apiVersion: warren.io/v1
kind: Service
metadata: {name: web}
spec:
  image: "hello:%s"
  replicas: 2
  mounts: [{config: web, key: conf, path: /etc/web.conf}]
  update: {failureAction: %s, %s}
  %s
---
apiVersion: warren.io/v1
kind: Service
metadata: {name: agent}
spec: {image: "agent:%s", mode: Global}
---
apiVersion: warren.io/v1
kind: Service
metadata: {name: till}
spec: {image: "till:%s", placement: {constraints: ["node.name == n003"]}}
`

func newSite(seed uint64, way string) *site {
	s := &site{way: way, ran: map[string]bool{}, Cluster: New(Config{Seed: seed, Nodes: 3, Lag: 200 * time.Millisecond, StepTime: time.Second, Managers: 3,
		FollowerLag: time.Second, LostAnswers: 10, Skew: 50 * time.Millisecond})}
	for _, n := range s.nodes {
		n.machine.Behavior = s.behavior
	}
	return s
}

func (s *site) behavior(t host.Task) fake.Behavior {
	if t.Template.Image == "agent:lost-image" { // it was there when the revision was applied
		return fake.Behavior{NoImage: t.Name != fake.PrefetchName}
	}
	if t.Service != "web" || len(t.Sources) == 0 {
		return fates(t)
	}
	is := releaseOf(t.Template.Image, t.Sources[0].Sealed)
	s.ran[is.String()] = true
	switch {
	case is.config == "typo":
		return failures["ends-at-once"]
	case is.image == "ends-after-a-minute":
		return fake.Behavior{Lives: time.Minute, ExitCode: 1}
	}
	return fates(t)
}

// releaseOf returns what a task has, given the delivery of its Config.
func releaseOf(image, sealed string) release {
	values, _ := v1.DecodeValues([]byte(sealed[strings.LastIndex(sealed, ": ")+2:]))
	return release{image: strings.TrimPrefix(image, "hello:"), config: string(values["conf"])}
}

func (s *site) onFailure() v1.SourceFailure {
	if s.hold {
		return v1.SourceHold
	}
	return v1.SourceRollback
}

func (s *site) manifests(r release) ([]meta.Object, error) {
	action, check := v1.Pause, ""
	if s.checked {
		check = "readiness: {tcp: {port: 80}}"
	}
	if s.checked && !s.hold {
		action = v1.Rollback
	}
	docs, err := manifest.Reader{}.Parse(manifest.Text{Name: "stack.yaml", Data: fmt.Appendf(nil, stack, r.config, r.unused, r.image, action, s.update, check, r.agent,
		cmp.Or(r.till, "1"))})
	return manifest.Objects(docs), err
}

// deliver brings a release to the cluster.
func (s *site) deliver(r release) error { return s.submit(s.manifests(r)) }

// submit brings objects to the cluster, or manifests that are unreadable.
func (s *site) submit(objects []meta.Object, unreadable error) (err error) {
	s.releases++
	ctx, name := context.Background(), strconv.Itoa(s.releases)
	to := s.sets(s.store)
	request := sets.Request{Objects: objects, Version: v1.SetVersion{Name: name, Title: "release " + name, Prune: true, Retry: true}}
	s.check.writer = nil
	defer s.publish()
	clear(s.check.authors)
	switch {
	case s.way == byGit:
		s.Head = &Commit{Hash: name, Objects: objects, Err: unreadable}
		source := meta.New[v1.GitSource]("site")
		source.Spec = v1.GitSourceSpec{URL: "https://git.example.org/site.git", Prune: true, OnFailure: s.onFailure()}
		source.Spec.Windows = s.windows
		source.Metadata.Annotate(v1.AnnotationPushedAt, name)
		_, err = to.Admit(s.store).Commit(ctx, store.Op{Verb: store.Put, Key: source.Key(), Object: source, Guard: store.Any})
	case unreadable != nil: // whoever brings it is told at once
	case s.way == byApply:
		_, err = manifest.Apply(ctx, to.Admit(s.store), objects, manifest.Options{Set: "stack", Prune: true})
	case s.way == byKiosk:
		request.Source = sets.Source{Set: "manifests", OnFailure: s.onFailure()}
		_, err = to.Submit(ctx, request)
	default:
		b := meta.New[v1.Bundle]("site")
		b.Spec.OnFailure, request.Set = s.onFailure(), v1.BundleSetPrefix+"site"
		_, _ = s.store.Commit(ctx, store.CreateOp(b)) // it exists after the first time
		if request.Owner, err = s.store.Get(ctx, b.Key()); err == nil {
			_, err = to.Submit(ctx, request)
		}
	}
	return err
}

// set returns the set of the site, or nil.
func (s *site) set() *v1.Set {
	name := map[string]string{byKiosk: "manifests", byGit: v1.GitSetPrefix + "site", byBundle: v1.BundleSetPrefix + "site"}[s.way]
	set, _ := s.sets(s.store).Get(context.Background(), name)
	return set
}

// progress changes with each step of a deployment.
func (s *site) progress() string {
	text := ""
	if web := s.check.services["web"]; web != nil && web.Status.Rollout != nil {
		text = fmt.Sprint(web.Status.Rollout.Name(), web.Status.Rollout.Phase)
	}
	if set := s.set(); set != nil {
		text += fmt.Sprint(set.Spec.Wanted.Number, set.Status.Commits, len(set.Status.Failed), set.Status.Conditions.Find("RolledOut").Reason)
	}
	return text
}

// until runs the cluster until something holds, at most for d.
func (s *site) until(d time.Duration, holds func() error) error {
	for end, was := s.now.Add(d), s.progress(); ; {
		step := 2 * time.Second
		if s.killing {
			step = 200 * time.Millisecond
		}
		if err := s.Run(step); err != nil {
			return err
		}
		if is := s.progress(); is != was && s.killing {
			was = is
			s.managers.ReplaceLeader()
		}
		if err := holds(); err == nil || s.now.After(end) {
			return err
		}
	}
}

// runs returns a condition: both replicas of web are ready with a release, and no other task of it is left.
func (s *site) runs(want release) func() error {
	return func() error {
		var have []string
		for _, t := range s.tasksOf("web") {
			is := release{image: strings.TrimPrefix(t.Spec.Image, "hello:"), config: s.configOf(t)}
			have = append(have, fmt.Sprint(is, " ", t.Status.Ready))
		}
		if one := fmt.Sprint(want, " true"); !slices.Equal(have, []string{one, one}) {
			return fmt.Errorf("web runs %q, not %s%s", have, want, s.describe())
		}
		return nil
	}
}

// tasksOf returns the tasks of a service on nodes that are up.
func (s *site) tasksOf(service string) (all []*v1.Task) {
	for _, name := range meta.SortedKeys(s.check.tasks) {
		t := s.check.tasks[name]
		if n := s.byName[t.Spec.Node]; t.Spec.Service == service && live(t) && n != nil && !n.off {
			all = append(all, t)
		}
	}
	return all
}

func (s *site) configOf(t *v1.Task) string {
	var all []*v1.Delivery
	s.byName[t.Spec.Node].engine.Snapshot().Each(v1.DeliveryKind.Name, func(o meta.Object) bool { all = append(all, o.(*v1.Delivery)); return true })
	if d := v1.TaskDelivery(t, t.Spec.Sources[0], all); d != nil {
		return releaseOf("", d.Spec.Sealed).config
	}
	return ""
}

// reports returns a condition: the source says why it has, or has not, applied its last release, and whether what it has applied runs.
func (s *site) reports(applied string, healthy bool) func() error {
	return func() error {
		var said meta.Conditions
		switch o, _ := s.store.Get(context.Background(), meta.Key{Kind: map[string]string{byGit: "GitSource", byBundle: "Bundle"}[s.way], Name: "site"}); o := o.(type) {
		case *v1.GitSource:
			said = o.Status.Conditions
		case *v1.Bundle:
			said = o.Status.Conditions
		}
		set := s.set()
		if s.way == byKiosk {
			said = set.Status.Conditions
		}
		switch {
		case s.way == byApply:
			return nil
		case set == nil || set.Status.Observed != set.Spec.Wanted.Number, said.Find(v1.ConditionApplied).Reason != applied,
			(said.Find(v1.ConditionHealthy).Status == meta.True) != healthy:
			return fmt.Errorf("the source says %+v, not %s and healthy %t%s", said, applied, healthy, s.describe())
		}
		return nil
	}
}

func (s *site) describe() string {
	text := ""
	if web := s.check.services["web"]; web != nil {
		text += fmt.Sprintf("\nrollout: %+v", web.Status.Rollout)
	}
	if set := s.set(); set != nil {
		text += fmt.Sprintf("\nset: %+v", set.Status)
	}
	return text
}

func allOf(conditions ...func() error) func() error {
	return func() error {
		for _, holds := range conditions {
			if err := holds(); err != nil {
				return err
			}
		}
		return nil
	}
}
