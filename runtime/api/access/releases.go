package access

import (
	"context"
	"fmt"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy"
	"warren.io/warren/runtime/store"
)

// checkRelease refuses a node that is too old. One of the last release does not name itself in most calls either, so
// the node is asked while its last report speaks against it.
func (n *Nodes) checkRelease(ctx context.Context, c Caller) error {
	if !policy.IsTooOld(c.Release) {
		return nil
	}
	n.mu.RLock()
	_, isKnown := n.keys[c.Name]
	isSuspect := n.suspects[c.Name]
	n.mu.RUnlock()
	if !isKnown {
		o, err := n.Store.Get(ctx, meta.Key{Kind: v1.NodeKind.Name, Name: c.Name})
		if err != nil {
			return fmt.Errorf("look up node %s: %w", c.Name, err)
		}
		isSuspect = policy.MayBeTooOld(o.(*v1.Node))
	}
	if !isSuspect || n.AskRelease(ctx, c.Name) == nil {
		return nil
	}
	// The node keeps its tasks, as if it were cut off. A manager would take ErrForbidden for its removal.
	return fmt.Errorf("%w: %w", store.ErrUnavailable, policy.RefuseOld("node "+c.Name))
}

// noteCall records the time of a node's call that does not name a recent release.
func (n *Nodes) noteCall(c Caller) {
	if c.IsNode() && policy.IsTooOld(c.Release) {
		n.unnamed.Store(c.Name, time.Now())
	}
}

// LastUnnamedCall returns when a node has last called without naming a recent release, or the zero time. It needs no
// store, and includes the calls that were refused.
func (n *Nodes) LastUnnamedCall(node string) time.Time {
	value, _ := n.unnamed.Load(node)
	last, _ := value.(time.Time)
	return last
}
