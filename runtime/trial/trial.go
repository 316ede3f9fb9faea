// Package trial restores the objects of a change on trial. It is the slow work of controllers/trials.
package trial

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

// errDecided means that somebody has decided about the change during the rollback.
var errDecided = errors.New("the change was confirmed or undone in the meantime")

// RollBack restores the objects of a change, and records that in the trial in the same commit. It returns what it did. Later changes
// by others stay.
func RollBack(ctx context.Context, in store.Store, t *v1.Trial) (string, error) {
	ctx = store.WithAuthor(ctx, "trial "+t.Metadata.Name)
	for try := 1; ; try++ {
		now, err := in.Get(ctx, t.Key())
		if err != nil {
			return "", err
		}
		if is := now.(*v1.Trial).Spec.Decision; is != t.Spec.Decision {
			return "", errDecided
		}
		ops, stays, err := plan(ctx, in, t)
		if err != nil {
			return "", err
		}
		undone := now.Clone().(*v1.Trial)
		undone.Spec.Decision = v1.TrialUndone
		_, err = in.Commit(ctx, append(slices.Clone(ops), store.UpdateOp(undone))...)
		switch {
		case errors.Is(err, store.ErrConflict) && ctx.Err() == nil && try < 10:
		case refused(err) || errors.Is(err, store.ErrConflict): // or the status of some object changes each time
			return oneByOne(ctx, in, ops, stays, undone)
		case err != nil:
			return "", err
		default:
			return words(len(ops), stays), nil
		}
	}
}

func refused(err error) bool {
	return errors.Is(err, store.ErrForbidden) || errors.Is(err, store.ErrTooLarge) || errors.As(err, new(*store.InvalidError))
}

// oneByOne restores what it can, if one object prevents the others from being restored.
func oneByOne(ctx context.Context, in store.Store, ops []store.Op, stays []string, undone *v1.Trial) (string, error) {
	done := 0
	for _, op := range ops {
		check := store.Op{Verb: store.Check, Key: undone.Key(), Guard: undone.Metadata.Revision}
		switch _, err := in.Commit(ctx, op, check); {
		case err == nil:
			done++
		case refused(err):
			stays = append(stays, fmt.Sprintf("%s/%s (%v)", strings.ToLower(op.Key.Kind), op.Key.Name, err))
		default:
			return "", err
		}
	}
	_, err := in.Commit(ctx, store.UpdateOp(undone))
	return words(done, stays), err
}

func words(done int, stays []string) string {
	text := fmt.Sprintf("%d objects were restored", done)
	if done == 1 {
		text = "1 object was restored"
	}
	if len(stays) > 0 {
		text += "; left alone: " + strings.Join(stays, ", ")
	}
	return text
}

// plan returns the operations that roll back a change.
func plan(ctx context.Context, in store.Store, t *v1.Trial) (ops []store.Op, stays []string, err error) {
	changes, err := t.Spec.Changes()
	if err != nil {
		return nil, nil, fmt.Errorf("%s: spec.objects %w", t.Key(), err)
	}
	for i := range t.Spec.Before {
		key := t.Spec.Before[i].Key()
		now, err := in.Get(ctx, key)
		if errors.Is(err, store.ErrNotFound) {
			now = nil
		} else if err != nil {
			return nil, nil, err
		}
		c, name := changes[key], strings.ToLower(key.Kind)+"/"+key.Name
		switch {
		case now == nil && c.Is != nil:
			if c.Was != nil {
				stays = append(stays, name+", which was deleted since")
			}
		case now == nil:
			ops = append(ops, store.CreateOp(c.Was))
		case c.Is == nil || !now.Meta().Deleted.IsZero():
			stays = append(stays, name+", which was created or deleted since")
		case c.Was == nil && meta.SpecChanged(c.Is, now):
			stays = append(stays, name+", which was changed since")
		case c.Was == nil:
			ops = append(ops, store.DeleteOp(now))
		default:
			back, err := undo(c, now)
			if err != nil {
				return nil, nil, err
			}
			if back != nil {
				ops = append(ops, store.UpdateOp(back))
			}
			if back == nil && meta.SpecChanged(c.Was, now) {
				stays = append(stays, name+", which was changed since")
			} else if back != nil && meta.SpecChanged(c.Was, back) {
				stays = append(stays, "later changes of "+name)
			}
		}
	}
	slices.SortStableFunc(ops, func(a, b store.Op) int { return cmp.Compare(a.Verb, b.Verb) }) // create objects before others refer to them, and delete last
	return ops, stays, nil
}
