package server

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/explain/rollouts"
	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/store"
)

// waitParams are the parameters of a write that can wait for its effect.
var waitParams = []string{"wait", "proven", "timeout"}

// defaultPatience is how long a wait without a timeout may see no progress, as in warrenctl.
const defaultPatience = 5 * time.Minute

// waitOptions say whether and how long a request waits.
type waitOptions struct {
	isWanted bool
	isProven bool
	limit    time.Duration
	isTotal  bool // limit is for the whole wait, and does not start over with progress
}

// parseWaitOptions reads waitParams. always is for a route that does nothing but wait.
func parseWaitOptions(q url.Values, always bool) (o waitOptions, err error) {
	if o.isWanted, err = parseSwitch(q, "wait"); err != nil {
		return o, err
	}
	if o.isProven, err = parseSwitch(q, "proven"); err != nil {
		return o, err
	}
	o.isWanted, o.limit, o.isTotal = o.isWanted || always, defaultPatience, q.Has("timeout")
	if !o.isWanted && (o.isProven || o.isTotal) {
		return o, rpc.Invalid("the parameters proven and timeout need wait=true")
	}
	if o.isTotal {
		if o.limit, err = time.ParseDuration(q.Get("timeout")); err != nil || o.limit < 0 {
			return o, rpc.Invalid("parameter timeout: %.80q is not a duration like 30s, 5m or 1h", q.Get("timeout"))
		}
	}
	return o, nil
}

// parseSwitch is parseFlag for a parameter that must not pass for false if its value is missing.
func parseSwitch(q url.Values, name string) (bool, error) {
	if q.Has(name) && q.Get(name) == "" {
		return false, rpc.Invalid("parameter %s: write %[1]s=true or %[1]s=false", name)
	}
	return parseFlag(q.Get(name), name)
}

// rolloutJSON is what a request has done to services.
type rolloutJSON struct {
	// Restarted has the names of the services.
	Restarted []string `json:"restarted,omitempty"`
	// Resolved has the digest for each tag that a registry was asked for.
	Resolved map[string]string `json:"resolved,omitempty"`
	// Complete is set if the request has waited, and the change is in effect.
	Complete bool     `json:"complete,omitempty"`
	Notes    []string `json:"notes,omitempty"`
}

// rollout answers when a service is up to date, as warrenctl rollout status does.
func (s jsonReads) rollout(w http.ResponseWriter, r *http.Request) error {
	if err := onlyParams(r, []string{"proven", "timeout"}); err != nil {
		return err
	}
	q, err := parseQuery(r)
	if err != nil {
		return err
	}
	options, err := parseWaitOptions(q, true)
	if err != nil {
		return err
	}
	ctx, key := store.WithMajority(r.Context(), true), serviceInPath(r)
	view, err := s.objects.access.View(ctx)
	if err != nil {
		return err
	}
	if _, err := view.Get(ctx, key); err != nil {
		return err
	}
	var out rolloutJSON
	if err := s.newWaiter(ctx, view, options, key).run(ctx, &out); err != nil {
		return err
	}
	writeJSON(w, http.StatusOK, out)
	return nil
}

func serviceInPath(r *http.Request) meta.Key {
	return meta.Key{Kind: v1.ServiceKind.Name, Name: r.PathValue("name")}
}

// waiter follows the store until a change is in effect, has failed, or takes too long.
type waiter struct {
	*rollouts.Judge
	waitOptions
	life   *lifetime
	view   store.Store
	others *rollouts.Others
}

func (s jsonReads) newWaiter(ctx context.Context, view store.Store, o waitOptions, services ...meta.Key) *waiter {
	judge := rollouts.NewJudge(services, time.Now, rollouts.LookUpIn(ctx, view, v1.ConfigKind.Name, v1.SecretKind.Name))
	if o.isProven {
		judge.RequireProof()
	}
	return &waiter{Judge: judge, waitOptions: o, life: s.calls.life, view: view, others: &rollouts.Others{}}
}

// errWatchEnded means that a wait has to list again.
var errWatchEnded = errors.New("the watch has ended")

