package sim

import (
	"context"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/why"
)

// overrideCauses are those in which an admin takes objects from their source.
var overrideCauses = []*cause{
	{"override", bySource, (*story).override},
	{"hotfix", []string{"by git"}, (*story).shipHotfix},
}

// takeOver overrides an object of the source for a time, and reports whether that is possible.
func (s *story) takeOver(key meta.Key, d time.Duration) bool {
	if s.overridden[key] != nil || !s.command(func(ctx context.Context, to store.Store) error { return manifest.Override(ctx, to, "", key) }) {
		return false
	}
	s.lasts(key.String()+" is overridden", d, func() {
		delete(s.overridden, key)
		s.command(func(ctx context.Context, to store.Store) error { return manifest.ReleaseOverride(ctx, to, key) })
	})
	return true
}

// keepAsItIs records that nobody but the admin may change an object now.
func (s *story) keepAsItIs(key meta.Key) {
	s.overridden[key], _ = s.store.Get(context.Background(), key)
}

// override replaces a stolen Secret or gives a service another variable, while its source goes on.
func (s *story) override(a *application) {
	d, svc := 2*time.Minute+s.upTo(4*time.Minute), s.serviceOf(a)
	key := meta.Key{Kind: v1.SecretKind.Name, Name: "shared"}
	if svc != nil && s.chance(500) {
		key = svc.Key()
	}
	if !s.takeOver(key, d) {
		return
	}
	if key.Kind == v1.SecretKind.Name {
		s.replaceSession()
	} else {
		editObject(s, key.Name, func(svc *v1.Service) { svc.Spec.Env = append(svc.Spec.Env, v1.EnvVar{Name: "HOTFIX"}) })
	}
	s.keepAsItIs(key)
	s.pass(s.upTo(30 * time.Second))
	if s.managers.quorate() {
		s.sync(a)
		s.maybeUpdate(a)
	}
}

// shipHotfix ships a release while the window is closed. The admin opens it as the manual says.
func (s *story) shipHotfix(a *application) {
	const closedFor = 2 * quietTime
	s.windows = nil
	s.addWindow(-5*time.Minute, time.Minute)
	s.addWindow(closedFor, 12*time.Hour)
	s.lasts(windowCloses, closedFor, nil)
	s.release()
	s.pass(2 * time.Minute)
	s.await(3*time.Minute, s.managers.quorate)
	s.release(s.next(a, ""))
	key := meta.Key{Kind: v1.GitSourceKind.Name, Name: sourceName}
	if !s.uses("source in its repository") {
		s.windows = nil
	} else if !s.takeOver(key, closedFor) {
		return
	}
	editObject(s, sourceName, func(g *v1.GitSource) { g.Spec.Windows, g.Spec.TimeZone = nil, "" })
	if s.uses("source in its repository") {
		s.keepAsItIs(key)
	}
	s.hotfix = s.releases
}

// checkOverrides checks that the source leaves overridden objects alone and says so, and that a hotfix does not wait.
func (s *story) checkOverrides() {
	for key, left := range s.overridden {
		if o, err := s.store.Get(context.Background(), key); err != nil || meta.SpecChanged(left, o) {
			s.violated(wayOut, "%s has changed, although it is overridden", key)
		}
	}
	set := s.set()
	if set == nil {
		return
	}
	if s.persists("overrides", len(s.overridden) > 0 && why.Judge(s.input(), set) == why.Healthy) {
		s.violated(wayOut, "the source is called healthy during an override")
	}
	awaitsWindow := strings.Contains(set.Status.Conditions.Find(v1.ConditionApplied).Message, "window")
	if s.persists("hotfix", s.hotfix == s.releases && awaitsWindow) {
		s.violated(wayOut, "the hotfix waits for the window")
	}
}
