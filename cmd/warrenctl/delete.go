package warrenctl

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/store"
)

func deleteCommand(p *program) *cli.Command {
	return &cli.Command{
		Name: "delete", Usage: "delete resources, all or none", ArgsUsage: "KIND/NAME... | KIND NAME... | KIND -l SELECTOR|--all | -f FILE|DIR|-",
		Description: "Deleting a service stops its tasks. A deleted task is replaced by its service.\n" +
			"Objects in files that do not exist are skipped. If none of them exists, that is an error, except with --ignore-not-found.",
		Flags: slices.Concat(selectionFlags(), fileFlags(), []cli.Flag{
			&cli.BoolFlag{Name: "wait", Usage: "wait until they are gone, including the tasks of deleted services"}, timeoutFlag(inTotal),
			&cli.BoolFlag{Name: "ignore-not-found", Usage: "succeed even if some or all of them do not exist"}}),
		Action: func(c *cli.Context) error {
			x, err := deleteSelection(p, c)
			if err != nil {
				return err
			}
			s, keys, err := x.resolve(p, c)
			if (len(c.StringSlice("file")) > 0 || c.Bool("ignore-not-found")) && err == nil {
				keys, err = existingKeys(p, c, s, keys)
			}
			if err != nil || len(keys) == 0 {
				return err
			}
			w := &deletionWaiter{keys: keys, remaining: map[meta.Key]bool{}}
			if c.Bool("wait") {
				if err := w.recordUIDs(c.Context, s); err != nil {
					return err
				}
			}
			if err := deleteObjects(p, c, s, keys); err != nil {
				return err
			}
			return w.wait(c.Context, p, s, c.Duration("timeout"))
		},
	}
}

// deleteObjects deletes all objects or none, and says what happens to the data of volumes.
func deleteObjects(p *program, c *cli.Context, s *client.Store, keys []meta.Key) error {
	kept, err := deletedVolumes(c.Context, s, keys)
	if err != nil {
		return err
	}
	ops := make([]store.Op, len(keys))
	for i, key := range keys {
		ops[i] = store.Op{Verb: store.Delete, Key: key, Guard: store.Any}
	}
	brought := gitManaged(c.Context, s, keys)
	if _, err := s.Commit(c.Context, ops...); err != nil {
		return missingError(p, c, keys, err)
	}
	for _, key := range keys {
		p.printf("%s deleted\n", refName(key.Kind, key.Name))
		for _, word := range kept[key] {
			p.note("%s", word)
		}
	}
	warnGitManaged(p, c.Context, s, brought)
	return nil
}

// deleteSelection returns the objects given by name, by label or in files.
func deleteSelection(p *program, c *cli.Context) (*selection, error) {
	if len(c.StringSlice("file")) == 0 {
		x, err := parseSelection(c, c.Args().Slice(), "warrenctl delete service/NAME")
		if err == nil {
			err = x.checkDeletable()
		}
		return x, err
	}
	if c.IsSet("selector") || c.Bool("all") {
		return nil, usagef("use either files or --selector and --all")
	}
	objects, err := readObjects(p, c)
	x := &selection{}
	for _, o := range objects {
		x.keys = append(x.keys, o.Key())
	}
	return x, err
}

// existingKeys returns the objects that exist, for files and for --ignore-not-found: whoever deletes a stack wants the rest of it
// gone.
func existingKeys(p *program, c *cli.Context, s *client.Store, keys []meta.Key) ([]meta.Key, error) {
	var there []meta.Key
	var gone []error
	for _, key := range keys {
		switch _, err := s.Get(c.Context, key); {
		case err == nil:
			there = append(there, key)
		case errors.Is(err, store.ErrNotFound):
			gone = append(gone, notFound(key))
		default:
			return nil, err
		}
	}
	if c.Bool("ignore-not-found") {
		return there, nil
	}
	if len(there) == 0 {
		return nil, errors.Join(gone...)
	}
	for _, err := range gone {
		p.note("%v", err)
	}
	return there, nil
}

// missingError reports which objects do not exist.
func missingError(p *program, c *cli.Context, keys []meta.Key, err error) error {
	if !errors.Is(err, store.ErrNotFound) {
		return err
	}
	var all []error
	for _, key := range keys {
		if _, err := p.conn.Get(c.Context, key); errors.Is(err, store.ErrNotFound) {
			all = append(all, notFound(key))
		}
	}
	if len(all) == 0 {
		return err
	}
	return errors.Join(all...)
}

// deletionWaiter waits for deleted objects and the tasks of deleted services.
type deletionWaiter struct {
	keys      []meta.Key
	uids      map[meta.Key]int64 // nil: do not wait
	remaining map[meta.Key]bool
}

// recordUIDs remembers the UIDs of the objects before they are deleted.
func (w *deletionWaiter) recordUIDs(ctx context.Context, s *client.Store) error {
	w.uids = map[meta.Key]int64{}
	for _, key := range w.keys {
		o, err := s.Get(ctx, key)
		switch {
		case err == nil:
			w.uids[key] = o.Meta().UID
		case !errors.Is(err, store.ErrNotFound): // the commit reports missing objects
			return err
		}
	}
	return nil
}

// concerns reports whether an object was deleted, or its owner was.
func (w *deletionWaiter) concerns(o meta.Object) bool {
	uid, deleted := w.uids[o.Key()]
	owner := o.Meta().Owner
	ownerUID, orphan := w.uids[meta.Key{Kind: owner.Kind, Name: owner.Name}]
	return deleted && uid == o.Meta().UID || orphan && ownerUID == owner.UID
}

// wait returns when all of them are gone.
func (w *deletionWaiter) wait(ctx context.Context, p *program, s *client.Store, most time.Duration) error {
	if w.uids == nil {
		return nil
	}
	kinds := append(collect(kindsOf(w.keys), nameOfKind), v1.TaskKind.Name)
	timed, cancel := context.WithTimeout(ctx, most)
	defer cancel()
	err := watchState(p, timed, s.Only(kinds...), w.update, w.check)
	switch {
	case errors.Is(err, errDone):
		return nil
	case timedOut(ctx, timed, err):
		left := commaList(slices.SortedFunc(maps.Keys(w.remaining), byKey), func(key meta.Key) string { return refName(key.Kind, key.Name) })
		return &exitError{err: fmt.Errorf("not gone after %s: %s", most, left), code: codeTimeout}
	}
	return err
}

func (w *deletionWaiter) update(key meta.Key, o meta.Object) {
	delete(w.remaining, key)
	if o != nil && w.concerns(o) {
		w.remaining[key] = true
	}
}

func (w *deletionWaiter) check() error {
	if len(w.remaining) == 0 {
		return errDone
	}
	return nil
}
