package admission

import (
	"bytes"
	"context"
	"fmt"
	"slices"

	"encoding/json/jsontext"
	"encoding/json/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/internal/chans"
	"warren.io/warren/runtime/policy"
	"warren.io/warren/runtime/store"
)

// Tasks reports tasks on nodes that are down as Unknown. The store keeps what the node has reported last.
type Tasks struct {
	store.Store
	// IsWorker reports whether this node is a worker, which knows the state of its own tasks.
	IsWorker func() bool
}

// reasonUnknown is the reason of such tasks. It is only in answers, never in the store.
const reasonUnknown = "Unknown"

// whyUnknown returns why the state of a node's tasks is unknown, "" if it is known.
func whyUnknown(n *v1.Node) string {
	ready := n.Status.Conditions.Find(v1.ConditionReady)
	if n.Status.State != v1.NodeDown && ready.Reason != v1.ReasonRecovered && !v1.IsOverdue(n) {
		return ""
	}
	return fmt.Sprintf("node %s is %s: %s", n.Metadata.Name, n.Status.State, policy.Silence(ready))
}

// unknown returns a task as it is reported if its state is unknown.
func unknown(t *v1.Task, why string) *v1.Task {
	if why == "" || t.Status.Phase == "" || t.Status.Phase == v1.TaskPending || t.Status.Phase.Terminal() {
		return t
	}
	t = meta.CloneOf(t)
	t.Status.Message = fmt.Sprintf("%s; the task was %s then", why, v1.TaskSummary(t))
	t.Status.Ready, t.Status.Reason = false, reasonUnknown
	return t
}

// Get implements store.Store.
func (s Tasks) Get(ctx context.Context, key meta.Key) (meta.Object, error) {
	o, err := s.Store.Get(ctx, key)
	t, ok := o.(*v1.Task)
	if err != nil || !ok || t.Spec.Node == "" || s.IsWorker() {
		return o, err
	}
	n, err := s.Store.Get(ctx, meta.Key{Kind: v1.NodeKind.Name, Name: t.Spec.Node})
	if err != nil { // the tasks of a removed node are deleted with it
		return o, nil
	}
	return unknown(t, whyUnknown(n.(*v1.Node))), nil
}

// List implements store.Store.
func (s Tasks) List(ctx context.Context) ([]meta.Object, store.Revision, error) {
	all, rev, err := s.Store.List(ctx)
	if err != nil || s.IsWorker() {
		return all, rev, err
	}
	why := map[string]string{}
	for _, o := range all {
		if n, ok := o.(*v1.Node); ok {
			why[n.Metadata.Name] = whyUnknown(n)
		}
	}
	all = slices.Clone(all)
	for i, o := range all {
		if t, ok := o.(*v1.Task); ok {
			all[i] = unknown(t, why[t.Spec.Node])
		}
	}
	return all, rev, nil
}

// ListRaw implements store.RawLister. It decodes tasks only if a node is down.
func (s Tasks) ListRaw(ctx context.Context, kinds ...string) ([]store.RawObject, store.Revision, error) {
	task, node := v1.TaskKind.Name, v1.NodeKind.Name
	if s.IsWorker() || len(kinds) > 0 && !slices.Contains(kinds, task) {
		return store.ListRaw(ctx, s.Store, kinds...)
	}
	wanted := len(kinds) == 0 || slices.Contains(kinds, node)
	if !wanted {
		kinds = append(slices.Clone(kinds), node)
	}
	all, rev, err := store.ListRaw(ctx, s.Store, kinds...)
	why := map[string]string{}
	for _, raw := range all {
		if raw.Key.Kind != node {
			continue
		}
		if n := decode[v1.Node](raw); n != nil && whyUnknown(n) != "" {
			why[raw.Key.Name] = whyUnknown(n)
		}
	}
	if !wanted {
		all = slices.DeleteFunc(all, func(raw store.RawObject) bool { return raw.Key.Kind == node })
	}
	for i, raw := range all {
		if t := taskOn(raw, why); t != nil && err == nil {
			all[i].JSON, err = meta.Encode(unknown(t, why[t.Spec.Node]))
		}
	}
	return all, rev, err
}

