package cluster

import (
	"cmp"
	"context"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/store"
)

// OwnTasks corrects what a manager without a majority says of its own tasks. Its agent cannot report then, so the store
// calls tasks Running that a reboot or a lease has ended. A worker's agent reports to the cache that answers.
type OwnTasks struct {
	store.Store
	IsWorker func() bool
	Host     func() (host.Tasks, error)
}

// corrections are the objects to report in place of the stored ones.
type corrections map[meta.Key]meta.Object

// read calls from, and returns the corrections to its answer if that is stale.
func (s OwnTasks) read(ctx context.Context, from func(context.Context)) corrections {
	stale := false
	from(store.WithStaleHandler(ctx, func(is store.Stale) {
		stale = true
		store.ReportStale(ctx, is)
	}))
	if !stale || s.IsWorker() {
		return nil
	}
	stopped := s.stopped(ctx)
	if len(stopped) == 0 {
		return nil
	}
	all, _, _ := s.Store.List(store.WithStaleHandler(ctx, func(store.Stale) {})) // without them, the answer stays as it is
	return correct(all, stopped)
}

// stopped returns the containers of this machine that are known not to run, by name.
func (s OwnTasks) stopped(ctx context.Context) map[string]host.State {
	h, err := s.Host()
	if err != nil {
		return nil
	}
	states, _ := h.Observe(ctx) // which fails only while the node starts
	stopped := map[string]host.State{}
	for _, state := range states {
		if state.Phase != host.Running {
			stopped[state.Name] = state
		}
	}
	return stopped
}

// correct returns the tasks whose containers do not run, and the services that count them as ready.
func correct(all []meta.Object, stopped map[string]host.State) corrections {
	out, unready := corrections{}, map[string]int{}
	for _, o := range all {
		t, isTask := o.(*v1.Task)
		state, isStopped := stopped[o.Key().Name]
		if !isTask || !isStopped || state.UID != t.Metadata.UID || t.Status.Phase.Terminal() {
			continue
		}
		if t.Status.Ready {
			unready[t.Spec.Service]++
		}
		if state.Phase == host.Exited {
			state.Reason = cmp.Or(state.Reason, host.ReasonExited)
		}
		t = meta.CloneOf(t)
		t.Status.Ready, t.Status.PID = false, 0
		t.Status.Reason, t.Status.Message = cmp.Or(state.Reason, v1.ReasonStarting), state.Message
		out[t.Key()] = t
	}
	for _, o := range all {
		if svc, ok := o.(*v1.Service); ok && unready[svc.Metadata.Name] > 0 {
			svc = meta.CloneOf(svc)
			svc.Status.Ready = max(0, svc.Status.Ready-unready[svc.Metadata.Name])
			out[svc.Key()] = svc
		}
	}
	return out
}

func isCorrected(kind string) bool { return kind == v1.TaskKind.Name || kind == v1.ServiceKind.Name }

// Get implements store.Store.
func (s OwnTasks) Get(ctx context.Context, key meta.Key) (o meta.Object, err error) {
	if !isCorrected(key.Kind) {
		return s.Store.Get(ctx, key)
	}
	corrected := s.read(ctx, func(ctx context.Context) { o, err = s.Store.Get(ctx, key) })
	return cmp.Or(corrected[key], o), err
}

// List implements store.Store.
func (s OwnTasks) List(ctx context.Context) (all []meta.Object, rev store.Revision, err error) {
	corrected := s.read(ctx, func(ctx context.Context) { all, rev, err = s.Store.List(ctx) })
	if len(corrected) > 0 {
		all = slices.Clone(all)
		for i, o := range all {
			all[i] = cmp.Or(corrected[o.Key()], o)
		}
	}
	return all, rev, err
}

// ListRaw implements store.RawLister.
func (s OwnTasks) ListRaw(ctx context.Context, kinds ...string) (all []store.RawObject, rev store.Revision, err error) {
	if len(kinds) > 0 && !slices.ContainsFunc(kinds, isCorrected) {
		return store.ListRaw(ctx, s.Store, kinds...)
	}
	corrected := s.read(ctx, func(ctx context.Context) { all, rev, err = store.ListRaw(ctx, s.Store, kinds...) })
	for i, raw := range all {
		if o, ok := corrected[raw.Key]; ok && err == nil {
			all[i].JSON, err = meta.Encode(o)
		}
	}
	return all, rev, err
}

// Preview implements store.Previewer.
func (s OwnTasks) Preview(ctx context.Context, o meta.Object) (meta.Object, error) {
	return store.Preview(ctx, s.Store, o)
}
