package sim

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/explain/why"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/policy/health"
)

// The promises, as a failure names them.
const (
	oneAtATime   = "one at a time"
	dataStays    = "data and identity stay"
	safeUndo     = "an undo breaks nothing"
	wholeRelease = "a release switches as a whole"
	trueStatus   = "the status says what runs"
	startsAgain  = "what runs can start again"
	wayOut       = "an admin has a way out"
	noSurprise   = "no stop cuts work short"
	firstRelease = "the first release runs"
)

const (
	// quietTime is how long the cluster may take, after the last event, to finish what that has set off.
	quietTime = 6 * time.Minute
	// lookEvery is the time between two looks at the status.
	lookEvery = 15 * time.Second
)

// judgement is what the checks remember. It comes from the machines, and from what the user has done.
type judgement struct {
	violations map[string]bool
	ledSince   time.Time            // since when one leader has had a majority
	suspected  map[string]time.Time // since when something has been wrong that may be so for a moment

	lost      map[*node]loss
	tasks     map[string]bool      // the incarnations that have had a process
	writers   map[string]*instance // by replica: the process that has last begun to work on its data
	lastWrite map[string]int64     // by the name of a volume
	emptied   map[string]bool      // the volumes that the user has reset
	writeLog  writeLog

	hasOverridden bool                // at any time so far
	deletedTasks  map[string]bool     // the incarnations that the user has deleted
	rebootedAt    map[*node]time.Time // in its window
	// firstLockWait and lastLockWait are the ends of the latest time in which something has waited for locks.
	firstLockWait, lastLockWait time.Time

	overridden map[meta.Key]meta.Object // as the admin has left them
	warnedOf   int64                    // the last revision of the set whose warnings the user has read
	hotfix     int                      // the last release for which the admin has opened the window
}

// loss is the last time that a node counted as lost.
type loss struct {
	since, until time.Time
	isGivenUp    bool // the user has drained or removed it
}

func newJudgement() judgement {
	return judgement{violations: map[string]bool{}, suspected: map[string]time.Time{}, lost: map[*node]loss{},
		tasks: map[string]bool{}, writers: map[string]*instance{}, lastWrite: map[string]int64{}, emptied: map[string]bool{},
		deletedTasks: map[string]bool{}, rebootedAt: map[*node]time.Time{},
		overridden: map[meta.Key]meta.Object{}}
}

// violated records the first violation of each promise.
func (s *story) violated(promise, format string, args ...any) {
	if !s.violations[promise] {
		s.violations[promise] = true
		s.tell("VIOLATION, %s: %s%s", promise, fmt.Sprintf(format, args...), s.describeAll())
	}
}

// describeAll returns what the cluster says now, for the story.
func (s *story) describeAll() (text string) {
	in := s.input()
	for _, f := range health.Findings(in) {
		text += fmt.Sprintf("\n          why: %.400v", fmt.Sprint(f))
	}
	for _, name := range meta.SortedKeys(s.check.tasks) {
		t := s.check.tasks[name]
		text += fmt.Sprintf("\n          %s (%s) on %q, deleted %t: %s %s %s %v", name, t.Spec.Image, t.Spec.Node, !live(t),
			t.Status.Phase, t.Status.Reason, t.Status.Message, t.Status.Pending)
	}
	if set := s.set(); set != nil {
		text += fmt.Sprintf("\n          release %s is applied %v", set.Status.Applied.Name, set.Status.Services)
		for _, c := range set.Status.Conditions {
			text += fmt.Sprintf("\n          %s=%s %s: %.400s", c.Type, c.Status, c.Reason, c.Message)
		}
	}
	return text
}

// persists reports whether something has been wrong at each look for a minute, in which a leader could have noticed.
func (s *story) persists(what string, isWrong bool) bool {
	since, known := s.suspected[what]
	switch {
	case !isWrong:
		delete(s.suspected, what)
	case !known:
		s.suspected[what] = s.now
	}
	return isWrong && known && min(s.now.Sub(since), s.now.Sub(s.ledSince)) > noticeTime
}

// started checks a process that has just begun.
func (s *story) started(p *instance) {
	s.tell("%s starts", p)
	s.noteLosses()
	s.checkAlone(p)
	s.checkData(p)
	s.checkWhole(p)
	if p.role == mainRole {
		s.checkBeginOfRelease(p)
		p.history.started = true
	}
	s.tasks[p.on.machine.Incarnation(p.task.Name)] = true
}

