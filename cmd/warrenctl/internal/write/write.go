// Package write creates and changes objects for the verbs that need no file. It has their dry runs and their output, checks what the
// objects refer to, and waits for updates.
package write

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/printer"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/cmd/warrenctl/internal/rollout"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/store"
)

// ServerDryRun is the flag that --dry-run=server stands for.
const ServerDryRun = "server-dry-run"

// Flags returns the flags that New reads.
func Flags() []cli.Flag {
	return []cli.Flag{
		&cli.BoolFlag{Name: "dry-run", Usage: "change nothing; with -o yaml, print a manifest for apply"},
		&cli.BoolFlag{Name: ServerDryRun, Usage: "like --dry-run, but let the cluster validate the change; also written --dry-run=server"},
		&cli.StringFlag{Name: "output", Aliases: []string{"o"}, Usage: "yaml, json or name"},
	}
}

// Writer makes the one commit of a command.
type Writer struct {
	// DryRun is set if nothing is to be changed.
	DryRun bool
	// Silent prints no result, except in a dry run.
	Silent bool
	// Values, if set, is the Secret with the private values of the workload that Create makes, and is written with it.
	Values *v1.Secret

	p         *ctl.Program
	c         *cli.Context
	askServer bool // in a dry run
	output    string
	plan      manifest.Plan
}

// New reads the flags.
func New(p *ctl.Program, c *cli.Context) (*Writer, error) {
	w := &Writer{p: p, c: c, askServer: c.Bool(ServerDryRun), output: c.String("output")}
	w.DryRun = c.Bool("dry-run") || w.askServer
	if !slices.Contains([]string{"", "yaml", "json", "name"}, w.output) {
		return nil, ctl.Usagef("unknown output %q; use yaml, json or name", w.output)
	}
	return w, nil
}

// Create creates an object, and the volumes that it mounts if they do not exist. The hint is for an object that exists already. A dry
// run needs no cluster.
func (w *Writer) Create(o meta.Object, hint string) error {
	if err := validate(o); err != nil {
		return err
	}
	w.plan.Steps = []manifest.Step{{Key: o.Key(), Action: manifest.Created, To: o}}
	ops := []store.Op{store.CreateOp(o)}
	if w.Values != nil { // an earlier workload of that name may have left one
		w.plan.Steps = append(creations([]meta.Object{w.Values}), w.plan.Steps...)
		ops = append(ops, store.Op{Verb: store.Put, Key: w.Values.Key(), Object: w.Values, Guard: store.Any})
	}
	if w.DryRun && !w.askServer {
		volumes := newVolumes(w.plan.Steps)
		if w.plan.Steps = append(creations(volumes), w.plan.Steps...); len(volumes) > 0 {
			w.p.Note("note: this assumes that %s is new, and apply would reset the settings of an existing volume; --dry-run=server checks that",
				ctl.CommaList(volumes, refOf))
		}
		return w.print("")
	}
	s, err := w.p.Client(w.c)
	if err != nil {
		return err
	}
	exists := ctl.WithHint(fmt.Errorf("%s already exists", refOf(o)), "%s", hint)
	if _, err := s.Get(w.c.Context, o.Key()); err == nil {
		return exists
	}
	var conflict *store.ConflictError
	if err := w.commit(w.c.Context, s, ops...); errors.As(err, &conflict) && conflict.Key == o.Key() {
		return exists
	} else if err != nil {
		return err
	}
	return w.finish(s, "")
}

// Change changes objects, all or none. change modifies a copy, and is called again if somebody else has changed the object meanwhile.
// done is printed after the name of each object that has changed.
func (w *Writer) Change(s *client.Store, keys []meta.Key, done string, change func(meta.Object) error) error {
	_, _, err := resource.ModifySilently(w.c.Context, committer{s, w}, keys, func(o meta.Object) (string, error) {
		if o.Key() == keys[0] { // an attempt begins
			w.plan.Steps = nil
		}
		step := manifest.Step{Key: o.Key(), Action: manifest.Configured, From: o.Clone(), To: o}
		if !o.Meta().Deleted.IsZero() {
			return "", fmt.Errorf("%s is being deleted", refOf(o))
		}
		if err := change(o); err != nil {
			return "", err
		}
		if meta.SetInputDefaults(o); resource.Unchanged(step.From, o) {
			step.Action = manifest.Unchanged
		}
		w.plan.Steps = append(w.plan.Steps, step)
		return done, validate(o)
	})
	if err != nil {
		return err
	}
	return w.finish(s, done)
}

