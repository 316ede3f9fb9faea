package sim

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/addons/gitops/sets"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/policy/health"
	"warren.io/warren/runtime/store"
)

// story is a site that lives through a plot: its applications, and what its user does.
type story struct {
	*site
	scenes   []scene
	apps     []*application      // the last one is base, on which the others may depend
	editions map[string]*edition // by image
	shipped  []shipment
	// hasClusterFile is set while the manifests contain the Cluster.
	hasClusterFile bool
	rebootWindow   string

	instances    []*instance
	settings     map[*node]v1.NodeSettings // in force
	hostData     map[string]bool           // "APPLICATION on NODE" if it has written a host path there
	failedStarts map[string]bool           // by task
	onArrival    func(*instance)           // called when a machine is given a task; may be nil

	lasting   map[string]int // the causes whose effect has not ended yet
	lastEvent time.Time      // when a cause last began or ended
	played    int            // the number of scenes so far
	underWay  []*cause       // those since the site was last at rest
	drawn     coverage
	written   []meta.Object // all that the user has written
	warnings  string        // all that the user has got
	lines     []string
	view      *control.Snapshot
	viewOf    store.Revision
	judgement
	handiwork
}

// application is a service through all of its editions.
type application struct {
	name     string
	editions []*edition
	wanted   *edition
	dropped  bool     // it is missing from the manifests
	missedBy []string // the releases that have lacked it
	// undone is the newest version that the user has taken back, or has put on trial.
	undone int
	// isEditedByHand is set once the user has given its service a template that is not the wanted one.
	isEditedByHand bool
	wasMoved       bool // the user has moved its volume
	wasPromoted    bool // the user has given its volume to the standby
}

// shipment is one release.
type shipment struct {
	number  int
	at      time.Time
	wanted  []*edition // by application
	changed []*edition
	keys    []string // of the shared Secret and Config
}

const (
	sourceName    = "site"
	healthTimeout = 4 * time.Minute
)

// zones are the labels of the nodes.
var zones = []string{"cellar", "roof", "roof"}

func newStory(p plot) *story {
	c := Config{Seed: p.seed, Nodes: 3, Lag: 200 * time.Millisecond, StepTime: time.Second, LostAnswers: 10,
		Managers: 1 + 2*int(p.seed%2), FollowerLag: time.Second, Skew: 50 * time.Millisecond, RebalanceAfter: 20 * time.Second,
		Capacity: v1.ResourceList{CPU: 4000, Memory: memorySize, Pids: 1 << 20}}
	s := &story{site: &site{Cluster: New(c), way: p.way}, scenes: p.scenes, editions: map[string]*edition{},
		settings: map[*node]v1.NodeSettings{}, hostData: map[string]bool{}, failedStarts: map[string]bool{},
		lasting: map[string]int{}, drawn: newCoverage(), judgement: newJudgement()}
	for i, fs := range append(p.applications, nil) {
		e := &edition{name: []string{"till", "store", "sign", "base"}[i], index: i + 1, version: 1, features: fs}
		s.apps = append(s.apps, &application{name: e.name, editions: []*edition{e}, wanted: e})
		s.editions[e.image()] = e
		s.tell("%s has: %s", e.name, fs)
	}
	for _, n := range s.nodes {
		s.equipMachine(n)
	}
	s.afterEvent = newFenceWatch(s.Cluster, func(text string) { s.violated(trueStatus, "%s", text) }).look
	s.tick()
	return s
}

// grantAll gives the applications all that their features need.
func (s *story) grantAll(c *v1.ClusterSpec) {
	c.Allow = []v1.Permission{v1.AllowHostNetwork, v1.AllowPrivileged}
	c.NodeSettings = []v1.NodeSettingsRule{{Nodes: v1.NodeSelector{Constraints: []string{"node.name exists"}},
		Set: v1.NodeSettings{HostPaths: []string{"/srv"}, Devices: []string{"serial=/dev/ttyUSB*"}, RebootWindow: s.rebootWindow}}}
	c.APIAccess = nil
	for _, a := range s.apps {
		for _, service := range []string{a.name, a.name + renamedSuffix} {
			c.APIAccess = append(c.APIAccess, v1.APIGrant{Service: service, Read: []string{"Service"}, Write: []string{"Camera"}})
		}
	}
}