// observe runs the checks that look at the state of the site.
func (s *story) observe() {
	if l := s.managers.leader; !l.canLead() || l.began.After(s.ledSince) {
		s.ledSince = s.now
	}
	s.noteLosses()
	s.checkCopies()
	s.hasOverridden = s.hasOverridden || len(s.overridden) > 0
	for _, p := range s.instances {
		s.noteExcuses(p)
	}
	if s.now.Sub(start)%lookEvery != 0 || len(s.shipped) == 0 {
		return
	}
	s.checkCauses()
	s.checkOverrides()
	s.noteGoodEditions()
	if set := s.set(); set != nil && set.Spec.Wanted.Number != s.warnedOf {
		s.warnings, s.warnedOf = s.warnings+strings.Join(set.Spec.Wanted.Files.Warnings, "\n")+"\n", set.Spec.Wanted.Number
	}
	for _, a := range s.apps {
		if s.newestAnswer(a) != nil {
			s.persists("outage of "+a.name, false)
		}
		s.checkHealth(a)
		s.checkCamera(a)
		s.checkJobsFollow(a)
		s.checkNamedReleases(a)
	}
	if s.now.Sub(s.lastEvent) < quietTime || s.isMigrating() {
		return
	}
	for _, a := range s.apps {
		s.checkServes(a)
	}
	s.checkEndOfRelease()
}

// noteLosses records the nodes that count as lost. The checker of commits has made sure that they were silent.
func (s *story) noteLosses() {
	for _, n := range s.nodes {
		stored, l := s.check.nodes[n.name], s.lost[n]
		wasJustDown := s.now.Sub(s.check.lastDown[n.name]) <= time.Second // between two looks
		isDown := stored == nil || stored.Status.State == v1.NodeDown || wasJustDown
		isStillAway := !l.until.Before(s.now.Add(-time.Second)) && (n.cut || n.off)
		if !isDown && !isStillAway {
			continue
		}
		if s.now.Sub(l.until) > windDownTime {
			l = loss{since: s.now}
		}
		l.until, l.isGivenUp = s.now, l.isGivenUp || stored == nil || stored.Spec.Drain != ""
		s.lost[n] = l
	}
}

// windDownTime is how long a node that returns may take to stop what was replaced meanwhile: a sale, and a slow stop.
const windDownTime = 6 * time.Minute

// mayBeReplaced reports whether the node of a process is or was lost, and the nodeLoss of its service allows a successor.
func (s *story) mayBeReplaced(p *instance) bool {
	l := s.lost[p.on]
	if s.now.Sub(l.until) > windDownTime {
		return false
	}
	wanted := s.appOf(p.edition).wanted.features
	has := func(name string) bool { return p.role == mainRole && p.features.has(name) && wanted.has(name) }
	switch {
	case l.isGivenUp:
		return true
	case has("keep on node loss"):
		return false
	case has("wait on node loss"):
		return l.until.Sub(l.since) > 2*time.Minute-5*time.Second
	}
	return true
}

// checkAlone checks that a replica that must not overlap has no other process.
func (s *story) checkAlone(p *instance) {
	for _, other := range s.instances {
		if other == p || !other.runs() || !other.isSameReplica(p) || !s.mustBeApart(other, p) {
			continue
		}
		isOfLostNode := other.on != p.on && (s.mayBeReplaced(other) || s.mayBeReplaced(p))
		if !isOfLostNode {
			s.violated(oneAtATime, "%s starts beside %s", p, other)
		}
	}
}

// mustBeApart reports whether two processes of a replica must not run at once, whichever manifest is in force.
func (s *story) mustBeApart(a, b *instance) bool {
	if a.role != mainRole {
		return a.role == cronRole || s.isDeclaredMigration(a) && s.isDeclaredMigration(b)
	}
	if a.task.Service != b.task.Service && (a.features.has("volume") || a.features.has("host path")) {
		return true // after a rename, the storage ties the two together in any order of update
	}
	return !slices.ContainsFunc(s.appOf(a.edition).editions, func(e *edition) bool { return !e.features.runsAlone() })
}

func (s *story) isMigrating() bool {
	isAtWork := slices.ContainsFunc(s.instances, func(p *instance) bool { return p.role == migrationRole && p.runs() })
	if isAtWork {
		s.lastEvent = s.now
	}
	return isAtWork
}

