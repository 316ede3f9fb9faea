package rollout

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/explain/rollouts"
	"warren.io/warren/runtime/explain/why"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/policy"
	"warren.io/warren/runtime/policy/health"
	"warren.io/warren/runtime/store"
)

// Waiter waits until its judge finds that services are up to date, and shows the progress.
type Waiter struct {
	*rollouts.Judge
	p          *ctl.Program
	lastLines  map[meta.Key]string       // last output for each service
	printed    map[string]bool           // all lines so far, without a terminal
	explained  map[meta.Key]bool         // the services whose crashes were explained
	succeeded  bool                      // the next lines are the last
	drawnLines int                       // lines on the terminal that will be overwritten
	quietUntil time.Time                 // before this, brief output has no lines, unless they can be erased
	recheck    func(after time.Duration) // checks once more after a time, even without a change

	mu    sync.Mutex  // protects everything: changes and pull progress arrive concurrently
	pulls []host.Pull // running pulls
}

// quietTime is how long a wait may take before brief output says what it is for. It covers an ordinary update.
const quietTime = 20 * time.Second

// newRolloutWaiter returns a waiter for the services among keys. lookUp is that of rollouts.NewJudge.
func newRolloutWaiter(p *ctl.Program, keys []meta.Key, lookUp func(meta.Key) meta.Object) *Waiter {
	return &Waiter{
		Judge:     rollouts.NewJudge(keys, p.Now, lookUp),
		p:         p,
		lastLines: map[meta.Key]string{},
		printed:   map[string]bool{},
		explained: map[meta.Key]bool{},
		recheck:   func(time.Duration) {},

		quietUntil: time.Now().Add(quietTime),
	}
}

// WaiterFor returns a waiter for the services of a plan, and for all others that use a Secret or Config that it has changed.
func WaiterFor(p *ctl.Program, ctx context.Context, s *client.Store, plan manifest.Plan) (*Waiter, error) {
	w := newRolloutWaiter(p, nil, rollouts.LookUpIn(ctx, s, v1.ConfigKind.Name, v1.SecretKind.Name))
	return w, w.ExpectPlan(ctx, s.Only(v1.ServiceKind.Name), plan)
}

// Proving makes the waiter wait for the end of the probation, if proven is set.
func (w *Waiter) Proving(proven bool) *Waiter {
	if proven {
		w.RequireProof()
	}
	return w
}

// ServiceWatcher provides services, their tasks and image pulls.
type ServiceWatcher interface {
	store.Store
	host.Pulls
}

// WatchServices returns the part of the cluster that a Waiter watches.
func WatchServices(s *client.Store) ServiceWatcher {
	return struct {
		store.Store
		host.Pulls
	}{s.Only(rollouts.Kinds...), s.Host}
}

// Run waits until all services are up to date, and shows the progress.
func (w *Waiter) Run(ctx context.Context, s ServiceWatcher, most ctl.Timeout) error {
	timed, further, cancel := most.Extensible(ctx)
	defer cancel()
	w.OnProgress = func() { further(w.LongestProbation()) }
	looked, end := context.WithCancelCause(timed)
	defer end(nil)
	later := time.AfterFunc(most.Limit, func() {
		if looked.Err() != nil {
			return
		}
		if err := w.check(looked, s); err != nil {
			end(err)
		}
	})
	defer later.Stop()
	w.recheck = func(after time.Duration) { later.Reset(after) }
	unfollow := w.followPulls(timed, s)
	err := resource.WatchCommits(w.p, looked, resource.Current(s), w.takeAll, w.takeCommit)
	unfollow()
	w.warn(w.Warnings)
	if looked.Err() != nil && timed.Err() == nil {
		err = context.Cause(looked)
	}
	switch {
	case errors.Is(err, resource.ErrDone):
		w.warn(w.Absences)
		return nil
	case ctl.TimedOut(ctx, timed, err):
		return w.timeoutError(most)
	}
	return err
}

func (w *Waiter) warn(warnings func() []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, text := range warnings() {
		w.p.Note("warning: %s", ctl.Sanitize(text))
	}
}

// takeAll processes the first list.
func (w *Waiter) takeAll(objects []meta.Object) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.TakeAll(objects)
	return w.report()
}

