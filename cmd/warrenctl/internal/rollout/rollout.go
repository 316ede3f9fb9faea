// Package rollout has the verbs that start, follow and end updates: rollout, restart, confirm and wait.
package rollout

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/images"
	"warren.io/warren/cmd/warrenctl/internal/printer"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/explain/rollouts"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/policy/imagechoice"
	"warren.io/warren/runtime/store"
)

// Command returns the verb rollout.
func Command(p *ctl.Program) *cli.Command {
	steer := func(name, usage string, more []cli.Flag, change func(*cli.Context, *v1.Service) (string, error)) *cli.Command {
		return &cli.Command{Name: name, Usage: usage, ArgsUsage: "service/NAME...", Flags: more, Action: func(c *cli.Context) error {
			s, keys, err := rolloutSelection(p, c)
			if err != nil {
				return err
			}
			return resource.Modify(p, c.Context, s, keys, func(o meta.Object) (string, error) { return change(c, o.(*v1.Service)) })
		}}
	}
	undo := []cli.Flag{&cli.Int64Flag{Name: "to", Aliases: []string{"to-revision"}, Usage: "`REVISION` to return to (default: the last good one)"},
		&cli.BoolFlag{Name: "with-sources", Usage: "also return to the versions of Secrets and Configs that the revision had"},
		&cli.BoolFlag{Name: "wait", Usage: "wait until all tasks are up to date"},
		YesFlag(), ctl.ProvenFlag(), ctl.TimeoutFlag(ctl.SinceProgress)}
	return &cli.Command{
		Name: "rollout", Usage: "watch, control and undo updates of services", ArgsUsage: "status|history|undo|pause|resume|restart|promote|abort service/NAME",
		Description: "spec.update of the service configures its updates: warrenctl explain service.update",
		Subcommands: []*cli.Command{
			{Name: "status", Usage: "wait until an update is complete", ArgsUsage: "service/NAME...",
				Flags: []cli.Flag{ctl.ProvenFlag(), ctl.TimeoutFlag(ctl.SinceProgress)}, Action: p.Action(rolloutStatus),
				Description: "Exit code 0 means that it is complete, 3 that it failed or was rolled back, 4 that it timed out."},
			{Name: "history", Usage: "list the revisions of a service", ArgsUsage: "service/NAME", Action: p.Action(rolloutHistory)},
			{Name: "undo", Usage: "return to an earlier revision", ArgsUsage: "service/NAME", Flags: undo, Action: p.Action(rolloutUndo),
				Description: "This restores the task template, including the exact image. Everything outside the template, such as replicas and ports, stays\n" +
					"as it is. With --with-sources, or if nothing else differs, the tasks also get the Secrets and Configs as they were, until the\n" +
					"service is applied again or these change. Otherwise those that have changed since are listed.\n" + UndoHelp},
			steer("pause", "stop replacing tasks for now", nil, func(_ *cli.Context, s *v1.Service) (string, error) {
				s.Metadata.Annotate(v1.AnnotationPaused, "true")
				return "paused", nil
			}),
			steer("resume", "continue after pause", nil, func(_ *cli.Context, s *v1.Service) (string, error) {
				s.Metadata.Annotate(v1.AnnotationPaused, "")
				return "resumed", nil
			}),
			restartCommand(p, true),
			steer("promote", "complete the current step of a canary update", []cli.Flag{&cli.BoolFlag{Name: "full", Usage: "complete all remaining steps"}}, promoteRollout),
			steer("abort", "cancel and undo the current update", nil, abortRollout),
		},
	}
}

// rolloutSelection returns the services in the arguments.
func rolloutSelection(p *ctl.Program, c *cli.Context) (*client.Store, []meta.Key, error) {
	example := fmt.Sprintf("warrenctl rollout %s service/NAME", c.Command.Name)
	x, err := resource.ParseSelection(c, c.Args().Slice(), example)
	if err != nil {
		return nil, nil, err
	}
	for _, k := range x.Kinds() {
		if k != v1.ServiceKind {
			return nil, nil, ctl.WithHint(ctl.Usagef("a %s has no rollouts; use a service", strings.ToLower(k.Name)), "%s", example)
		}
	}
	return x.Resolve(p, c)
}

func rolloutStatus(p *ctl.Program, c *cli.Context) error {
	s, keys, err := rolloutSelection(p, c)
	if err != nil {
		return err
	}
	return awaitRollouts(p, c, s, keys)
}

func awaitRollouts(p *ctl.Program, c *cli.Context, s *client.Store, keys []meta.Key) error {
	w := newRolloutWaiter(p, keys, rollouts.LookUpIn(c.Context, s, v1.ConfigKind.Name)) // viewers cannot read Secrets
	return w.Proving(c.Bool("proven")).Run(c.Context, WatchServices(s), ctl.TimeoutOf(c))
}

// listRevisions returns the revisions of a service, newest first.
func listRevisions(ctx context.Context, s *client.Store, name string) ([]*v1.Revision, error) {
	all, _, err := s.Only(v1.RevisionKind.Name).List(ctx)
	return manifest.RevisionsOf(name, all), err
}