// Delete deletes objects, all or none.
func (w *Writer) Delete(s *client.Store, keys []meta.Key) error {
	var ops []store.Op
	var missing []error
	for _, key := range keys {
		if slices.ContainsFunc(ops, func(op store.Op) bool { return op.Key == key }) {
			continue
		}
		o, err := s.Get(w.c.Context, key)
		missing = append(missing, ctl.ObjectError(key, err))
		ops = append(ops, resource.DeleteOp(key))
		w.plan.Steps = append(w.plan.Steps, manifest.Step{Key: key, Action: manifest.Deleted, From: o})
	}
	if err := errors.Join(missing...); err != nil {
		return err
	}
	w.plan.Findings = resource.CheckDeletion(w.c.Context, s, keys)
	if err := w.send(w.c.Context, s, ops); err != nil {
		return err
	}
	return w.finish(s, "")
}

// committer passes the commit of resource.ModifySilently to a Writer.
type committer struct {
	*client.Store
	w *Writer
}

// Commit implements store.Store.
func (c committer) Commit(ctx context.Context, ops ...store.Op) (store.Revision, error) {
	return 0, c.w.commit(ctx, c.Store, ops...)
}

// commit checks the plan against the cluster, adds missing volumes to it, and commits unless this is a dry run.
func (w *Writer) commit(ctx context.Context, s *client.Store, ops ...store.Op) error {
	volumes, err := missingVolumes(ctx, s, w.plan.Steps)
	if err != nil {
		return err
	}
	for _, step := range w.plan.Steps {
		if err := checkSources(ctx, s, step); err != nil {
			return err
		}
		if err := w.checkOnServer(ctx, s, step); err != nil {
			return err
		}
	}
	w.plan.Steps = append(creations(volumes), w.plan.Steps...)
	w.plan.Findings = resource.Check(ctx, s, w.plan.Steps)
	return w.send(ctx, s, append(ctl.Collect(volumes, store.CreateOp), ops...))
}

// checkOnServer asks what the cluster would store, if the user wants that or a field could get lost.
func (w *Writer) checkOnServer(ctx context.Context, s *client.Store, step manifest.Step) error {
	if step.Action == manifest.Unchanged {
		return nil
	}
	if w.askServer {
		if _, err := s.Preview(ctx, step.To); err != nil {
			return err
		}
	}
	return CheckRelease(ctx, s, step.To)
}

// send makes the commit, or has it checked in a dry run.
func (w *Writer) send(ctx context.Context, s *client.Store, ops []store.Op) error {
	printsManifest := w.output == "yaml" || w.output == "json"
	if w.DryRun && !w.askServer && printsManifest { // it may be meant for another cluster
		return nil
	}
	return resource.Commit(w.p, ctx, s, w.DryRun, ops...)
}

func creations(objects []meta.Object) []manifest.Step {
	return ctl.Collect(objects, func(o meta.Object) manifest.Step {
		return manifest.Step{Key: o.Key(), Action: manifest.Created, To: o}
	})
}

// finish prints the result and the warnings about it.
func (w *Writer) finish(s *client.Store, done string) error {
	for i, step := range w.plan.Steps { // only a dry run prints the values of a Secret
		if step.Key.Kind == v1.SecretKind.Name && step.To != nil && !w.DryRun {
			var err error
			if w.plan.Steps[i].To, err = s.Get(w.c.Context, step.Key); err != nil {
				return fmt.Errorf("%s was written, but cannot be read: %w", refOf(step.To), err)
			}
		}
	}
	err := w.print(done)
	resource.Warn(w.p, w.plan.Findings)
	warnManaged(w.p, w.c.Context, s, w.plan.Steps)
	return err
}

func (w *Writer) print(done string) error {
	if w.Silent && !w.DryRun {
		return nil
	}
	var objects []meta.Object
	for _, step := range w.plan.Steps {
		o, name := step.To, ctl.RefName(step.Key.Kind, step.Key.Name)
		if o == nil {
			o = step.From
		}
		objects = append(objects, manifest.UserPart(o))
		switch dry := ctl.When(w.DryRun, resource.DryRunSuffix); {
		case w.output == "name":
			w.p.Printf("%s\n", name)
		case w.output == "" && step.Action == manifest.Configured:
			w.p.Printf("%s %s%s\n", name, done, dry)
		case w.output == "":
			w.p.Printf("%s %s%s\n", name, step.Action, dry)
		}
	}
	if w.output == "yaml" || w.output == "json" {
		return printer.Objects(w.p, w.output, objects, len(objects) == 1)
	}
	return nil
}

// Wait waits until the services that were written are up to date. quiet leaves out the progress.
func (w *Writer) Wait(quiet bool) error {
	if w.DryRun {
		return nil
	}
	if was := w.p.Err; quiet {
		w.p.Err = io.Discard
		defer func() { w.p.Err = was }()
	}
	return rollout.Await(w.p, w.c.Context, w.p.Conn, w.plan, ctl.TimeoutOf(w.c), w.c.Bool("proven"))
}

func refOf(o meta.Object) string { return ctl.RefName(o.Key().Kind, o.Key().Name) }
