package sim

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/fake"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/store"
)

// contentTags are the tags of the service web: of its main container, its sidecar and its init container.
var contentTags = []string{"hello:1", "vpn:1", "setup:1"}

// digests are by tag.
type digests map[string]string

// contentStory is the life of a service, with what help images lets its user expect.
type contentStory struct {
	*Cluster
	t    *testing.T
	draw *rand.Rand
	told []string

	prefersCache bool
	runs         digests
	pulled       digests            // unless the service has been pinned since
	ran          map[string]digests // by the hash of the template
	hasHad       map[string]bool    // templates, whatever their Secret was
}

// Only the causes that help images lists give a service other content, and the events and the history name each change.
func TestContentChangesOnlyWhenAsked(t *testing.T) {
	for seed := range uint64(12) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			s := newContentStory(t, seed)
			if seed%3 == 2 && !s.prefersCache {
				s.nodes[0].machine.Info.FallbackVersion = meta.LastRelease
				s.RestartAgent(0, 0)
				s.expect("upgrade a manager on trial", s.runs)
			}
			steps := []func(){
				s.pull, s.edit, s.edit, s.brokenEdit, s.changeSecret, s.changeSecret, s.restart, s.pin, s.pin, s.undo, s.undo,
				s.scale, s.drain, s.replaceLeader,
			}
			for range 30 {
				if tag := contentTags[s.draw.IntN(len(contentTags)+1)%len(contentTags)]; s.draw.IntN(3) > 0 {
					s.pushes[tag]++
					s.told = append(s.told, "push "+tag)
				}
				steps[s.draw.IntN(len(steps))]()
			}
		})
	}
}

func newContentStory(t *testing.T, seed uint64) *contentStory {
	s := &contentStory{
		Cluster: tagCluster(seed), t: t, draw: rand.New(rand.NewPCG(seed, 0)), prefersCache: seed%4 >= 2,
		pulled: digests{}, ran: map[string]digests{}, hasHad: map[string]bool{},
	}
	for _, n := range s.nodes {
		n.machine.Behavior = func(task host.Task) fake.Behavior {
			if strings.HasPrefix(task.Template.Image, "setup") {
				return fake.Behavior{Lives: time.Second}
			}
			return fake.Behavior{StartFails: len(task.Template.Command) > 0}
		}
	}
	scenario{Cluster: s.Cluster}.keepSecret("0")
	put(t, s.Cluster, Service("web", contentTags[0], 1, func(svc *v1.Service) {
		svc.Spec.Sidecars = []v1.Container{{Name: "vpn", Image: contentTags[1]}}
		svc.Spec.InitContainers = []v1.Container{{Name: "setup", Image: contentTags[2]}}
		svc.Spec.Env = v1.Env{{Name: "PASSWORD", Secret: "db", Key: "password"}}
		svc.Spec.Update = &v1.Update{FailureAction: v1.Rollback, Monitor: new(meta.Duration(0))}
		switch seed % 4 {
		case 2:
			svc.Metadata.Annotate(v1.AnnotationCompose, v1.ComposeSwarm)
		case 3:
			for _, tag := range svc.Spec.Tags() {
				svc.Metadata.Annotate(v1.PullPolicyKey(tag.Container), string(v1.PullIfNotPresent))
			}
		}
	}))
	s.expect("create", s.registry())
	return s
}

func (s *contentStory) web() *v1.Service { return meta.CloneOf(s.check.services["web"]) }

func (s *contentStory) write(o meta.Object) {
	s.t.Helper()
	must(s.t, s.User(store.UpdateOp(o)))
}

func (s *contentStory) get(key meta.Key) meta.Object {
	o, err := s.store.Get(s.t.Context(), key)
	if err != nil {
		return nil
	}
	return o
}

func (s *contentStory) revisions() []*v1.Revision {
	all, err := manifest.ListKinds(s.t.Context(), s.store, v1.RevisionKind.Name)
	must(s.t, err)
	return manifest.RevisionsOf("web", all)
}

func (s *contentStory) registry() digests {
	now := digests{}
	for _, tag := range contentTags {
		now[tag] = s.pushes.resolve(tag)
	}
	return now
}

// resolved returns what a service gets if its tags are resolved.
func (s *contentStory) resolved(svc *v1.Service) digests {
	now := s.registry()
	if s.prefersCache {
		now = maps.Clone(s.runs)
		maps.Copy(now, s.pulled)
	}
	now[contentTags[0]] = cmp.Or(v1.ImageDigest(svc.Spec.Image), now[contentTags[0]])
	return now
}

