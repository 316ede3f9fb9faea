package sim

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy"
	"warren.io/warren/runtime/policy/health"
)

const (
	// noticeTime is how long the cluster may take to report that a service has stopped or begun to serve.
	noticeTime = time.Minute
	// returnTime is how long a process that begins to answer may count as healthy before a request reaches it. If it
	// hangs again at once, its check takes that long to fail.
	returnTime = 20 * time.Second
	// steadyTime is how long a service must answer each request to count as serving again.
	steadyTime = 2 * time.Minute
	// repairTime is how long the cluster may take, after the last fault, to bring back what can serve.
	repairTime = 30 * time.Minute
	// firstStartTime is how long a new service may take to serve for the first time.
	firstStartTime = 10 * time.Minute
	// alertDelay is the default delay of a Notification.
	alertDelay = 30 * time.Second
	// drainTime is how long requests still reach a task that is being stopped. The alert of a relapse can be faster.
	drainTime = 3 * time.Second
)

// witness is a customer who asks each service every second, and the office that reads the notifications. It compares
// what the two see with what the cluster says.
type witness struct {
	*appSite
	records    map[string]*serviceRecord // of the services that have served
	homes      map[string]string         // the node with the data of each application
	stopped    map[string]time.Time      // when warren was last stopped, by node
	unheard    map[string]time.Time      // when the minute of silence after that was last in use, by node
	read       int                       // the number of messages that the office has read
	lastAlert  time.Time                 // when the office got it
	ledSince   time.Time                 // since when one leader has had a majority
	view       *control.Snapshot         // of the store, or nil
	viewOf     uint64                    // the History that view shows
	truthful   time.Time                 // when the set last named the right release of each service
	violations []string
	scarcity   scarcity
}

// serviceRecord is what the witness knows of a service.
type serviceRecord struct {
	serves bool
	since  time.Time // when serves last changed
	// answers is set while a process answers, whether or not requests reach it, and returned is when that last began.
	answers  bool
	returned time.Time

	last      *build    // the version that answered last
	lastSince time.Time // since when it had answered without a gap
	// good are the versions that may count as the last good one: the last to serve through a whole probation, and
	// later ones whose probation the witness cannot judge.
	good []*build

	posted   []string // the names under which the office has a failure, and no recovery yet
	failures int      // that the office has got
	// keepsCrashing is set if the last failure was about crashes, and stops are the last three times that it ceased to serve.
	keepsCrashing bool
	stops         []time.Time
	// alarmed is when the office last got a failure although the service served.
	alarmed time.Time
	// crasher is the task that the last failure was about, if it kept crashing while the service served.
	crasher string
	// twinFailed is when a broken twin or such a replica last existed. Its recovery is due from then on.
	twinFailed time.Time
}

func newWitness(s *appSite) *witness {
	w := &witness{appSite: s, records: map[string]*serviceRecord{}, homes: map[string]string{}}
	s.onSecond = w.observe
	w.watchMachines()
	if err := s.notify(); err != nil {
		s.fail("user: %v", err)
	}
	return w
}

// violated records the first violation of each invariant.
func (w *witness) violated(invariant, format string, args ...any) {
	if !slices.Contains(w.violations, invariant) {
		w.violations = append(w.violations, invariant)
		w.tell("VIOLATION, %s: %s", invariant, fmt.Sprintf(format, args...))
	}
}

// verdict returns the violations with their story, or nil.
func (w *witness) verdict() error {
	if w.err != nil {
		w.violated("checker", "%v", w.err)
	}
	if len(w.violations) == 0 {
		return nil
	}
	return fmt.Errorf("seed %d: %s\n%s", w.Seed, strings.Join(w.violations, "; "), strings.Join(shorten(w.story), "\n"))
}

// shorten ends a story with its last violation, and leaves out the rounds of a crash loop.
func shorten(story []string) (short []string) {
	const maxRepeats = 4
	seen, end := map[string]int{}, 0
	for _, line := range story {
		_, event, _ := strings.Cut(strings.TrimSpace(line), " ")
		seen[event]++
		switch {
		case seen[event] < maxRepeats:
			short = append(short, line)
		case seen[event] == maxRepeats:
			short = append(short, line+" (not shown again)")
		}
		if strings.Contains(line, "VIOLATION") {
			end = len(short)
		}
	}
	return short[:end]
}