// check runs when time has passed without a change.
func (w *Waiter) check(ctx context.Context, s store.Store) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.HasListed() { // a short timeout; the services would seem to be deleted
		return nil
	}
	verdict := w.Verdict()
	if verdict.IsDone && w.Confirm(ctx, s) != nil {
		w.recheck(time.Second)
		return nil
	}
	return w.conclude(verdict)
}

func (w *Waiter) takeCommit(changes []store.Change) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.TakeCommit(changes)
	return w.report()
}

// report prints the progress of all services. It returns resource.ErrDone when all are up to date.
func (w *Waiter) report() error { return w.conclude(w.Verdict()) }

func (w *Waiter) conclude(verdict rollouts.Verdict) (err error) {
	w.succeeded = verdict.IsDone
	if verdict.IsDone || verdict.Recheck > 0 { // or the state is no longer about the change
		w.draw()
	}
	if verdict.IsDone {
		return resource.ErrDone
	}
	for _, f := range verdict.Failures {
		err = errors.Join(err, exitError(f))
	}
	if err == nil {
		w.recheck(verdict.Recheck)
	}
	return err
}

func exitError(f *rollouts.Failure) error {
	exit := &ctl.ExitError{Err: errors.New(ctl.Sanitize(f.Message)), Code: ctl.CodeNegative}
	switch {
	case f.IsSuperseded:
		exit.Hint = "warrenctl rollout status " + ctl.RefName(f.Service.Kind, f.Service.Name)
	case f.Cause != meta.Key{}:
		exit.Hint = resource.WhyHint(f.Cause)
	}
	return exit
}

// draw prints a line for each service. On a terminal it overwrites the previous lines, otherwise it prints only changed ones.
func (w *Waiter) draw() {
	if w.p.IsBrief && w.succeeded {
		w.erase()
		return
	}
	var lines []string
	for _, key := range w.Keys {
		s := w.Service(key)
		if s == nil {
			continue
		}
		line, isShown := w.line(s)+w.pullText(s), true
		if w.p.IsBrief && !w.p.Interactive {
			line, isShown = w.delayOf(s)
		}
		if isShown && !w.p.Interactive && w.isNews(key, line) {
			w.p.Note("%s", line)
			w.lastLines[key], w.printed[line] = line, true
		}
		w.explainCrashes(s)
		lines = append(lines, line)
	}
	if w.p.Interactive {
		w.rewrite(lines)
	}
}

// delayOf says what a service waits for, if that is more than time and has taken long.
func (w *Waiter) delayOf(s *v1.Service) (line string, isDelayed bool) {
	if time.Now().Before(w.quietUntil) || w.IsUpToDate(s) {
		return "", false
	}
	reason, _ := w.Pending(s.Key())
	tasks := w.TasksOf(s.Metadata.Name)
	isAwaited := func(t *v1.Task) bool { return !t.Status.Ready && !t.Status.Phase.Terminal() }
	if i := slices.IndexFunc(tasks, isAwaited); i >= 0 {
		reason = tasks[i].Metadata.Name + " is " + resource.TaskState(tasks[i])
	}
	return ctl.RefName(s.Key().Kind, s.Key().Name) + ": " + ctl.Sanitize(reason) + w.pullText(s), true
}

// erase removes the lines on the terminal.
func (w *Waiter) erase() {
	if w.drawnLines > 0 {
		fmt.Fprintf(w.p.Err, "\x1b[%dA\x1b[J", w.drawnLines)
	}
	w.drawnLines = 0
}

// explainCrashes says once why a task of a service keeps ending. The wait goes on, since the task may recover.
func (w *Waiter) explainCrashes(s *v1.Service) {
	if w.explained[s.Key()] || !w.IsObserved(s) {
		return
	}
	tasks := w.TasksOf(s.Metadata.Name)
	i := slices.IndexFunc(tasks, func(t *v1.Task) bool {
		return policy.IsCurrent(s, t) && (t.Status.Reason == v1.ReasonCrashLoop || policy.ExitedEarly(s, t))
	})
	if i < 0 {
		return
	}
	t, container := tasks[i], health.OtherContainer(tasks[i])
	w.erase() // they are drawn again below the warning
	w.explained[s.Key()] = true
	w.p.Note("warning: %s %s; to see its log: warrenctl logs %[1]s%[3]s --tail 20",
		t.Metadata.Name, ctl.Sanitize(health.Assess(w.Input(), t).Message), ctl.When(container != "", " -c "+container))
}