func (s *contentStory) pull() {
	tag := contentTags[s.draw.IntN(2)]
	s.pulled[tag] = s.pushes.resolve(tag)
	s.check.writer = nil
	putRecord(s.t, s.Cluster, v1.ImageCopySpec{Name: v1.FullImageName(tag), Digest: s.pulled[tag], Pulled: true})
	s.expect("pull "+tag, s.runs)
}

func (s *contentStory) edit() {
	svc := s.web()
	before := v1.TemplateHash(svc)
	svc.Spec.Args = []string{fmt.Sprint(s.draw.IntN(3))}
	s.write(svc)
	switch hash := v1.TemplateHash(svc); {
	case hash == before:
		s.expect("apply the same", s.runs)
	case s.hasHad[hash]:
		s.expect("edit back", s.runs, s.resolved(svc))
	default:
		s.expect("edit", s.resolved(svc))
	}
}

func (s *contentStory) brokenEdit() {
	svc := s.web()
	if *svc.Spec.Replicas == 0 {
		return
	}
	svc.Spec.Command = []string{fmt.Sprint("broken-", len(s.told))}
	s.write(svc)
	run(s.t, s.Cluster, 5*time.Minute)
	s.expect("roll back", s.runs)
	svc = s.web()
	svc.Spec.Command = nil
	s.write(svc)
	s.expect("take the broken edit back", s.runs)
}

func (s *contentStory) changeSecret() {
	s.check.writer = nil
	scenario{Cluster: s.Cluster}.keepSecret(fmt.Sprint(s.draw.IntN(4)))
	s.publish()
	s.expect("change the Secret", s.runs)
}

func (s *contentStory) restart() {
	svc := s.web()
	svc.Metadata.Annotate(v1.AnnotationRestartedAt, s.now.Format(time.RFC3339Nano))
	s.write(svc)
	s.expect("restart", s.resolved(svc))
}

// pin does what a controller does that follows a tag. Half of the time, the unchanged file is applied afterwards.
func (s *contentStory) pin() {
	svc, tag := s.web(), contentTags[0]
	s.pushes[tag]++
	svc.Spec.Image = tag + "@" + s.pushes.resolve(tag)
	delete(s.pulled, tag)
	s.write(svc)
	s.expect("pin", s.resolved(svc))
	if s.draw.IntN(2) == 0 {
		return
	}
	svc = s.web()
	svc.Spec.Image = tag
	s.write(svc)
	others := maps.Clone(s.runs) // the tags that it leaves alone may stay
	others[tag] = s.resolved(svc)[tag]
	s.expect("unpin", s.resolved(svc), others)
}

func (s *contentStory) undo() {
	svc := s.web()
	good := slices.DeleteFunc(s.revisions(), func(r *v1.Revision) bool { return !r.Status.Good })
	if len(good) < 2 {
		return
	}
	to, was := good[1+s.draw.IntN(len(good)-1)], svc.Spec.Image
	if _, err := manifest.RestoreRevision(svc, to, false, s.get); err != nil {
		return // the Secret of that time was not kept
	}
	if tag, pin, _ := strings.Cut(svc.Spec.Image, "@"); pin != "" && svc.Spec.Image != was && pin != s.pulled[tag] {
		delete(s.pulled, tag)
	}
	s.write(svc)
	s.expect(fmt.Sprint("undo to revision ", to.Spec.Number), s.ran[to.Spec.Hash])
}

func (s *contentStory) scale() {
	svc := s.web()
	svc.Spec.Replicas = new(0)
	s.write(svc)
	run(s.t, s.Cluster, time.Minute)
	svc = s.web()
	svc.Spec.Replicas = new(1 + s.draw.IntN(2))
	s.write(svc)
	s.expect("stop and start", s.runs)
}

func (s *contentStory) drain() {
	name := s.nodes[s.draw.IntN(len(s.nodes))].name
	for _, drain := range []v1.DrainMode{v1.DrainForce, ""} {
		n := meta.CloneOf(s.check.nodes[name])
		n.Spec.Drain, n.Spec.Unschedulable = drain, drain != ""
		s.write(n)
		s.expect("drain "+name, s.runs)
	}
}

func (s *contentStory) replaceLeader() {
	s.managers.ReplaceLeader()
	s.expect("replace the leader", s.runs)
}