// onlyLasting reports whether no cause lasts but some.
func (s *story) onlyLasting(some ...string) bool {
	return !slices.ContainsFunc(meta.SortedKeys(s.lasting), func(what string) bool { return !slices.Contains(some, what) })
}

// newestAnswer returns the newest edition of an application that answers, or nil.
func (s *story) newestAnswer(a *application) (newest *edition) {
	for _, p := range s.running(a) {
		if p.answers() && (newest == nil || p.version > newest.version) {
			newest = p.edition
		}
	}
	return newest
}

func (s *story) needsBase(e *edition) bool { return e.features.hasOneOf("dependency") }

// hasGoodVersions reports whether an application is wanted, and no version with a bug has come after the last good one.
func (s *story) hasGoodVersions(a *application) bool {
	for _, e := range slices.Backward(a.editions) {
		if e.bug != "" {
			return false
		}
		if e.history.answered && e.version > a.undone && !e.history.stumbled {
			break
		}
	}
	return !a.dropped
}

// checkServes checks, in a quiet time, that a good application serves, and in no older version than its data.
func (s *story) checkServes(a *application) {
	base := s.apps[len(s.apps)-1]
	lacksBase := slices.ContainsFunc(a.editions, s.needsBase) && !s.hasGoodVersions(base)
	if !s.hasGoodVersions(a) || lacksBase || !s.onlyLasting(deadNode, windowCloses, prunedApplication) {
		return
	}
	serving := s.newestAnswer(a)
	v, _ := storedObject[v1.Volume](s, a.name)
	hasFailedOver := v != nil && v.Status.Standby.Failover.Turn != 0 && !s.byName[v.Status.Node].off
	switch {
	case serving == nil && !s.persists("outage of "+a.name, true): // a window has just opened
	case serving == nil && hasFailedOver && a.wasPromoted && s.wasTold(a.name, "cannot follow the volume"):
	case serving == nil && hasFailedOver:
		s.violated(dataStays, "the volume of %s has failed over, and the service stays down", a.name)
	case s.lasting[deadNode] > 0:
	case serving == nil && s.lasting[windowCloses] > 0 && s.serviceOf(a) == nil: // it was pruned, and waits to return
	case serving == nil:
		s.violated(safeUndo, "%s stays down, although it has no bad version", a.name)
	default:
		for _, e := range a.editions[serving.version:] {
			if e.history.migrated && !s.mayGoBack(e) && s.lasting[windowCloses] == 0 {
				s.violated(safeUndo, "%s serves on data that was migrated for %s", serving.image(), e.image())
			}
		}
	}
}

// checkBeginOfRelease checks that a source does not begin to switch while a process that it replaces holds its lock.
func (s *story) checkBeginOfRelease(p *instance) {
	r := s.shipped[len(s.shipped)-1]
	isFirst := !slices.ContainsFunc(r.changed, func(e *edition) bool { return e.history.started })
	if s.way == byApply || !isFirst || !slices.Contains(r.changed, p.edition) || s.now.Sub(r.at) > lockTimeout-time.Minute {
		return
	}
	for _, old := range s.instances {
		isReplaced := old.edition != r.wanted[old.index-1] && slices.Contains(r.changed, r.wanted[old.index-1])
		isAtWork := !old.locksSince.IsZero() && !old.locksSince.After(r.at) && old.answers()
		isAtWork = isAtWork && s.lost[old.on].until.Before(r.at)       // a release waits for no node that is down
		isAtWork = isAtWork && s.now.Sub(old.locksSince) < lockTimeout // the wait may have begun for an earlier release
		if isReplaced && isAtWork && old.name != p.name && s.onlyLasting(saleGoesOn, windowCloses) {
			s.violated(wholeRelease, "%s starts while %s holds its lock", p, old)
		}
	}
}

// isDeclaredMigration reports whether a service waits for a process. One that is overridden does not wait for the jobs
// of later releases, so those are ordinary jobs.
func (s *story) isDeclaredMigration(p *instance) bool {
	if p.role != migrationRole || p.features.has("slow migration") {
		return false
	}
	t := s.taskOf(p)
	isUnmarked := t != nil && t.Metadata.Annotations[v1.AnnotationAwaitedBy] == ""
	return !isUnmarked || !s.hasOverridden
}