// decode returns nil for a damaged object. It is several times as fast as Kinds.Decode, which has to find the kind.
func decode[R any](raw store.RawObject) *R {
	o := new(R)
	if json.Unmarshal(raw.JSON, o, jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true)) != nil {
		return nil
	}
	return o
}

// taskOn decodes a task if it is on one of these nodes. Otherwise, and if it cannot be decoded, it returns nil.
func taskOn[T any](raw store.RawObject, nodes map[string]T) *v1.Task {
	if raw.Key.Kind != v1.TaskKind.Name {
		return nil
	}
	for name := range nodes {
		if !bytes.Contains(raw.JSON, []byte(`"node":"`+name+`"`)) {
			continue
		}
		if t := decode[v1.Task](raw); t != nil && t.Spec.Node == name {
			return t
		}
	}
	return nil
}

// Preview implements store.Previewer.
func (s Tasks) Preview(ctx context.Context, o meta.Object) (meta.Object, error) {
	return store.Preview(ctx, s.Store, o)
}

// Watch implements store.Store. When a node goes down or comes back, it reports the node's tasks, too, though they have not changed in the store.
func (s Tasks) Watch(ctx context.Context, after store.Revision) <-chan store.Batch {
	in := s.Store.Watch(ctx, after)
	if s.IsWorker() {
		return in
	}
	out := make(chan store.Batch)
	go func() {
		defer close(out)
		w := watch{s.Store, s.nodesAt(ctx, after)}
		for b := range in {
			b.Changes = w.changes(ctx, b)
			if !chans.Send(ctx, out, b) {
				return
			}
		}
	}()
	return out
}

type watch struct {
	store store.Store
	nodes map[string]nodeState
}

// nodeState is what a watch knows of a node.
type nodeState struct {
	why      string // the state of its tasks is unknown
	reported bool   // the watcher knows whether it is
}

// nodesAt returns the present nodes. What the watcher knows of those that have changed since its revision is not known.
func (s Tasks) nodesAt(ctx context.Context, after store.Revision) map[string]nodeState {
	out := map[string]nodeState{}
	all, _, _ := store.ListRaw(ctx, s.Store, v1.NodeKind.Name) // if this fails, so does the watch
	for _, raw := range all {
		if n := decode[v1.Node](raw); n != nil {
			out[raw.Key.Name] = nodeState{whyUnknown(n), n.Metadata.Revision <= after}
		}
	}
	return out
}

func (w watch) changes(ctx context.Context, b store.Batch) []store.Change {
	out := slices.Clone(b.Changes)
	turned := map[string]bool{} // nodes that went down or came back
	for _, c := range b.Changes {
		if n, ok := c.Object.(*v1.Node); ok {
			old, why := w.nodes[n.Metadata.Name], whyUnknown(n)
			if !old.reported || (old.why == "") != (why == "") {
				turned[n.Metadata.Name] = true
			}
			w.nodes[n.Metadata.Name] = nodeState{why, true}
		}
	}
	if len(turned) > 0 {
		all, _, _ := store.ListRaw(ctx, w.store, v1.TaskKind.Name)
		for _, raw := range all {
			t := taskOn(raw, turned)
			changed := func(c store.Change) bool { return c.Key == raw.Key }
			if t != nil && t.Metadata.Revision <= b.Revision && !slices.ContainsFunc(b.Changes, changed) {
				out = append(out, store.Change{Key: raw.Key, Object: t})
			}
		}
	}
	for i, c := range out {
		if t, ok := c.Object.(*v1.Task); ok {
			out[i].Object = unknown(t, w.nodes[t.Spec.Node].why)
		}
	}
	return out
}
