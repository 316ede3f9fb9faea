package sim

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/policy/health"
	"warren.io/warren/runtime/store"
)

// overrideCauses are those in which an admin takes objects from their source, or data outlasts its objects.
var overrideCauses = []*cause{
	{"override", bySource, (*story).override},
	{"version by hand", bySource, (*story).commitVersionFromHand},
	{"release around an override", bySource, (*story).releaseAroundOverride},
	{"source renamed", []string{"by git"}, (*story).renameSource},
	{"hotfix", []string{"by git"}, (*story).shipHotfix},
	{"objects of moved data replaced", []string{"volume"}, (*story).replaceObjectsOfData},
}

// handiwork is what these causes and the checks of data remember. Its zero value is ready for use.
type handiwork struct {
	byHand  []*edition // those that the admin has given to overridden services
	backend int        // the number of the service behind the Ingress; 0 if the manifests have neither
	// withoutVolume are the applications whose volume is missing from the manifests while they are.
	withoutVolume []*application
	// had are the keys and services that were there when an object was overridden.
	had map[meta.Key][]string
	// versions are the editions that have worked on the data of each replica, the latest last.
	versions map[string][]*edition
	good     []*edition
}

// amend adds the Ingress to the documents of a release, and removes the volumes that are pruned.
func (s *story) amend(docs []json.RawMessage) []json.RawMessage {
	for _, a := range s.withoutVolume {
		docs = slices.DeleteFunc(docs, func(doc json.RawMessage) bool {
			return a.dropped && strings.Contains(string(doc), `"kind":"Volume","metadata":{"name":"`+a.name+`"}`)
		})
	}
	if s.backend == 0 {
		return docs
	}
	return append(docs,
		fmt.Appendf(nil, `{"kind": "Service", "metadata": {"name": "front-%d"}, "spec": {"image": "front:1", "ports": [{"port": 80}]}}`, s.backend),
		fmt.Appendf(nil, `{"kind": "Ingress", "metadata": {"name": "door"}, "spec": {"rules": [{"service": "front-%d"}]}}`, s.backend))
}

// takeOver overrides an object of the source for a time, and reports whether that is possible.
func (s *story) takeOver(key meta.Key, d time.Duration) bool {
	if s.overridden[key] != nil || !s.command(func(ctx context.Context, to store.Store) error { return manifest.Override(ctx, to, "", key) }) {
		return false
	}
	s.keepNeeds(key)
	s.lasts(key.String()+" is overridden", d, func() { s.giveBack(key) })
	return true
}

// giveBack releases an override. Unless the applied release has caught up with a version from the admin's hand, that
// asks for the older one.
func (s *story) giveBack(key meta.Key) {
	delete(s.overridden, key)
	for _, e := range s.byHand {
		if a := s.appOf(e); e.service() == key.Name && !s.isAppliedUpTo(e) {
			a.undone = max(a.undone, e.version)
		}
	}
	s.command(func(ctx context.Context, to store.Store) error { return manifest.ReleaseOverride(ctx, to, key) })
}

// isAppliedUpTo reports whether the source says that it has applied a release with an edition, or with a later one.
func (s *story) isAppliedUpTo(e *edition) bool {
	set := s.set()
	if set == nil || set.Status.Applied.Partial || set.Status.FailureOf(set.Status.Applied) != nil {
		return false
	}
	return slices.ContainsFunc(s.shipped, func(r shipment) bool {
		return strconv.Itoa(r.number) == set.Status.Applied.Name && r.wanted[e.index-1].version >= e.version
	})
}

// overrideVersion overrides the service of an application, and gives it a new version by hand, at times with another
// feature. It returns nil if the service is not as the manifests have it.
func (s *story) overrideVersion(a *application, d time.Duration) *edition {
	svc := s.serviceOf(a)
	if svc == nil || svc.Spec.Image != a.wanted.image() || svc.Metadata.Name != a.wanted.service() || !s.takeOver(svc.Key(), d) {
		return nil
	}
	e, f := s.next(a, ""), allFeatures()[s.rng.IntN(len(allFeatures()))]
	needsMore := f.Objects != nil || f.Needs != nil || f.Ways != nil || f.Group != "" || strings.Contains(string(f.Service), `"shared"`)
	if !needsMore && !f.Data && f.Name != "constraint" {
		e.features, _ = e.features.with(f.Name)
	}
	edited := *a.wanted // its keys and migrations are there
	edited.features = e.features
	objects, _ := parseManifests(edited.manifests()) // with has parsed them
	i := slices.IndexFunc(objects, func(o meta.Object) bool { return o.Key() == svc.Key() })
	s.tell("%s is applied by hand, and has: %s", e.image(), e.features)
	e.history.stumbled = e.features.has("slow migration") // it cannot answer, since its migration does not come with it
	s.byHand, a.isEditedByHand = append(s.byHand, e), true
	editObject(s, svc.Metadata.Name, func(svc *v1.Service) {
		svc.Spec = objects[i].(*v1.Service).Spec
		svc.Spec.Image = e.image()
	})
	s.keepAsItIs(svc.Key())
	return e
}