func (w *witness) observe() {
	if l := w.managers.leader; !l.canLead() || l.began.After(w.ledSince) {
		w.ledSince = w.now
	}
	w.noteStoppedNodes()
	for _, name := range w.names {
		w.visit(name)
	}
	w.checkWriters()
	w.checkRevisions()
	for _, m := range w.Webhook.Received[w.read:] {
		for _, a := range m.Alerts {
			w.receive(a)
		}
	}
	w.read = len(w.Webhook.Received)
	w.checkShortages()
	for _, name := range w.names {
		switch r := w.records[name]; {
		case r == nil || w.knowableFor(r) <= noticeTime:
		case r.serves:
			w.checkServing(name, r)
		default:
			w.checkDown(name, r)
		}
	}
}

// checkWriters checks that an application with data has one process, on the node where it first ran.
func (w *witness) checkWriters() {
	writers := map[string]string{}
	for _, n := range w.nodes {
		for _, task := range n.machine.Names() {
			b := w.tasks[task]
			hasData := b != nil && (b.volume || b.hostPath)
			if c, _ := n.machine.Container(task); !hasData || c.PID == 0 {
				continue
			}
			if other := writers[b.name]; other != "" {
				w.violated("two writers", "%s and %s", other, task)
			}
			writers[b.name] = task
			w.homes[b.name] = cmp.Or(w.homes[b.name], n.name)
			if home := w.homes[b.name]; home != n.name {
				w.violated("data left behind", "%s runs on %s, and not on %s", task, n.name, home)
			}
		}
	}
}

// servicesOf returns the services of an application. During a rename there may be two, or none.
func (w *witness) servicesOf(name string) []*v1.Service {
	both := []*v1.Service{w.check.services[name], w.check.services[name+renamedSuffix]}
	return slices.DeleteFunc(both, func(s *v1.Service) bool { return s == nil })
}

// knowableFor returns how long a leader has had to notice the state of a service. Without one nothing can be reported.
func (w *witness) knowableFor(r *serviceRecord) time.Duration {
	return min(w.now.Sub(r.since), w.now.Sub(w.ledSince))
}

// visit asks a service as a customer.
func (w *witness) visit(name string) {
	b, r := w.ask(name), w.records[name]
	if r != nil {
		answers := b != nil || w.answersDirectly(name)
		if answers && !r.answers {
			r.returned = w.now
		}
		r.answers = answers
		if w.isBrokenTwin(name) || w.isBrokenTwin(name+renamedSuffix) || w.isCrashing(r.crasher) {
			r.twinFailed = w.now
		}
	}
	switch {
	case b == nil && r != nil && r.serves:
		w.tell("%s stops serving", r.last.image())
		r.serves, r.since = false, w.now
		r.stops = append(r.stops[max(0, len(r.stops)-2):], w.now)
		return
	case b == nil:
		return
	case r == nil:
		w.records[name] = &serviceRecord{serves: true, since: w.now, last: b, lastSince: w.now, good: []*build{b}}
		return
	}
	if !r.serves || r.last != b {
		w.tell("%s serves", b.image())
		r.last, r.lastSince = b, w.now
	}
	if !r.serves {
		r.serves, r.since = true, w.now
	}
	// A version counts as good if the next one comes before it has shown its bug.
	superseded := b != w.wanted[name]
	switch {
	case w.now.Sub(r.lastSince) > v1.DefaultMonitor+noticeTime:
		r.good = append(r.good[:0], b)
	case superseded, b.bug.isLate():
		r.mayBeGood(b)
	}
}

func (r *serviceRecord) mayBeGood(b *build) {
	if !slices.Contains(r.good, b) {
		r.good = append(r.good, b)
	}
}

// receive reads an alert as the office. That an update has failed says nothing about whether the service is up.
func (w *witness) receive(a v1.Alert) {
	w.tell("office: %s %s %s %s: %.140s", a.Type, a.Topic, a.About, a.Reason, a.Message)
	w.lastAlert = w.now
	w.scarcity.receive(a, w.now)
	r := w.records[appOf(a.About.Name)]
	if r == nil || a.About.Kind != v1.ServiceKind.Name || a.Topic == v1.TopicRollout {
		return
	}
	r.posted = slices.DeleteFunc(r.posted, func(name string) bool { return name == a.About.Name })
	if a.Type != v1.AlertFailure {
		return
	}
	r.posted = append(r.posted, a.About.Name)
	r.failures++
	r.keepsCrashing = a.Reason == policy.ReasonCrashing
	if r.crasher = ""; r.serves && r.keepsCrashing { // that is posted while another replica serves
		r.crasher, _, _ = strings.Cut(a.Message, " ")
	}
	if r.serves && w.knowableFor(r) > noticeTime && !w.isBrokenTwin(a.About.Name) && !w.hasBug(r.crasher) {
		r.alarmed = w.now
	}
}

