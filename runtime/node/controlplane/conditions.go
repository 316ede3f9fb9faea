package controlplane

import (
	"context"
	"maps"
	"strings"
	"sync"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/internal/chans"
	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/store"
)

// conditions writes into the Node of a manager what only that manager knows, so that the leader can tell webhooks of it. A condition
// appears with the first failure: a manager on which nothing fails writes nothing.
type conditions struct {
	changed chan struct{}

	mu     sync.Mutex
	wanted map[string]meta.Condition
}

// maxConditionMessage limits a message, since a directory may contain many mistakes.
const maxConditionMessage = 1024

// set makes a condition False for a reason if there is an error, and True otherwise. It does not wait.
func (c *conditions) set(condition, reason string, err error) {
	is := meta.Condition{Type: condition, Status: meta.True, Reason: "Recovered", Message: "it no longer fails"}
	if err != nil {
		is.Status, is.Reason, is.Message = meta.False, reason, err.Error()
	}
	if len(is.Message) > maxConditionMessage {
		is.Message = strings.ToValidUTF8(is.Message[:maxConditionMessage], "") + " ..."
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.wanted[condition] = is
	chans.Notify(c.changed)
}

// SetCondition makes a condition of this manager's Node False for a reason if there is an error, and True otherwise.
func (m *ControlPlane) SetCondition(condition, reason string, err error) {
	m.conditions.set(condition, reason, err)
}

// WriteConditions keeps the conditions of this manager's Node current until ctx ends.
func (m *ControlPlane) WriteConditions(ctx context.Context) {
	for chans.Wait(ctx, m.conditions.changed) {
		for failures := 1; m.conditions.write(ctx, m.Link.Store, m.Name) != nil; failures++ { // the store has no quorum, or the agent has not registered yet
			if !delay.Sleep(ctx, delay.Backoff(failures, 100*time.Millisecond, time.Minute)) {
				return
			}
		}
	}
}

func (c *conditions) write(ctx context.Context, s store.Store, node string) error {
	c.mu.Lock()
	wanted := maps.Clone(c.wanted)
	c.mu.Unlock()
	o, err := s.Get(ctx, meta.Key{Kind: v1.NodeKind.Name, Name: node})
	if err != nil {
		return err
	}
	n := o.Clone().(*v1.Node)
	for _, name := range meta.SortedKeys(wanted) {
		if is := wanted[name]; is.Status == meta.False || n.Status.Conditions.Find(name).Type != "" {
			n.Status.Conditions = n.Status.Conditions.With(is, time.Now().UTC())
		}
	}
	if len(meta.Diff(o, n)) > 0 {
		_, err = s.Commit(ctx, store.UpdateOp(n))
	}
	return err
}