// commitVersionFromHand follows the manual: the admin mends a service by hand, commits that version or the next one
// together with other changes, and releases the override. Any of the new versions may be bad.
func (s *story) commitVersionFromHand(a *application) {
	e := s.overrideVersion(a, 4*time.Minute+s.upTo(2*time.Minute))
	if e == nil {
		return
	}
	s.pass(20*time.Second + s.upTo(time.Minute))
	s.await(3*time.Minute, s.managers.quorate)
	if a.wanted.version > e.version { // another cause has shipped one meanwhile
		return
	}
	committed := e
	if s.chance(300) {
		committed = s.next(a, s.someBug(a))
	}
	s.release(s.withOthers(committed, s.next(s.neighbourOf(a), []bug{"", crashesSoon, crashesSoon}[s.rng.IntN(3)]))...)
	if s.await(time.Minute, func() bool { return s.managers.quorate() && s.isAppliedUpTo(e) }) && s.chance(800) {
		s.tell("the override of %s is released", e.service())
		s.giveBack(keyOfService(e.service()))
	}
}

// releaseAroundOverride lets releases change all that they can, while an object is overridden that this concerns.
func (s *story) releaseAroundOverride(a *application) {
	d, fs := 2*time.Minute+s.upTo(4*time.Minute), a.wanted.features
	changes := []func(*story, *application){(*story).changeFeatures, (*story).prune, (*story).rename, (*story).releaseWithBadNeighbour}
	if fs.has("shared secret") || fs.has("shared config") {
		changes = append(changes, (*story).dropOldKeys, (*story).dropOldKeys)
	}
	if fs.hasOneOf("dependency") {
		changes = append(changes, (*story).dropDependency, (*story).dropDependency)
	}
	switch svc := s.serviceOf(a); {
	case s.chance(150):
		s.replaceBackend(d)
		return
	case s.chance(500):
		s.overrideVersion(a, d)
	case svc != nil && s.takeOver(svc.Key(), d):
		s.keepAsItIs(svc.Key())
	}
	s.pass(s.upTo(30 * time.Second))
	if s.managers.quorate() {
		changes[s.rng.IntN(len(changes))](s, a)
	}
}

// dropOldKeys ships a new version, and removes the keys of the earlier ones from the shared Secret and Config.
func (s *story) dropOldKeys(a *application) {
	last := s.shipped[len(s.shipped)-1]
	e := s.next(a, "")
	r := shipment{wanted: slices.Clone(last.wanted), changed: []*edition{e}}
	r.wanted[e.index-1] = e
	r.keys = slices.DeleteFunc(slices.Clone(last.keys), func(key string) bool { return strings.HasPrefix(key, a.name+"-") })
	r.keys = append(r.keys, fmt.Sprint(e.name, "-", e.version))
	s.tell("the manifests lose the old keys of %s", a.name)
	s.ship(r, manifest.Options{})
}

// dropDependency ships a version that does not depend on base, and prunes that for a time unless others need it.
func (s *story) dropDependency(a *application) {
	e := s.next(a, "")
	e.features = slices.DeleteFunc(slices.Clone(e.features), func(f *feature) bool { return f.Group == "dependency" })
	isNeeded := slices.ContainsFunc(s.apps, func(other *application) bool {
		return other.wanted.features.has("job") || other != a && slices.ContainsFunc(other.editions, s.needsBase)
	})
	if s.release(e) && !isNeeded {
		s.prune(s.apps[len(s.apps)-1])
	}
}

// replaceBackend overrides an Ingress, whose manifest then leads to a new service.
func (s *story) replaceBackend(d time.Duration) {
	key := meta.Key{Kind: v1.IngressKind.Name, Name: "door"}
	s.backend++
	s.release()
	if !s.await(time.Minute, func() bool { return s.managers.quorate() && s.exists(key, true) == nil }) || !s.takeOver(key, d) {
		return
	}
	s.keepAsItIs(key)
	s.backend++
	s.release()
}