func (w *witness) hasBug(task string) bool { return w.tasks[task] != nil && w.tasks[task].bug != "" }

// isCrashing reports whether the version for whose crashes a task was posted still has a task.
func (w *witness) isCrashing(task string) bool {
	isOfVersion := func(t *v1.Task) bool { return t.Spec.Image == w.tasks[task].image() }
	return w.hasBug(task) && slices.ContainsFunc(w.tasksOf(serviceOfTask(task)), isOfVersion)
}

// isBrokenTwin reports whether a service runs a version with a bug, while its application also runs under its other
// name. A partial rollback of a rename leaves both, and that one of them answers says nothing about the other.
func (w *witness) isBrokenTwin(service string) bool {
	b := w.buildOfService(service)
	if b == nil || b.bug == "" {
		return false
	}
	otherAnswers := w.records[appOf(service)].last.renamed != b.renamed // even once it is deleted
	return otherAnswers || len(w.servicesOf(appOf(service))) > 1
}

// buildOfService returns the version of a service, or the last that it ran if it was deleted while its post was queued.
func (w *witness) buildOfService(service string) (last *build) {
	if s := w.check.services[service]; s != nil {
		return w.builds[s.Spec.Image]
	}
	for task, b := range w.tasks {
		isOwn := b != nil && strings.HasPrefix(task, service+"-") && serviceOfTask(task) == service
		if isOwn && (last == nil || b.released.After(last.released)) {
			last = b
		}
	}
	return last
}

// checkServing checks that what serves is not posted as failed. After each relapse a recovery has to last four times
// as long, as the manual says.
func (w *witness) checkServing(name string, r *serviceRecord) {
	if r.alarmed.After(r.since) {
		if w.now.Sub(r.alarmed) > drainTime {
			w.violated("false alarm", "%s has served for %s", name, w.now.Sub(r.since))
		}
		return
	}
	damping := alertDelay
	for range r.failures - 1 {
		damping = min(4*damping, time.Hour)
	}
	if r.keepsCrashing && len(r.stops) > 0 { // that ends after as long as the last three crashes took, or five minutes
		first := r.stops[0]
		if len(r.stops) < 3 && r.last.firstStart.Before(first) { // so it has also crashed before it served
			first = r.last.firstStart
		}
		damping += max(r.since.Sub(first), 5*time.Minute)
	}
	isStale := slices.ContainsFunc(r.posted, func(service string) bool {
		return !w.isBrokenTwin(service) && !w.scarcity.mayRelapse(service, w.now)
	})
	if isStale && min(w.knowableFor(r), w.now.Sub(r.twinFailed)) > damping+noticeTime {
		w.violated("recovery not posted", "%s has served for %s; %s", name, w.now.Sub(r.since), w.statusOf(name))
	}
}

// noteStoppedNodes records the nodes that use the minute for which they may be silent after warren was stopped there.
func (w *witness) noteStoppedNodes() {
	for name, stopped := range w.stopped {
		if n := w.check.nodes[name]; n != nil && n.Status.Stopped && w.now.Sub(stopped) <= time.Minute {
			meta.SetEntry(&w.unheard, name, w.now)
		}
	}
}

// isHiddenByStop reports whether an outage has begun during such a silence, and no message is due yet since its end.
func (w *witness) isHiddenByStop(name string, r *serviceRecord) bool {
	return slices.ContainsFunc(w.tasksOf(name), func(t *v1.Task) bool {
		node := t.Spec.Node
		return r.since.After(w.stopped[node]) && w.now.Sub(w.unheard[node]) <= alertDelay+drainTime
	})
}