// isNews reports whether a line about a service is worth printing. A crash loop goes through the same ones in each round.
func (w *Waiter) isNews(key meta.Key, line string) bool {
	hasCrashed := func(t *v1.Task) bool { return t.Status.Restarts > 0 || t.Status.Failures > 0 }
	repeatsRound := w.printed[line] && slices.ContainsFunc(w.TasksOf(key.Name), hasCrashed)
	return line != w.lastLines[key] && (w.succeeded || !repeatsRound)
}

// readyCount returns how many tasks of a service are ready. Its status learns of a crash one commit after the task.
func (w *Waiter) readyCount(s *v1.Service) int {
	tasks := w.TasksOf(s.Metadata.Name)
	ready := slices.DeleteFunc(slices.Clone(tasks), func(t *v1.Task) bool { return !t.Status.Ready })
	if len(ready) == len(tasks) {
		return s.Status.Ready
	}
	return min(s.Status.Ready, len(ready))
}

// rewrite overwrites the previous lines.
func (w *Waiter) rewrite(lines []string) {
	var b strings.Builder
	if w.drawnLines > 0 {
		fmt.Fprintf(&b, "\x1b[%dA", w.drawnLines)
	}
	for _, l := range lines {
		fmt.Fprintf(&b, "\r\x1b[K%s\n", l)
	}
	w.drawnLines = len(lines)
	_, _ = w.p.Err.Write([]byte(b.String()))
}

// line returns the progress of a service: service/web: 1 of 3 ready, 1 Pulling, 1 Pending.
func (w *Waiter) line(s *v1.Service) string {
	name := ctl.RefName(v1.ServiceKind.Name, s.Metadata.Name)
	st := s.Status
	if !w.IsObserved(s) {
		return name + ": waiting for the cluster"
	}
	text := fmt.Sprintf("%s: %d of %d ready", name, w.readyCount(s), st.Desired)
	if st.Updated < st.Desired {
		text += fmt.Sprintf(", %d updated", st.Updated)
	}
	words := map[string]int{}
	for _, t := range w.TasksOf(s.Metadata.Name) {
		if !t.Status.Ready || st.Desired == 0 {
			words[v1.TaskSummary(t)]++
		}
	}
	for _, word := range meta.SortedKeys(words) {
		text += fmt.Sprintf(", %d %s", words[word], word)
	}
	if c := st.Conditions.Find(v1.ConditionUpdated); c.Reason == v1.ReasonSourceMissing {
		text += ": " + c.Message
	} else if r := st.Rollout; r != nil && r.Phase == v1.RolloutPaused {
		text += "; paused: " + r.Message
	} else if what := awaited(s); what != "" {
		text += "; " + what
	} else if node := health.Census(w.Input(), s).Node; w.Inability(node) != "" {
		text += fmt.Sprintf("; node %s %s", node, w.Inability(node))
	} else if ports := health.AssessPorts(w.Input(), s); ports.Health != health.Healthy {
		text += "; " + ports.Message
	}
	if retry := why.DescribeRetry(s); retry != "" {
		text += "; " + retry
	}
	return ctl.Sanitize(text) + ctl.When(w.AwaitsProbation(s), "; on probation")
}

// awaited returns what a service waits for although its tasks have no problem, or "".
func awaited(s *v1.Service) string {
	if v1.HasToComplete(s) && s.Status.Ready > 0 {
		return "it has not completed yet"
	}
	return v1.AwaitedUpdates(s)
}

// timeoutError lists the services that are not up to date, with their assessments.
func (w *Waiter) timeoutError(most ctl.Timeout) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	var all []error
	next := "warrenctl get tasks -o wide"
	for _, key := range w.Keys {
		reason, isPending := w.Pending(key)
		if !isPending {
			continue
		}
		if len(all) == 0 {
			next = resource.WhyHint(key)
		}
		name := ctl.RefName(key.Kind, key.Name)
		all = append(all, fmt.Errorf("%s is not ready %s: %s", name, most, ctl.Sanitize(reason)))
	}
	err := errors.Join(all...)
	if err == nil {
		err = fmt.Errorf("no answer within %s", most.Limit)
	}
	return &ctl.ExitError{Err: err, Code: ctl.CodeTimeout, Hint: next}
}