func rolloutHistory(p *ctl.Program, c *cli.Context) error {
	s, keys, err := rolloutSelection(p, c)
	if err != nil {
		return err
	}
	for _, key := range keys {
		o, err := s.Get(c.Context, key)
		if err != nil {
			return ctl.ObjectError(key, err)
		}
		all, err := listRevisions(c.Context, s, key.Name)
		if err != nil {
			return err
		}
		if len(all) == 0 {
			p.Printf("%s has only one revision\n", ctl.RefName(key.Kind, key.Name))
			continue
		}
		images, _ := listImages(c.Context, s) // without them no image counts as gone
		historyTable(o.(*v1.Service), all, images, p.Now()).Print(p.Out)
		printLastLines(c.Context, p, s, o.(*v1.Service), all)
	}
	return nil
}

func historyTable(s *v1.Service, all []*v1.Revision, images []meta.Object, now time.Time) printer.Table {
	rows := printer.Table{{"REVISION", "STATE", "AGE", "IMAGE", "CAUSE"}}
	for _, r := range all {
		state, cause := v1.RevisionState(r), cmp.Or(r.Spec.Cause, "-")
		if r.Spec.Hash == s.Status.Image.Template {
			if ro := s.Status.Rollout; ro != nil && ro.Probation {
				state += ",Probation"
			}
			state += ",Runs"
		}
		state += ctl.When(imagechoice.CheckRevision(r, images) != nil, ",ImageGone")
		cause += ctl.When(r.Status.Failure != "", "; rolled back: "+r.Status.Failure)
		rows = append(rows, []string{fmt.Sprint(r.Spec.Number), state, v1.Age(r.Metadata.Created, now), r.Spec.Template.Image, cause})
	}
	return rows
}

// activeRollout returns the update that is in progress.
func activeRollout(s *v1.Service) (*v1.Rollout, error) {
	r := s.Status.Rollout
	if r == nil || r.Phase == v1.RolloutComplete || r.Phase == v1.RolledBack || s.Status.ObservedGeneration < s.Metadata.Generation {
		return nil, &ctl.ExitError{Err: fmt.Errorf("%s is not being updated", ctl.RefName(s.Kind, s.Metadata.Name)), Code: ctl.CodeNegative,
			Hint: "warrenctl rollout undo service/" + s.Metadata.Name}
	}
	return r, nil
}

func promoteRollout(c *cli.Context, s *v1.Service) (string, error) {
	r, err := activeRollout(s)
	if err != nil {
		return "", err
	}
	steps := len(s.Spec.EffectiveUpdate().Steps)
	if r.Step >= steps {
		return "", &ctl.ExitError{Err: fmt.Errorf("%s is not at a step of a canary update", ctl.RefName(s.Kind, s.Metadata.Name)),
			Code: ctl.CodeNegative}
	}
	next := r.Step + 1
	if c.Bool("full") {
		next = steps
	}
	s.Metadata.Annotate(v1.AnnotationPromoted, fmt.Sprintf("%s %d", r.Name(), next))
	return fmt.Sprintf("completes step %d of %d", next, steps), nil
}

func abortRollout(_ *cli.Context, s *v1.Service) (string, error) {
	r, err := activeRollout(s)
	if err != nil {
		return "", err
	}
	s.Metadata.Annotate(v1.AnnotationAborted, r.Name())
	return fmt.Sprintf("undoes revision %d", r.Revision), nil
}

// followPulls adds the progress of image pulls to the output until the returned function is called. Nodes that do not support
// this, or do not answer, are ignored.
func (w *Waiter) followPulls(ctx context.Context, s host.Pulls) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() {
		for {
			err := s.WatchPulls(ctx, w.setPulls)
			if ctx.Err() != nil || !errors.Is(err, store.ErrUnavailable) {
				return
			}
			_ = ctl.Sleep(ctx, time.Second)
		}
	})
	return func() {
		cancel()
		running.Wait()
	}
}

// setPulls updates the progress of pulls.
func (w *Waiter) setPulls(all []host.Pull) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.pulls = all
	if w.HasListed() {
		w.draw()
	}
	return nil
}

// pullText returns the images that a service waits for, with numbers on a terminal, where lines can be overwritten.
func (w *Waiter) pullText(s *v1.Service) string {
	text, seen := "", map[string]bool{}
	for _, t := range w.TasksOf(s.Metadata.Name) {
		u, ok := images.FindPull(w.pulls, t.Spec.Image)
		if !ok || t.Status.Phase != v1.TaskPreparing || seen[t.Spec.Image] {
			continue
		}
		seen[t.Spec.Image] = true
		if w.p.Interactive {
			first, rest, _ := strings.Cut(images.PullStatus(u), " ")
			text += strings.TrimRight(", "+strings.ToLower(first)+" "+t.Spec.Image+" "+rest, " ")
			continue
		}
		text += ", pulling " + t.Spec.Image
	}
	return ctl.When(text != "", ctl.Sanitize(text))
}
