package store

import (
	"context"
	"errors"
	"slices"
	"sync"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// claims has the claims of all objects. Each check reads only what has changed since the last one.
type claims struct {
	kinds meta.Kinds

	mu      sync.Mutex
	at      Revision                           // 0 if nothing was read yet
	of      map[meta.Key][]meta.Claim          // only objects with claims
	holders map[string]map[meta.Key]meta.Claim // by what they claim
}

// check refuses objects with new claims that conflict with those of another object. It does not notice two people who claim
// the same at the same moment: whoever acts on claims has to deal with that. old are the objects that the operations replace.
func (c *claims) check(ctx context.Context, in Store, ops []Op, old map[meta.Key]meta.Object) error {
	fresh, claimed := map[meta.Key][]meta.Claim{}, false
	for _, op := range ops {
		had := map[string]meta.Claim{}
		for _, x := range c.claimsOf(old[op.Key]) {
			had[x.What] = x
		}
		fresh[op.Key] = slices.DeleteFunc(c.claimsOf(op.Object), func(x meta.Claim) bool { return x.Equal(had[x.What]) })
		claimed = claimed || len(fresh[op.Key]) > 0
	}
	if !claimed {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if err := c.catchUp(ctx, in); err != nil {
		return err
	}
	for _, op := range ops { // as they will be after this commit
		if op.Verb != Check {
			was := c.of[op.Key]
			c.set(op.Key, c.claimsOf(op.Object))
			defer c.set(op.Key, was)
		}
	}
	var wrong []error
	for _, op := range ops {
		wrong = append(wrong, c.conflicts(op.Key, fresh[op.Key]))
	}
	return errors.Join(wrong...)
}

func (c *claims) claimsOf(o meta.Object) []meta.Claim {
	if o == nil {
		return nil
	}
	if k, ok := c.kinds.ByName(o.Key().Kind); ok && k.Claims != nil {
		return k.Claims(o)
	}
	return nil
}

func (c *claims) set(key meta.Key, all []meta.Claim) {
	for _, x := range c.of[key] {
		if delete(c.holders[x.What], key); len(c.holders[x.What]) == 0 {
			delete(c.holders, x.What)
		}
	}
	delete(c.of, key)
	for _, x := range all {
		if c.holders[x.What] == nil {
			c.holders[x.What] = map[meta.Key]meta.Claim{}
		}
		c.holders[x.What][key] = x
		c.of[key] = all
	}
}

func (c *claims) conflicts(key meta.Key, fresh []meta.Claim) error {
	invalid := &InvalidError{Key: key}
	reported := map[string]bool{} // a field may have thousands of claims
	for _, x := range fresh {
		var holder meta.Key
		for other, has := range c.holders[x.What] {
			if claimant(other) != claimant(key) && x.Conflicts(has) && (holder == meta.Key{} || meta.KeyLess(other, holder)) {
				holder = other
			}
		}
		if holder != (meta.Key{}) && !reported[x.At] {
			reported[x.At] = true
			invalid.Problems.Add(x.At, "%s is taken by %s; choose another one", x.What, holder)
		}
	}
	if invalid.Err() != nil {
		return invalid
	}
	return nil
}

// claimant returns the object on whose behalf another one claims: a VIP holds the ports that were chosen for its service.
func claimant(key meta.Key) meta.Key {
	if key.Kind == v1.VIPKind.Name {
		key.Kind = v1.ServiceKind.Name
	}
	return key
}

// maxCatchUp is how many commits are read one by one. A list is faster for more.
const maxCatchUp = 10_000

// catchUp reads what has changed since the last time.
func (c *claims) catchUp(ctx context.Context, in Store) error {
	head, err := in.Commit(ctx) // an empty commit returns the present revision
	if err != nil {
		return err
	}
	if c.at == 0 || head < c.at || head-c.at > maxCatchUp {
		return c.reload(ctx, in)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for changes := in.Watch(ctx, c.at); c.at < head; {
		b, ok := <-changes
		switch {
		case errors.Is(b.Err, ErrCompacted):
			return c.reload(ctx, in)
		case b.Err != nil:
			return b.Err
		case !ok:
			return ctx.Err()
		}
		for _, x := range b.Changes {
			c.set(x.Key, c.claimsOf(x.Object))
		}
		c.at = b.Revision
	}
	return nil
}

func (c *claims) reload(ctx context.Context, in Store) error {
	var names []string
	for _, k := range c.kinds {
		if k.Claims != nil {
			names = append(names, k.Name)
		}
	}
	all, rev, err := ListRaw(ctx, in, names...)
	if err != nil {
		return err
	}
	c.at, c.of, c.holders = rev, map[meta.Key][]meta.Claim{}, map[string]map[meta.Key]meta.Claim{}
	for _, p := range all {
		if o, err := c.kinds.Decode(p.JSON); err == nil { // what cannot be decoded claims nothing
			c.set(p.Key, c.claimsOf(o))
		}
	}
	return nil
}