// checkNoChangeUnderWay checks that a node that reboots in its window does so in no migration and no update.
func (s *story) checkNoChangeUnderWay(n *node) {
	for _, p := range s.instances {
		if p.began.IsZero() || !p.runs() || s.now.Sub(p.began) <= decisionLag || p.on.cut {
			continue
		}
		isHalfDone := slices.ContainsFunc(s.running(s.appOf(p.edition)), func(old *instance) bool {
			t := s.taskOf(old)
			return old.version < p.version && t != nil && live(t) && !old.on.cut
		})
		if s.isDeclaredMigration(p) || p.role == mainRole && isHalfDone && !s.isPaused(p) {
			s.violated(noSurprise, "%s reboots in the middle of the change that has started %s", n.name, p)
		}
	}
}

// isPaused reports whether the update of a process's service waits for the user, which may take for ever.
func (s *story) isPaused(p *instance) bool {
	svc := s.check.services[p.task.Service]
	return svc == nil || svc.Status.Rollout != nil && svc.Status.Rollout.Phase == v1.RolloutPaused
}

// checkEndOfRelease checks, in a quiet time, that the last release has switched all of its services or none.
func (s *story) checkEndOfRelease() {
	r := s.shipped[len(s.shipped)-1]
	mayHaveFailed := func(a *application) bool {
		return slices.ContainsFunc(a.editions, func(e *edition) bool { return e.bug != "" || e.history.stumbled }) || a.undone > 0
	}
	if s.way == byApply || !s.onlyLasting(windowCloses) || slices.ContainsFunc(s.apps, mayHaveFailed) {
		return
	}
	var switched, waiting *edition
	for _, e := range r.changed {
		switch serving := s.newestAnswer(s.appOf(e)); {
		case serving == e:
			switched = e
		case serving != nil:
			waiting = serving
		}
	}
	if switched != nil && waiting != nil {
		s.violated(wholeRelease, "%s serves, and so does %s", switched.image(), waiting.image())
	}
}

// checkCauses checks that why blames no task for a failed start that has had none.
func (s *story) checkCauses() {
	for name, t := range s.check.tasks {
		if t.Status.Restarts == 0 || s.failedStarts[name] {
			continue
		}
		answer, _ := why.Explain(s.input(), t.Key())
		if text := fmt.Sprint(answer); strings.Contains(text, "attempt to start it failed") {
			s.violated(trueStatus, "no start of %s has failed, and why says: %s", name, text)
		}
	}
}

// releaseNames finds the releases in the status of a set. A service's own revisions are called something else.
var releaseNames = regexp.MustCompile(`(?:commit|release) (\d+)`)

// checkNamedReleases checks that the source names a release for each process that serves.
func (s *story) checkNamedReleases(a *application) {
	set := s.set()
	if set == nil {
		return
	}
	var unnamed *instance
	for _, p := range s.running(a) {
		claim := cmp.Or(set.Status.Services[p.task.Service], "release "+set.Status.Applied.Name)
		isOfRelease := func(match []string) bool {
			return slices.ContainsFunc(s.shipped, func(r shipment) bool {
				return strconv.Itoa(r.number) == match[1] && r.wanted[p.index-1] == p.edition
			})
		}
		isOwn := strings.Contains(claim, "revision") || strings.Contains(claim, "override") || a.isEditedByHand
		// It stays for an overridden service, or because the next release has it again.
		isOwn = isOwn || a.dropped || slices.Contains(a.missedBy, set.Status.Applied.Name)
		t := s.check.tasks[p.task.Name]
		isReported := t != nil && live(t) && t.Status.Phase == v1.TaskRunning
		if p.answers() && isReported && !isOwn && !slices.ContainsFunc(releaseNames.FindAllStringSubmatch(claim, -1), isOfRelease) {
			unnamed = p
		}
	}
	if s.persists("release of "+a.name, unnamed != nil) {
		s.violated(trueStatus, "%s serves, and its source names other releases", unnamed)
	}
}

// checkWarning checks that whoever has taken something away is told of each service that needs it.
func (s *story) checkWarning(findings []manifest.Finding, needs func(*v1.TaskTemplate) bool) {
	for _, p := range s.instances {
		t := s.check.tasks[p.task.Name]
		isUser := p.role == mainRole && p.answers() && t != nil && live(t) && t.Status.Ready && needs(&p.task.Template)
		if isUser && s.check.services[p.task.Service] != nil && !strings.Contains(fmt.Sprint(findings), p.task.Service) {
			s.violated(startsAgain, "nobody is told that %s needs what is unset: %v", p, findings)
		}
	}
}

