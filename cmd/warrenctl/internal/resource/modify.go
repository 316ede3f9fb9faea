package resource

import (
	"context"
	"errors"
	"maps"
	"slices"

	"warren.io/warren/apis/meta"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/store"
)

// maxAttempts limits the attempts to change objects that others change at the same time.
const maxAttempts = 8

// Modify changes objects in one commit, all or none, and prints what was done to each. change modifies a copy and returns that
// text. It is called again if somebody else has changed an object meanwhile.
func Modify(p *ctl.Program, ctx context.Context, s store.Store, keys []meta.Key, change func(meta.Object) (string, error)) error {
	checked := &checkedStore{Store: s, dryRun: p.DryRun, before: map[meta.Key]meta.Object{}}
	text, changed, err := ModifySilently(ctx, checked, keys, func(o meta.Object) (string, error) {
		was := o.Clone()
		checked.before[o.Key()] = was
		done, err := change(o)
		if err != nil || p.Review == nil {
			return done, err
		}
		return done, p.Review(was, o, done)
	})
	if err == nil {
		p.Printf("%s", text)
		WarnManaged(p, ctx, s, slices.DeleteFunc(changed, func(o meta.Object) bool { return manifest.OutlastsSource(checked.before[o.Key()], o) }))
		Warn(p, checked.findings)
	}
	return err
}

// checkedStore collects the findings about updates. In a dry run it checks rights and validity, and stores nothing.
type checkedStore struct {
	store.Store
	dryRun   bool
	before   map[meta.Key]meta.Object
	findings []manifest.Finding
}

// Commit implements store.Store.
func (s *checkedStore) Commit(ctx context.Context, ops ...store.Op) (store.Revision, error) {
	s.findings = Check(ctx, s.Store, ctl.Collect(ops, func(op store.Op) manifest.Step {
		return manifest.Step{Key: op.Key, Action: manifest.Configured, From: s.before[op.Key], To: op.Object}
	}))
	if !s.dryRun {
		return s.Store.Commit(ctx, ops...)
	}
	for _, op := range ops {
		if _, err := store.Preview(ctx, s.Store, op.Object); err != nil {
			return 0, err
		}
	}
	return 0, nil
}

// ModifySilently returns the text and the objects whose spec was changed.
func ModifySilently(ctx context.Context, s store.Store, keys []meta.Key, change func(meta.Object) (string, error)) (text string,
	changed []meta.Object, err error) {
	for range maxAttempts {
		if text, changed, err = modifyOnce(ctx, s, keys, change); !errors.Is(err, store.ErrConflict) {
			break
		}
	}
	return text, changed, err
}

// Annotate sets an annotation, by which a user asks a controller for something.
func Annotate(ctx context.Context, s store.Store, key meta.Key, name, value string) error {
	_, _, err := ModifySilently(ctx, s, []meta.Key{key}, func(o meta.Object) (string, error) {
		o.Meta().Annotate(name, value)
		return "", nil
	})
	return err
}

func modifyOnce(ctx context.Context, s store.Store, keys []meta.Key, change func(meta.Object) (string, error)) (string, []meta.Object, error) {
	var ops []store.Op
	var changed []meta.Object
	var wrong []error
	text, seen := "", map[meta.Key]bool{}
	for _, key := range keys {
		if seen[key] {
			continue
		}
		seen[key] = true
		was, err := s.Get(ctx, key)
		if err != nil {
			wrong = append(wrong, ctl.ObjectError(key, err))
			continue
		}
		o := was.Clone()
		done, err := change(o)
		switch {
		case err != nil:
			wrong = append(wrong, err)
		case Unchanged(was, o):
			text += ctl.RefName(key.Kind, key.Name) + " unchanged\n"
		default:
			if ops = append(ops, store.UpdateOp(o)); meta.SpecChanged(was, o) {
				changed = append(changed, o)
			}
			text += ctl.RefName(key.Kind, key.Name) + " " + done + "\n"
		}
	}
	if len(wrong) > 0 || len(ops) == 0 {
		return text, nil, errors.Join(wrong...)
	}
	_, err := s.Commit(ctx, ops...)
	return text, changed, err
}

// Unchanged reports whether two versions of an object are equal in everything that users write.
func Unchanged(a, b meta.Object) bool {
	x, y := a.Meta(), b.Meta()
	return !meta.SpecChanged(a, b) && maps.Equal(x.Labels, y.Labels) && maps.Equal(x.Annotations, y.Annotations)
}