// begin prepares the cluster as its admin, and waits for the first release.
func (s *story) begin() {
	s.pass(5 * time.Second)
	camera := meta.New[v1.CustomResourceDefinition]("camera")
	camera.Spec.KindName, camera.Spec.Plural = "Camera", "cameras"
	if err := camera.Spec.Schema.UnmarshalJSON([]byte(`{"type": "object", "properties": {"fps": {"type": "integer"}}}`)); err != nil {
		s.fail("user: %v", err)
	}
	s.commit(store.CreateOp(camera))
	editObject(s, v1.ClusterName, func(c *v1.Cluster) {
		s.grantAll(&c.Spec)
		c.Spec.BootGrace = new(meta.Duration(time.Minute))
	})
	for i := range s.nodes {
		s.Label(i, zones[i])
	}
	for _, name := range []string{"shared", "login"} { // a new Secret would get a random key, and each run another history
		secret, content := meta.New[v1.Secret](name), v1.Content{Values: v1.Values{"first": nil}, MAC: []byte("key")}
		secret.Spec.Keys, secret.Spec.Content.Plain = content.Keys(), content.Encode()
		s.command(func(ctx context.Context, _ store.Store) error {
			_, err := s.store.Commit(ctx, store.CreateOp(secret))
			return err
		})
	}
	s.pass(5 * time.Second)
	if !s.release() {
		s.violated("first release", "it was refused")
	}
	s.awaitEverything(firstRelease)
	s.pass(90 * time.Second) // its probation
}

func (s *story) tell(format string, args ...any) {
	s.lines = append(s.lines, fmt.Sprintf("%8s  %s", s.now.Sub(start).Round(time.Second), fmt.Sprintf(format, args...)))
}

// pass lets time pass, unless the story is over. The verdict has what goes wrong meanwhile.
func (s *story) pass(d time.Duration) {
	if !s.isOver() {
		_ = s.Run(d)
	}
}

func (s *story) isOver() bool { return s.err != nil || len(s.violations) > 0 }

// await lets time pass until something holds, and reports whether it does.
func (s *story) await(limit time.Duration, holds func() bool) bool {
	for end := s.now.Add(limit); !holds(); s.pass(2 * time.Second) {
		if s.isOver() || s.now.After(end) {
			return false
		}
	}
	return true
}

// awaitQuiet waits until all causes have ended, and then for some more time.
func (s *story) awaitQuiet(d time.Duration) {
	s.await(time.Hour, func() bool { return len(s.lasting) == 0 && s.managers.quorate() && s.now.Sub(s.lastEvent) >= d })
}

// lasts records that a cause has an effect for a time. After that, the user calls end, which may be nil.
func (s *story) lasts(what string, d time.Duration, end func()) time.Duration {
	s.tell("%s for %s", what, d.Round(time.Second))
	s.lasting[what]++
	s.after(d, func() {
		if s.lasting[what]--; s.lasting[what] == 0 {
			delete(s.lasting, what)
		}
		if end != nil {
			s.tell("no longer: %s", what)
			end()
		}
	})
	return d
}

// after has the user do something later, once the managers answer.
func (s *story) after(d time.Duration, do func()) {
	s.timers.set(s.now.Add(d), func() {
		if !s.managers.quorate() {
			s.after(time.Second, do)
			return
		}
		s.lastEvent = s.now
		do()
	})
}

// command runs a command of the user, and reports whether the cluster has accepted it.
func (s *story) command(run func(context.Context, store.Store) error) bool {
	s.check.writer = nil
	clear(s.check.authors)
	err := run(context.Background(), s.sets(s.store).Admit(s.store))
	s.publish()
	for _, p := range s.instances {
		s.noteExcuses(p)
	}
	for key := range s.overridden { // the admin may change them
		if o, _ := s.store.Get(context.Background(), key); o == nil {
			delete(s.overridden, key)
		} else {
			s.overridden[key] = o
		}
	}
	if err != nil {
		s.tell("refused: %.300v", err)
	}
	return err == nil
}

func (s *story) commit(op store.Op) bool {
	if op.Verb == store.Put {
		s.written = append(s.written, op.Object)
	}
	return s.command(func(ctx context.Context, to store.Store) error {
		_, err := to.Commit(ctx, op)
		return err
	})
}

// storedObject returns a copy of an object.
func storedObject[R any, P meta.Ptr[R]](s *story, name string) (P, bool) {
	o, err := s.store.Get(context.Background(), meta.Key{Kind: meta.KindOf[R, P](), Name: name})
	if err != nil {
		return nil, false
	}
	return o.Clone().(P), true
}

// editObject changes an object as the user, if it exists.
func editObject[R any, P meta.Ptr[R]](s *story, name string, change func(P)) bool {
	o, ok := storedObject[R, P](s, name)
	if ok {
		change(o)
	}
	return ok && s.commit(store.UpdateOp(o))
}