// checkHealth checks that a service is not called healthy while it has no process, or one that could not start again.
func (s *story) checkHealth(a *application) {
	svc, running := s.serviceOf(a), s.running(a)
	if svc == nil || svc.Spec.Replicas != nil && *svc.Spec.Replicas == 0 {
		return
	}
	var lacks string
	for _, p := range running {
		if state, _ := p.state(); state.Phase == host.Running && !p.on.cut && lacks == "" {
			lacks = s.lacksToStart(p)
		}
	}
	isCalledHealthy := (len(running) == 0 || lacks != "") && health.Judge(s.input(), svc) == health.Healthy
	switch {
	case !s.persists("health of "+a.name, isCalledHealthy):
	case lacks != "":
		s.violated(startsAgain, "%s lacks %s, and is called healthy", a.name, lacks)
	default:
		s.violated(trueStatus, "%s has no process, and is called healthy", a.name)
	}
}

func needsPermission(t *v1.TaskTemplate) bool { return t.HostNetwork || t.Privileged || len(t.LAN) > 0 }

func needsHostPath(t *v1.TaskTemplate) bool {
	return slices.ContainsFunc(t.Mounts, func(m v1.Mount) bool { return m.HostPath != "" })
}

// lacksToStart returns what a running process has had at its start, and would not get now, or "".
func (s *story) lacksToStart(p *instance) string {
	t := &p.task.Template
	if needsPermission(t) && len(s.check.times.Allow) == 0 {
		return "its permission"
	}
	if t.APISocket && len(s.check.times.APIAccess) == 0 {
		return "its grant"
	}
	return s.machineLacks(p)
}

// checkCamera checks that an object is not left behind by its controller, while the source is called healthy.
func (s *story) checkCamera(a *application) {
	camera, exists := storedObject[v1.CustomResource](s, cameraOf(a.name))
	var reporter meta.Object = camera // apply has no source, and only warrenctl waits for the controller
	if set := s.set(); set != nil {
		reporter = set
	}
	isAbandoned := exists && !camera.Metadata.Deleted.IsZero() && s.serviceOf(a) == nil
	isHidden := isAbandoned && health.Judge(s.input(), reporter) == health.Healthy
	if s.persists("camera of "+a.name, isHidden && s.now.Sub(s.lastEvent) > quietTime/2) {
		s.violated(startsAgain, "the controller of %s is gone, and its finalizer stays", camera.Key())
	}
}

// checkColdStart checks that every service that is called healthy serves again after a power cut.
func (s *story) checkColdStart() {
	healthy := slices.DeleteFunc(slices.Clone(s.apps), func(a *application) bool {
		svc, e := s.serviceOf(a), s.newestAnswer(a)
		needsBadBase := e != nil && s.needsBase(e) && !s.hasGoodVersions(s.apps[len(s.apps)-1])
		return svc == nil || e == nil || e.bug != "" || needsBadBase || health.Judge(s.input(), svc) != health.Healthy
	})
	s.cutPower()
	s.awaitQuiet(0)
	for _, a := range healthy {
		if !s.await(quietTime, func() bool { return s.newestAnswer(a) != nil }) && !s.isOver() {
			s.violated(startsAgain, "%s was called healthy, and is down after a power cut", a.name)
		}
	}
}

// checkWayForward checks that a good release gets through, whatever has happened before.
func (s *story) checkWayForward() {
	if s.isOver() {
		return
	}
	var all []*edition
	for _, a := range s.apps {
		all = append(all, s.next(a, ""))
	}
	if !s.release(all...) {
		s.violated(wayOut, "a good release is refused")
	}
	s.awaitEverything(wayOut)
}

// awaitEverything checks that all applications come to serve in their wanted editions, and in no others.
func (s *story) awaitEverything(promise string) {
	for _, a := range s.apps {
		isDone := func() bool {
			isOld := func(p *instance) bool { return p.edition != a.wanted }
			return s.newestAnswer(a) == a.wanted && !slices.ContainsFunc(s.running(a), isOld)
		}
		if !s.await(slowMigrationTime+2*quietTime, isDone) && !s.isOver() {
			s.violated(promise, "%s does not take over", a.wanted.image())
		}
	}
}