// run waits, and completes the answer.
func (w *waiter) run(ctx context.Context, out *rolloutJSON) error {
	ctx, done := w.life.with(ctx)
	defer done()
	timeout := time.NewTimer(w.limit)
	defer timeout.Stop()
	if !w.isTotal {
		w.OnProgress = func() { timeout.Reset(w.limit + max(w.LongestProbation(), w.others.LongestProbation(w.Judge))) }
		w.OnProgress()
	}
	err := w.follow(ctx, timeout.C)
	for (errors.Is(err, errWatchEnded) || errors.Is(err, rollouts.ErrOutdated)) && delay.Sleep(ctx, time.Second) {
		err = w.follow(ctx, timeout.C)
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	} else if err != nil {
		return err
	}
	out.Complete = true
	out.Notes = slices.Concat(out.Notes, w.others.Notes(), w.Warnings(), w.Absences(), w.CachedImages())
	return nil
}

// follow lists the objects, and judges them after each commit and whenever time alone may have changed the verdict.
func (w *waiter) follow(ctx context.Context, timeout <-chan time.Time) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	watched := filter{kinds: slices.Concat(rollouts.Kinds, w.others.Kinds())}
	revision, err := w.list(ctx, watched)
	if err != nil {
		return err
	}
	commits, selected := w.view.Watch(ctx, revision), watched.watch()
	for {
		verdict := w.others.Complete(w.Verdict(), w.Judge)
		if len(verdict.Failures) > 0 {
			return rolloutFailed(verdict.Failures)
		}
		if verdict.IsDone {
			return w.confirm(ctx)
		}
		recheck := time.After(verdict.Recheck)
		for hasChanged := false; !hasChanged; {
			select {
			case b, isOpen := <-commits:
				if !isOpen || errors.Is(b.Err, store.ErrCompacted) || errors.Is(b.Err, store.ErrUnavailable) {
					return errWatchEnded
				} else if b.Err != nil {
					return b.Err
				}
				changes := selected.apply(b.Changes)
				w.TakeCommit(changes)
				hasChanged = len(changes) > 0
			case <-recheck:
				hasChanged = true
			case <-timeout:
				return w.timedOut()
			}
		}
	}
}

func (w *waiter) list(ctx context.Context, f filter) (store.Revision, error) {
	all, revision, err := store.ListRaw(ctx, w.view, f.kinds...)
	if err != nil {
		return 0, err
	}
	objects := make([]meta.Object, len(all))
	for i, raw := range all {
		if objects[i], err = v1.Kinds.Decode(raw.JSON); err != nil {
			return 0, fmt.Errorf("%s: %w", raw.Key, err)
		}
	}
	w.TakeAll(objects)
	return revision, nil
}

// confirm fails if the majority was lost during the wait, or has other services than the judged ones. The watch may not
// have ended yet, and its silence would pass for tasks that keep running.
func (w *waiter) confirm(ctx context.Context) error {
	if len(w.Keys) > 0 {
		return w.Confirm(ctx, w.view)
	}
	_, err := w.view.Get(ctx, meta.Key{Kind: v1.ClusterKind.Name, Name: v1.ClusterName})
	if errors.Is(err, store.ErrNotFound) {
		return nil
	}
	return err
}

func rolloutFailed(failures []*rollouts.Failure) error {
	var texts []string
	for _, f := range failures {
		texts = append(texts, f.Message)
	}
	return httpError{http.StatusFailedDependency, errors.New(strings.Join(texts, "; "))}
}

func (w *waiter) timedOut() error {
	var texts []string
	for _, key := range w.Keys {
		if reason, isPending := w.Pending(key); isPending {
			texts = append(texts, fmt.Sprintf("service/%s: %s", key.Name, reason))
		}
	}
	after := w.limit.String()
	if !w.isTotal {
		after += " without progress"
	}
	err := fmt.Errorf("the rollout is not complete after %s: %s", after, strings.Join(append(texts, w.others.Pending()...), "; "))
	return httpError{http.StatusGatewayTimeout, err}
}