// input returns what warrenctl why would work with now.
func (s *story) input() health.Input {
	if s.view == nil || s.viewOf != s.sent {
		objects, revision, err := s.store.List(context.Background())
		if err != nil {
			s.fail("list: %v", err)
		}
		s.view, s.viewOf = control.NewSnapshot(v1.Kinds, objects, revision), s.sent
	}
	return health.Input{Snapshot: s.view, Now: s.now}
}

// running returns the main processes of an application.
func (s *story) running(a *application) (all []*instance) {
	for _, p := range s.instances {
		if p.name == a.name && p.role == mainRole && p.runs() {
			all = append(all, p)
		}
	}
	return all
}

func (s *story) appOf(e *edition) *application { return s.apps[e.index-1] }

// serviceOf returns the service of an application under either of its names, or nil.
func (s *story) serviceOf(a *application) *v1.Service {
	if svc := s.check.services[a.wanted.service()]; svc != nil {
		return svc
	}
	other := edition{name: a.name, renamed: !a.wanted.renamed}
	return s.check.services[other.service()]
}

// next returns a new edition of an application.
func (s *story) next(a *application, b bug) *edition {
	e := &edition{name: a.name, index: a.wanted.index, version: len(a.editions) + 1, features: a.wanted.features, bug: b,
		renamed: a.wanted.renamed, moreReplicas: a.wanted.moreReplicas}
	a.editions, s.editions[e.image()] = append(a.editions, e), e
	return e
}

// release ships new editions. The other applications stay in the manifests as they are.
func (s *story) release(changed ...*edition) bool {
	r := shipment{changed: changed}
	for _, a := range s.apps {
		r.wanted = append(r.wanted, a.wanted)
	}
	if len(s.shipped) > 0 {
		r.keys = slices.Clone(s.shipped[len(s.shipped)-1].keys)
	}
	for _, e := range changed {
		r.wanted[e.index-1] = e
	}
	for _, e := range r.wanted {
		r.keys = append(r.keys, fmt.Sprint(e.name, "-", e.version))
	}
	return s.ship(r, manifest.Options{})
}

// releaseAgain ships the manifests as they are, and repeats that until the cluster accepts them.
func (s *story) releaseAgain() {
	if !s.release() {
		s.lasts("the manifests are refused", time.Minute, s.releaseAgain)
	}
}

// ship brings a release to the cluster, by the way of the story.
func (s *story) ship(r shipment, o manifest.Options) bool {
	s.releases++
	r.number, r.at, s.lastEvent = s.releases, s.now, s.now
	var news []string
	for _, e := range r.changed {
		news = append(news, strings.TrimSpace(e.image()+" "+string(e.bug)))
	}
	s.tell("release %d by %s: %s", s.releases, s.way, strings.Join(news, ", "))
	for _, a := range s.apps {
		if a.dropped {
			a.missedBy = append(a.missedBy, fmt.Sprint(r.number))
		}
	}
	objects, err := parseManifests(s.manifestsOf(r))
	if err != nil {
		s.fail("user: %v", err)
		return false
	}
	s.written = append(s.written, objects...)
	o.Set, o.Prune, o.Check = "stack", true, true
	isAccepted := s.command(func(ctx context.Context, to store.Store) error {
		if s.way == byApply {
			plan, err := manifest.Compare(ctx, to, objects, o) // manifest.Apply would wait for controllers in real time
			if s.warnings += fmt.Sprintln(plan.Findings); err == nil {
				_, err = plan.Commit(ctx, to)
			}
			return err
		}
		return s.submitToSource(ctx, to, objects)
	})
	if isAccepted {
		s.shipped = append(s.shipped, r)
		for i, e := range r.wanted {
			s.apps[i].wanted = e
		}
	}
	return isAccepted
}

// manifestsOf returns the documents of a release.
func (s *story) manifestsOf(r shipment) (docs []json.RawMessage) {
	add := func(kind, name string, spec []byte) {
		docs = append(docs, fmt.Appendf(nil, `{"kind": %q, "metadata": {"name": %q}, "spec": %s}`, kind, name, spec))
	}
	values := map[string]string{"session": "from the manifests"}
	for _, key := range r.keys {
		values[key] = "made up"
	}
	data, _ := json.Marshal(values)
	add("Secret", "shared", fmt.Appendf(nil, `{"stringData": %s}`, data))
	add("Config", "shared", fmt.Appendf(nil, `{"data": %s}`, data))
	add("Secret", "login", []byte(`{"stringData": {"registry": "registry.invalid", "username": "a", "password": "b"}}`))
	if s.uses("source in its repository") {
		add("GitSource", sourceName, s.sourceSpec())
	}
	if s.hasClusterFile {
		add("Cluster", v1.ClusterName, s.clusterFile())
	}
	for i, e := range r.wanted {
		for _, doc := range e.manifests() {
			if isData := strings.Contains(string(doc), `"kind":"Volume"`); isData || !s.apps[i].dropped {
				docs = append(docs, doc)
			}
		}
	}
	return s.amend(docs)
}

