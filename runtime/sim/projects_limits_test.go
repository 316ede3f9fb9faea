package sim

import (
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

// limitedShop is a site on which a test tells the story.
type limitedShop struct {
	*teamSite
	t *testing.T
}

func newLimitedShop(t *testing.T) limitedShop {
	s := limitedShop{newTeamSite(1), t}
	s.LostAnswers = 0
	s.pass(5 * time.Second)
	return s
}

func (s limitedShop) must(r request) {
	s.t.Helper()
	if err := s.send(r); err != nil {
		s.t.Fatal(err)
	}
	s.pass(time.Minute)
}

func (s limitedShop) web(spec string) { s.must(s.write("shop", "shop", "Service shop-web {"+spec+"}")) }

// wants checks how many tasks of shop-web serve with an image, and what its condition Updated says.
func (s limitedShop) wants(tasks int, image, message string) {
	s.t.Helper()
	got := s.check.count("shop-web", func(t *v1.Task) bool { return serves(t) && t.Spec.Image == image })
	updated := s.check.services["shop-web"].Status.Conditions.Find(v1.ConditionUpdated)
	if got != tasks || !strings.Contains(updated.Message, message) || s.err != nil {
		s.t.Fatalf("%d tasks run %s, and the service says %q; want %d and %q; %v", got, image, updated.Message, tasks, message, s.err)
	}
}

func (s limitedShop) task() *v1.Task {
	for _, t := range stored[*v1.Task](s.judge) {
		if t.Spec.Service == "shop-web" && live(t) {
			return t
		}
	}
	return meta.New[v1.Task]("none")
}

func TestARevokedServiceRunsOnUntilItsGrantReturns(t *testing.T) {
	for _, n := range needs[:2] {
		s := newLimitedShop(t)
		s.must(s.settings("shop", allGrants(), 0))
		s.web("image: good:1, " + n.field)
		first := s.task()
		s.must(s.settings("shop", nil, 0))
		s.changePassword()
		s.pass(time.Minute)
		s.wants(1, "good:1", `add "smtp" to spec.grants.secrets of project/shop`)
		if now := s.task(); now.Metadata.UID != first.Metadata.UID {
			t.Errorf("%s has replaced %s", now.Key(), first.Key())
		}
		s.must(s.settings("shop", allGrants(), 0))
		s.wants(1, "good:1", "all tasks have the current template")
		present := v1.ContentVersion(s.judge.objects[meta.Key{Kind: "Secret", Name: "smtp"}])
		if has := s.task().Spec.Sources[0].Version; has != 0 && has != present {
			t.Errorf("with %s the task keeps version %d of %d", n.field, has, present)
		}
		if err := s.verdict(); err != nil {
			t.Error(err)
		}
	}
}

func TestAnUpdateMakesRoomUnderTheCeiling(t *testing.T) {
	const ready = ", readiness: {tcp: {port: 80}}, update: {progressDeadline: 20s}"
	s := newLimitedShop(t)
	s.must(s.settings("shop", nil, 64))
	s.web("image: never-ready:1, resources: {limits: {memory: 64Mi}}" + ready)
	s.web("image: good:2, replicas: 4, resources: {limits: {memory: 16Mi}}" + ready)
	s.wants(4, "good:2", "all tasks have the current template")

	s.must(s.settings("shop", nil, 32))
	s.web("image: good:3, replicas: 4, resources: {limits: {memory: 16Mi}}" + ready)
	s.pass(2 * time.Minute)
	s.wants(4, "good:3", "all tasks have the current template")
	s.must(request{"", "deletes a task", []store.Op{{Verb: store.Delete, Key: s.task().Key(), Guard: store.Any}}})
	s.wants(3, "good:3", "raise spec.limits.memory of project/shop")
	s.must(s.settings("shop", nil, 64))
	s.wants(4, "good:3", "all tasks have the current template")
	if err := s.verdict(); err != nil {
		t.Error(err)
	}
}

// The last release has stored what an admin deployed beyond the limits, without a record.
func TestWhatRanBeyondTheLimitsSurvivesAnUpgrade(t *testing.T) {
	s := newLimitedShop(t)
	s.must(s.settings("shop", []string{secretInEnv.grant}, 32))
	r := s.write("", "shop", "Service shop-web {image: good:1, privileged: true, "+secretInEnv.field+"}")
	if _, err := store.Admit(s.store, v1.Kinds, s.Now).Commit(t.Context(), r.ops...); err != nil {
		t.Fatal(err)
	}
	s.publish()
	s.pass(time.Minute)
	if got := s.check.services["shop-web"].Metadata.Annotations[v1.AnnotationBounds]; got != `{"exempt":["allow=Privileged","limits=memory"]}` {
		t.Fatalf("its record is %s", got)
	}
	first := s.task()
	for i, n := range s.nodes {
		if n.name == first.Spec.Node {
			s.Reboot(i, 3*time.Minute)
		}
	}
	s.pass(5 * time.Minute)
	s.must(request{"", "deletes its task", []store.Op{{Verb: store.Delete, Key: s.task().Key(), Guard: store.Any}}})
	s.wants(1, "good:1", "all tasks have the current template")

	s.must(s.settings("shop", nil, 32)) // what it was granted can be taken away
	s.wants(1, "good:1", `add "smtp"`)
}