// expect checks that all tasks come to run one of the allowed digests for each tag, and that a change is reported.
func (s *contentStory) expect(step string, allowed ...digests) {
	s.t.Helper()
	s.told = append(s.told, step)
	fail := func(format string, args ...any) {
		s.t.Helper()
		s.t.Fatalf("%s\nafter: %s", fmt.Sprintf(format, args...), strings.Join(s.told, ", "))
	}
	before := s.imageEvent()
	run(s.t, s.Cluster, 2*time.Minute)
	svc, now := s.web(), digests{}
	if svc.Status.Ready != *svc.Spec.Replicas {
		fail("%d tasks are ready, want %d", svc.Status.Ready, *svc.Spec.Replicas)
	}
	for _, task := range s.check.tasks {
		for i, tag := range contentTags {
			digest := task.Status.ImageDigest
			if i > 0 {
				digest = task.Status.ContainerImages.Digest(tag)
			}
			if !slices.ContainsFunc(allowed, func(d digests) bool { return d[tag] == digest }) {
				fail("%s runs %s@%s, want one of %v", task.Metadata.Name, tag, digest, allowed)
			}
			now[tag] = digest
		}
	}
	event, hasChanged := s.imageEvent(), s.runs != nil && !maps.Equal(now, s.runs)
	if isReported := event.Count > before.Count; isReported != hasChanged {
		fail("the content has changed: %t, but there is an event: %t (%s)", hasChanged, isReported, event.Message)
	}
	for tag, digest := range now {
		if !hasChanged || digest == s.runs[tag] {
			continue
		}
		want := fmt.Sprintf("%s changes from %.19s to %.19s", tag, s.runs[tag], digest)
		if cause := s.revisions()[0].Spec.Cause; !strings.Contains(cause, want) {
			fail("the history says %q, want %q in it", cause, want)
		}
	}
	s.runs, s.ran[svc.Status.Image.Template], s.hasHad[v1.TemplateHash(svc)] = now, now, true
}

func (s *contentStory) imageEvent() v1.EventStatus {
	name := v1.EventName(meta.Key{Kind: v1.ServiceKind.Name, Name: "web"}, v1.ReasonImageChanged)
	if e, ok := s.get(meta.Key{Kind: v1.EventKind.Name, Name: name}).(*v1.Event); ok {
		return e.Status
	}
	return v1.EventStatus{}
}

// A file that is applied again while a pin is rolled out does not return to the content of the tasks that are left.
func TestUnpinDuringUpdate(t *testing.T) {
	w := tagCluster(1)
	web := func(image string) *v1.Service {
		return Service("web", image, 3, func(s *v1.Service) { s.Spec.Update = &v1.Update{Delay: meta.Duration(5 * time.Minute)} })
	}
	put(t, w, web("hello:1"))
	run(t, w, 10*time.Minute)
	w.pushes["hello:1"]++
	want := w.pushes.resolve("hello:1")
	put(t, w, web("hello:1@"+want))
	run(t, w, time.Minute)
	put(t, w, web("hello:1"))
	run(t, w, time.Hour)
	for name, task := range w.check.tasks {
		if task.Status.ImageDigest != want {
			t.Errorf("%s runs %s, want %s", name, task.Status.ImageDigest, want)
		}
	}
}

// The HEALTHCHECK of an image begins with the next update of a service, fails that update, and ends with its rollback.
func TestImageHealthcheck(t *testing.T) {
	w := tagCluster(1)
	for _, n := range w.nodes {
		n.machine.Behavior = func(host.Task) fake.Behavior { return fake.Behavior{Healthcheck: true, Unready: true} }
	}
	apply := func(image, check string, replicas int) (status v1.ServiceStatus) {
		t.Helper()
		put(t, w, Service("web", image, replicas, func(s *v1.Service) {
			s.Spec.Update = &v1.Update{FailureAction: v1.Rollback, Order: v1.StopFirst}
			s.Metadata.Annotate(v1.AnnotationHealthcheck, check)
		}))
		run(t, w, 3*time.Minute) // less than the deadline of an update
		if status = w.check.services["web"].Status; status.Ready != replicas {
			t.Fatalf("%s with %q: %d tasks are ready, want %d", image, check, status.Ready, replicas)
		}
		return status
	}
	const check = `{"image":true}`
	apply("hello:1", "", 2)
	if count := apply("hello:1", check, 3).Count; count != 3 {
		t.Errorf("%d tasks were created for three replicas", count)
	}
	if rollout := apply("hello:2", check, 3).Rollout; rollout.Phase != v1.RolledBack {
		t.Errorf("the update is %s, want it rolled back", rollout.Phase)
	}
	if rollout := apply("hello:3", "none", 3).Rollout; rollout.Phase != v1.RolloutComplete {
		t.Errorf("the update without the check is %s", rollout.Phase)
	}
}