// checkDown checks that what has not served for a minute is called healthy nowhere, and has been posted.
func (w *witness) checkDown(name string, r *serviceRecord) {
	report := func(invariant string) {
		if !slices.Contains(w.violations, invariant) {
			w.violated(invariant, "%s has not served for %s; %s", name, w.now.Sub(r.since), w.statusOf(name))
		}
	}
	sinceReturn := min(w.now.Sub(r.returned), w.now.Sub(w.cameUp[name]))
	// A process passes its check until it hangs, even if it serves no customer since its database is away.
	b := w.buildOfService(name)
	hasJustHung := b != nil && b.bug == hangsSoon && w.now.Sub(w.cameUp[name]) < soonHang+returnTime
	if sinceReturn < returnTime || hasJustHung {
		return
	}
	isRenamed := func(s *v1.Service) bool {
		created := s.Metadata.Created
		waited := w.now.Sub(created)
		if v1.AwaitedUpdates(s) != "" { // the deadline of such an update begins again with each leader
			waited = min(waited, w.now.Sub(w.ledSince))
		} else if s.Status.Count == 1 && len(s.Spec.DependsOn) > 0 { // its first task came only after that wait
			for _, t := range w.tasksOf(s.Metadata.Name) {
				waited = w.now.Sub(t.Metadata.Created)
			}
		}
		return r.since.Sub(created) < returnTime && waited < firstStartTime+noticeTime
	}
	// A service that has passed a check meanwhile may have missed a message, and the next one comes a delay later.
	awaitsNextMessage := sinceReturn < noticeTime && w.now.Sub(w.lastAlert) <= alertDelay
	mayWait := awaitsNextMessage || w.isHiddenByStop(name, r)
	if len(r.posted) == 0 && !mayWait && !slices.ContainsFunc(w.servicesOf(name), isRenamed) {
		report("outage not posted")
	}
	in := w.input()
	judge := func(o meta.Object) bool {
		isStoredHealthy := healthCondition(o).Status == meta.True && !w.followsFirstStart(o)
		if health.Judge(in, o) == health.Healthy || isStoredHealthy {
			report(o.Key().Kind + " called healthy")
		}
		return true
	}
	for _, s := range w.servicesOf(name) {
		judge(s)
	}
	for _, kind := range []*meta.Kind{v1.SetKind, v1.GitSourceKind, v1.BundleKind} {
		in.Snapshot.Each(kind.Name, judge)
	}
}

// followsFirstStart reports whether a service has become available within the last second by one of the first three
// starts of a task without a check. That is ready while it runs, and the condition follows its exit one commit later.
func (w *witness) followsFirstStart(o meta.Object) bool {
	if o.Key().Kind != v1.ServiceKind.Name || w.now.Sub(healthCondition(o).TransitionTime) > time.Second {
		return false
	}
	for _, t := range w.check.tasks {
		endedEarly := t.Status.Restarts < 3 && !t.Status.FinishedAt.IsZero()
		if t.Spec.Service == o.Meta().Name && t.Spec.Readiness == nil && endedEarly {
			return true
		}
	}
	return false
}

// answersDirectly reports whether a process of a service answers, even if no packet rule leads to it.
func (w *witness) answersDirectly(service string) bool {
	for _, n := range w.nodes {
		for _, task := range n.machine.Names() {
			wasLinked := n.severed == 0 || w.now.Sub(n.linked) <= time.Second // a link may flap between two requests
			if wasLinked && n.machine.Answers(task) && w.tasks[task].name == service {
				return true
			}
		}
	}
	return false
}

// healthCondition returns the condition that scripts wait for.
func healthCondition(o meta.Object) meta.Condition {
	switch o := o.(type) {
	case *v1.Service:
		return o.Status.Conditions.Find(v1.ConditionAvailable)
	case *v1.Set:
		return o.Status.Conditions.Find(v1.ConditionHealthy)
	case *v1.GitSource:
		return o.Status.Conditions.Find(v1.ConditionHealthy)
	case *v1.Bundle:
		return o.Status.Conditions.Find(v1.ConditionHealthy)
	}
	return meta.Condition{}
}

// input returns what warrenctl why would work with now.
func (w *witness) input() health.Input {
	if w.view == nil || w.viewOf != w.History() {
		objects, revision, err := w.store.List(context.Background())
		if err != nil {
			w.fail("witness: %v", err)
		}
		w.view = control.NewSnapshot(v1.Kinds, objects, revision)
		w.viewOf = w.History()
	}
	return health.Input{Snapshot: w.view, Now: w.now}
}