// clusterFile returns the spec of the Cluster as a repository has it, without the settings of nodes.
func (s *story) clusterFile() []byte {
	spec := s.check.times
	s.grantAll(&spec)
	spec.NodeSettings, spec.ClosedRanges = nil, nil
	data, _ := json.Marshal(spec)
	return data
}

// uses reports whether the first release had a feature that concerns the whole site.
func (s *story) uses(name string) bool {
	return slices.ContainsFunc(s.apps, func(a *application) bool { return a.editions[0].features.has(name) })
}

func (s *story) sourceSpec() json.RawMessage {
	source := v1.GitSourceSpec{URL: "https://git.example.org/site.git", Prune: true, HealthTimeout: meta.Duration(healthTimeout)}
	if s.windows != nil {
		source.Windows, source.TimeZone = s.windows, "UTC"
	}
	spec, _ := json.Marshal(source)
	for _, f := range allFeatures() {
		if f.Source != nil && s.uses(f.Name) {
			spec = mergeJSON(spec, f.Source)
		}
	}
	return spec
}

// submitToSource pushes a commit, copies files to the kiosk directory, or applies a bundle.
func (s *story) submitToSource(ctx context.Context, to store.Store, objects []meta.Object) error {
	name := strconv.Itoa(s.releases)
	s.Head = &Commit{Hash: name, Objects: objects}
	s.hold = s.uses("source holds")
	switch s.way {
	case byGit:
		return s.push(ctx, to, name)
	case byBundle:
		b := meta.New[v1.Bundle](sourceName)
		b.Spec.OnFailure, b.Spec.HealthTimeout = s.onFailure(), meta.Duration(healthTimeout)
		s.written = append(s.written, b)
		if _, err := s.store.Commit(ctx, store.CreateOp(b)); err != nil && !errors.Is(err, store.ErrConflict) {
			return err
		}
	}
	return s.resubmit(ctx)
}

// push tells the GitSource of a commit, as a pipeline does. Unless its repository contains it, the admin keeps its spec.
func (s *story) push(ctx context.Context, to store.Store, request string) error {
	source, exists := storedObject[v1.GitSource](s, sourceName)
	if !exists {
		source = meta.New[v1.GitSource](sourceName)
	}
	if !exists || !s.uses("source in its repository") {
		source.Spec = v1.GitSourceSpec{Suspend: source.Spec.Suspend}
		if err := json.Unmarshal(s.sourceSpec(), &source.Spec); err != nil {
			return err
		}
	}
	source.Metadata.Annotate(v1.AnnotationPushedAt, request)
	s.written = append(s.written, source)
	_, err := to.Commit(ctx, store.Op{Verb: store.Put, Key: source.Key(), Object: source, Guard: store.Any})
	return err
}

// resubmit submits the last files, as a manager does that starts with a kiosk directory, or is given a bundle.
func (s *story) resubmit(ctx context.Context) (err error) {
	r := sets.Request{Version: v1.SetVersion{Name: s.Head.Hash, Title: "release " + s.Head.Hash, Prune: true, Retry: true},
		Source: sets.Source{Set: "manifests", OnFailure: s.onFailure(), HealthTimeout: meta.Duration(healthTimeout)}}
	for _, o := range s.Head.Objects {
		r.Objects = append(r.Objects, o.Clone())
	}
	if b, ok := storedObject[v1.Bundle](s, sourceName); ok {
		r.Source = sets.Source{Set: v1.BundleSetPrefix + sourceName, Owner: b}
	}
	to := s.sets(s.store)
	plan, err := to.Preview(ctx, r)
	if err != nil {
		return err
	}
	set := s.set()
	r.Again = plan.Changes() > 0 && set != nil && set.Status.FailureOf(set.Spec.Wanted) == nil
	_, err = to.Submit(ctx, r)
	return err
}

// verdict returns the violations with their story, or nil.
func (s *story) verdict() error {
	if s.err != nil {
		s.violated("checker", "%v", s.err)
	}
	if len(s.violations) == 0 {
		return nil
	}
	broken := strings.Join(slices.Sorted(maps.Keys(s.violations)), "; ")
	return fmt.Errorf("seed %d: %s\n%s", s.Seed, broken, strings.Join(shorten(s.lines), "\n"))
}