// renameSource replaces the GitSource by one with another name during an override, and then by the first again.
func (s *story) renameSource(a *application) {
	if s.uses("source in its repository") {
		return
	}
	// The other causes know only the first name, and a new source has no release to go back to.
	s.awaitQuiet(0)
	var all []*edition
	for _, other := range s.apps {
		all = append(all, s.next(other, ""))
	}
	s.release(all...)
	s.awaitEverything(wayOut)
	s.await(3*time.Minute, s.managers.quorate)
	if s.isOver() || s.overrideVersion(a, 4*time.Minute) == nil {
		return
	}
	for _, names := range [][2]string{{sourceName, "shop"}, {"shop", sourceName}} {
		s.tell("gitsource/%s becomes gitsource/%s", names[0], names[1])
		source, _ := storedObject[v1.GitSource](s, names[0])
		renamed := meta.New[v1.GitSource](names[1])
		renamed.Spec = source.Spec
		s.deleteObject(v1.GitSourceKind.Name, names[0])
		s.commit(store.CreateOp(renamed))
		s.pass(40 * time.Second)
	}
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
		} else if lack := s.lackOf(o); lack != "" {
			s.violated(wayOut, "%s is overridden, and has lost %s", key, lack)
		}
	}
	set := s.set()
	if set == nil {
		return
	}
	if s.persists("overrides", len(s.overridden) > 0 && health.Judge(s.input(), set) == health.Healthy) {
		s.violated(wayOut, "the source is called healthy during an override")
	}
	awaitsWindow := strings.Contains(set.Status.Conditions.Find(v1.ConditionApplied).Message, "window")
	if s.persists("hotfix", s.hotfix == s.releases && awaitsWindow) {
		s.violated(wayOut, "the hotfix waits for the window")
	}
}

// lackOf names a key, a dependency or a backend that an object needs and the cluster does not have, or returns "".
func (s *story) lackOf(o meta.Object) string {
	var services []string
	switch o := o.(type) {
	case *v1.Ingress:
		services = o.Spec.Services()
	case *v1.Service:
		for _, on := range v1.OnServices(o.Spec.DependsOn) {
			services = append(services, on.Service)
		}
		if owner := o.Spec.NamespaceOwner(); owner != "" {
			services = append(services, owner)
		}
		for _, use := range o.Spec.SourceUses() {
			source, exists := s.input().Snapshot.Get(use.From)
			if use.Key != "" && !use.Optional && !(exists && v1.HasKey(source, use.Key)) && s.hasHad(o, use.Key) {
				return "the key " + use.Key
			}
		}
	}
	for _, name := range services {
		if s.check.services[name] == nil && s.hasHad(o, name) {
			return "the service " + name
		}
	}
	return ""
}

// keepNeeds records the keys and services that the cluster has as an object is overridden.
func (s *story) keepNeeds(key meta.Key) {
	names := meta.SortedKeys(s.check.services)
	if shared, ok := storedObject[v1.Config](s, "shared"); ok {
		names = append(names, meta.SortedKeys(shared.Spec.Data)...)
	}
	meta.SetEntry(&s.had, key, names)
}

func (s *story) hasHad(o meta.Object, name string) bool { return slices.Contains(s.had[o.Key()], name) }

// TestCrossingsOfOverrides keeps the crossings of these causes that have shown faults. Each seed draws another variant.
func TestCrossingsOfOverrides(t *testing.T) {
	for _, c := range []struct {
		features, cause string
		seeds           uint64
	}{
		{"volume, by git", "version by hand", 6},
		{"host path, by bundle", "version by hand", 6},
		{"shared secret, shared config, dependency, by kiosk", "release around an override", 12},
		{"host path, by git", "release around an override", 12},
		{"by git", "source renamed", 1},
		{"volume, host network, by apply", "objects of moved data replaced", 8},
	} {
		t.Run(c.cause+" with "+c.features, func(t *testing.T) {
			for seed := range c.seeds {
				fs, _ := features(nil).with(strings.Split(c.features, ", ")...)
				s := newStory(plot{seed: seed, way: fs.ways()[0], applications: []features{fs, nil, nil},
					scenes: []scene{{causeNamed(c.cause), 0}}})
				s.live()
				if err := s.verdict(); err != nil {
					t.Error(err)
				}
			}
		})
	}
}