// statusOf returns what the cluster says about a service, for the story.
func (w *witness) statusOf(name string) (text string) {
	for _, s := range w.servicesOf(name) {
		text += fmt.Sprintf("%s is %s, Available=%s", s.Metadata.Name, health.Judge(w.input(), s), healthCondition(s).Status)
		if r := s.Status.Rollout; r != nil {
			text += fmt.Sprintf(", rollout %s %q", r.Phase, r.Message)
		}
		for _, t := range w.tasksOf(s.Metadata.Name) {
			text += fmt.Sprintf(", a task of %s is %s %s", t.Spec.Image, t.Status.Phase, t.Status.Reason)
		}
	}
	if set := w.set(); set != nil {
		c := healthCondition(set)
		text += fmt.Sprintf("; release %s is applied, Healthy=%s %q", set.Status.Applied.Name, c.Status, c.Message)
	}
	return text
}

func (w *witness) isSteady(name string) bool {
	r := w.records[name]
	return r != nil && r.serves && w.now.Sub(r.since) >= steadyTime
}

// canServe reports whether a version would serve if it were started now.
func (w *witness) canServe(b *build) bool {
	needsService := b.needs != "" && b.needs != bank
	if needsService && !w.isSteady(b.needs) {
		return false
	}
	return b.bug == "" && w.readsData(b) && !w.lacksMigration(b)
}

// lacksMigration reports whether a version has to follow a migration, which has to follow a version with a bug. Its
// manifest then forbids starting it.
func (w *witness) lacksMigration(b *build) bool {
	isBroken := func(on v1.Dependency) bool { return w.wanted[on.Service].bug != "" }
	return slices.ContainsFunc(b.dependsOn, func(on v1.Dependency) bool {
		m := w.wanted[on.Service]
		isPending := m.oneShot && m.version == b.version && m.starts == 0
		return isPending && slices.ContainsFunc(m.dependsOn, isBroken)
	})
}

// rollsBack reports whether the settings ask for a failed version to be rolled back.
func (w *witness) rollsBack(b *build) bool {
	if w.way == byApply {
		isOfService := func(good *build) bool { return good.version >= w.renamedAt(b) }
		return !b.unchecked && slices.ContainsFunc(w.records[b.name].good, isOfService)
	}
	return !w.hold
}

// renamedAt returns the first version that the service of a build has had. It knows no earlier one to go back to.
func (w *witness) renamedAt(b *build) (version int) {
	for _, other := range w.builds {
		if other.name == b.name && other.renamed != b.renamed {
			version = max(version, other.version+1)
		}
	}
	return version
}

// awaitsOperator reports whether a version has to follow one with a bug, and nothing else could serve. That is so for
// a renamed service unless a source takes it back, and if the version that a source restores has a late bug.
func (w *witness) awaitsOperator(b *build) bool {
	isBroken := func(on v1.Dependency) bool { return w.wanted[on.Service].bug != "" }
	isNew := w.renamedAt(b) > 0 && b.starts == 0
	if w.way == byApply || w.hold {
		return isNew && slices.ContainsFunc(b.dependsOn, isBroken)
	}
	r := w.records[b.name]
	if r == nil || len(r.good) != 1 || !r.good[0].bug.isLate() {
		return false
	}
	isRestored := func(s *v1.Service) bool { return s.Spec.Image == r.good[0].image() }
	return b.starts == 0 && slices.ContainsFunc(b.dependsOn, isBroken) && slices.ContainsFunc(w.servicesOf(b.name), isRestored)
}

// overdue returns the wanted or last good version of a service that does not serve although it could, or nil.
func (w *witness) overdue() *build {
	cannotServe := func(b *build) bool { return !w.canServe(b) }
	for _, name := range w.names {
		switch wanted, r := w.wanted[name], w.records[name]; {
		case wanted.oneShot, w.isSteady(name) && !r.last.bug.isGreedy():
		case w.awaitsOperator(wanted), w.foundDiskFull(wanted), w.givesWayToLeak(wanted):
		case w.canServe(wanted):
			return wanted
		case r != nil && w.rollsBack(wanted) && !slices.ContainsFunc(r.good, cannotServe):
			return r.good[len(r.good)-1]
		}
	}
	return nil
}

// awaitRepair checks, after the last fault, that everything serves again if its wanted or its last good version can.
func (w *witness) awaitRepair() {
	deadline := w.now.Add(repairTime)
	for w.err == nil {
		b := w.overdue()
		if b == nil {
			return
		}
		if w.now.After(deadline) {
			w.violated("not repaired", "%s could serve; %s", b.image(), w.statusOf(b.name))
			return
		}
		w.pass(steadyTime)
	}
}

// pass lets time pass. The verdict has what goes wrong meanwhile.
func (w *witness) pass(d time.Duration) { _ = w.Run(d) }
