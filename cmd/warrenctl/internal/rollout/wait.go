package rollout

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/get"
	"warren.io/warren/cmd/warrenctl/internal/jobs"
	"warren.io/warren/cmd/warrenctl/internal/jsonpath"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/cmd/warrenctl/internal/upgrades"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/explain/rollouts"
	"warren.io/warren/runtime/policy/health"
)

// WaitCommand returns the verb wait.
func WaitCommand(p *ctl.Program) *cli.Command {
	return &cli.Command{
		Name: "wait", Usage: "wait for a condition", ArgsUsage: "KIND/NAME... | KIND NAME... | KIND -l SELECTOR|--all --for WHAT",
		Description: "WHAT is one of\n  condition=TYPE[=STATUS]      such as condition=Available or condition=Available=False\n" +
			"  delete                       until they are deleted\n  jsonpath={PATH}[=VALUE]      such as jsonpath={.status.ready}=3; without a value: until the field is set\n" +
			"A gitsource, bundle or set is Applied, and then Healthy, only if its newest commit or bundle is: not after a rollback.\n" +
			"--proven takes the place of --for, for these and for services.\n" +
			"Exit code 0 means that all objects meet the condition, 4 a timeout, 3 that one of them was deleted, that a job has finished\n" +
			"with another result or, with --timeout 0, that the condition is not met now.",
		Flags: append(resource.SelectionFlags(),
			&cli.StringFlag{Name: "for", Usage: "condition=TYPE[=STATUS], delete or jsonpath={PATH}[=VALUE]"},
			ctl.ProvenFlag(), ctl.TimeoutFlag(ctl.SinceProgress)),
		Action: func(c *cli.Context) error {
			x, err := resource.ParseSelectionIn(resource.CatalogOf(p, c), c, c.Args().Slice(), "warrenctl wait service/NAME --for condition=Available")
			if err != nil {
				return err
			}
			w := &conditionWaiter{p: p, done: map[meta.Key]bool{}, uids: map[meta.Key]int64{}, best: rollouts.BestProgress{}}
			if !c.Bool("proven") {
				w.test, err = parseWaitCondition(c.String("for"), x.Kinds())
			} else if c.IsSet("for") && !strings.EqualFold(c.String("for"), "condition=Healthy") {
				err = ctl.Usagef("--proven is a condition of its own; leave out --for")
			}
			if err != nil {
				return err
			}
			x.SkipDeleted = !w.test.deleted
			s, keys, err := x.Resolve(p, c)
			switch w.keys = keys; {
			case err != nil:
				return err
			case len(keys) == 0 && w.test.deleted:
				return nil
			case len(keys) == 0:
				return &ctl.ExitError{Code: ctl.CodeNegative}
			case c.Bool("proven"):
				return waitProven(p, c, s, keys)
			}
			return w.run(c.Context, s, ctl.TimeoutOf(c))
		},
	}
}

// waitCondition is the condition to wait for.
type waitCondition struct {
	deleted bool // it is met by deleted objects
	final   bool // it does not change any more once a job has finished
	// holds reports whether an object meets the condition, and describes its state.
	holds func(meta.Object, health.Input) (bool, string)
}

func parseWaitCondition(text string, kinds []*meta.Kind) (waitCondition, error) {
	what, rest, _ := strings.Cut(text, "=")
	switch {
	case text == "":
		return waitCondition{}, ctl.WithHint(ctl.Usagef("missing condition"),
			"--for condition=Available, --for delete or --for 'jsonpath={.status.ready}=3'")
	case text == "delete":
		return waitCondition{deleted: true, holds: func(meta.Object, health.Input) (bool, string) { return false, "it still exists" }}, nil
	case what == "condition" && rest != "":
		return conditionStatusIs(rest, kinds)
	case what == "jsonpath" && rest != "":
		return pathValueIs(rest, kinds)
	}
	return waitCondition{}, ctl.Usagef("invalid condition --for %s; use condition=TYPE[=STATUS], delete or jsonpath={PATH}[=VALUE]", text)
}

func conditionStatusIs(text string, kinds []*meta.Kind) (waitCondition, error) {
	name, status, given := strings.Cut(text, "=")
	want := string(meta.True)
	if given {
		want = status
	}
	for _, kind := range kinds {
		if resource.StoredName(kind) == v1.CustomResourceKind.Name { // its controller may set any
			continue
		}
		known, of := get.DescriptorOf(kind.Name).Conditions, strings.ToLower(kind.Name)
		i := slices.IndexFunc(known, func(k string) bool { return strings.EqualFold(k, name) })
		switch near := meta.Suggest(name, known); {
		case i >= 0:
			name = known[i]
		case len(known) == 0:
			return waitCondition{}, ctl.WithHint(ctl.Usagef("%s have no conditions", kind.Plural), "--for 'jsonpath={.status.ready}=true'")
		case near != "":
			return waitCondition{}, ctl.Usagef("a %s has no condition %q; did you mean %q?", of, name, near)
		default:
			return waitCondition{}, ctl.Usagef("a %s has no condition %q; it has %s", of, name, strings.Join(known, ", "))
		}
	}
	return waitCondition{final: true, holds: func(o meta.Object, in health.Input) (bool, string) {
		c, current := conditionOf(o, name, in)
		switch {
		case !current:
			return false, name + " is not known yet for the latest change"
		case c.Type == "":
			return false, name + " is not known yet"
		case c.Message != "":
			return strings.EqualFold(string(c.Status), want), fmt.Sprintf("%s is %s: %s", name, c.Status, c.Message)
		}
		return strings.EqualFold(string(c.Status), want), fmt.Sprintf("%s is %s", name, c.Status)
	}}, nil
}

// conditionOf returns a condition, and whether it is about the latest change of the object.
func conditionOf(o meta.Object, name string, in health.Input) (c meta.Condition, current bool) {
	if s, ok := health.StateOfSource(in, o); ok {
		return meta.Conditions{s.Applied, s.Healthy}.Find(name), s.Applied.Status != ""
	}
	c = resource.ConditionsOf(o).Find(name)
	switch o := o.(type) {
	case *v1.Upgrade:
		return upgrades.Condition(in, o, name), health.IsUpgradeObserved(o)
	case *v1.CustomResource:
		if i := slices.IndexFunc(o.Status.Conditions, func(c meta.Condition) bool { return strings.EqualFold(c.Type, name) }); i >= 0 {
			c = o.Status.Conditions[i]
		}
	case *v1.Task:
		return readyCondition(o), true
	case *v1.Job:
		if c.Type == "" { // a job has only those that are true
			c = meta.Condition{Type: name, Status: meta.False, Message: "it is " + v1.JobSummary(o)}
		}
		if o.Status.Finished() {
			return c, v1.JobResult(o).Type != "" // otherwise it is about to start over
		}
	}
	return c, resource.IsObserved(o)
}

// readyCondition returns the field ready of a task as a condition.
func readyCondition(t *v1.Task) meta.Condition {
	c := meta.Condition{Type: v1.ConditionReady, Status: meta.False, Message: v1.TaskProblem(t)}
	if t.Status.Ready {
		c.Status = meta.True
	}
	return c
}

func pathValueIs(text string, kinds []*meta.Kind) (waitCondition, error) {
	path, want, given := strings.Cut(text, "}=")
	if given {
		path += "}"
	} else if !strings.HasPrefix(text, "{") {
		path, want, given = strings.Cut(text, "=")
	}
	p, err := resource.ParsePath(path, ctl.Collect(kinds, resource.PathOutline))
	if err != nil {
		return waitCondition{}, ctl.Usagef("%v", err)
	}
	return waitCondition{holds: func(o meta.Object, _ health.Input) (bool, string) {
		found := p.Find(jsonpath.Of(v1.Unwrap(o)))
		is := jsonpath.Join(found, ",")
		if !given {
			return is != "", p.String() + " has no value"
		}
		return is == want, fmt.Sprintf("%s is %s", p, ctl.OrDash(is))
	}}, nil
}

// answerTimeout limits the time for an answer with --timeout 0.
const answerTimeout = 10 * time.Second

// conditionWaiter waits until objects meet a condition.
type conditionWaiter struct {
	p    *ctl.Program
	test waitCondition
	keys []meta.Key
	in   health.Input       // without a snapshot until the first list
	uids map[meta.Key]int64 // UIDs at the start
	done map[meta.Key]bool
	best rollouts.BestProgress
}

func (w *conditionWaiter) run(ctx context.Context, s *client.Store, most ctl.Timeout) error {
	now := most.Limit == 0
	timed, further, cancel := ctl.Timeout{Limit: cmp.Or(most.Limit, answerTimeout), Total: most.Total}.Context(ctx)
	defer cancel()
	err := resource.WatchInput(w.p, timed, s.Only(resource.KindsToWatch(w.keys)...), func(in health.Input) error {
		first := w.in.Snapshot == nil
		w.in = in
		if first {
			return w.takeFirst(now)
		}
		for _, key := range w.keys {
			if w.best.Improved(w.object(key)) {
				further()
			}
		}
		return w.check()
	})
	switch {
	case errors.Is(err, resource.ErrDone):
		return nil
	case ctl.TimedOut(ctx, timed, err):
		return &ctl.ExitError{Err: w.unmetError(" " + most.String()), Code: ctl.CodeTimeout, Hint: w.whyHint()}
	}
	return err
}

// object returns an object, or nil.
func (w *conditionWaiter) object(key meta.Key) (o meta.Object) {
	if w.in.Snapshot != nil {
		o, _ = w.in.Snapshot.Get(key)
	}
	return o
}

// takeFirst processes the first list. Objects must exist, unless the condition is their deletion.
func (w *conditionWaiter) takeFirst(now bool) error {
	var missing []error
	for _, key := range w.keys {
		if o := w.object(key); o != nil {
			w.uids[key] = o.Meta().UID
		} else if !w.test.deleted {
			missing = append(missing, ctl.NotFound(key))
		}
	}
	if err := errors.Join(missing...); err != nil {
		return err
	}
	err := w.check()
	if err == nil && now {
		return &ctl.ExitError{Err: w.unmetError(""), Code: ctl.CodeNegative, Hint: w.whyHint()}
	}
	return err
}

// check prints the objects that now meet the condition, once. It returns resource.ErrDone when all do.
func (w *conditionWaiter) check() error {
	for _, key := range w.keys {
		o := w.object(key)
		gone := o == nil || o.Meta().UID != w.uids[key] // an object with the same name is another one
		switch {
		case w.done[key]:
		case gone && !w.test.deleted:
			return &ctl.ExitError{Err: fmt.Errorf("%s was deleted", ctl.RefName(key.Kind, key.Name)), Code: ctl.CodeNegative}
		case gone:
			w.done[key] = true
			w.p.Printf("%s deleted\n", ctl.RefName(key.Kind, key.Name))
		default:
			if ok, _ := w.test.holds(o, w.in); ok {
				w.done[key] = true
				w.p.Printf("%s condition met\n", ctl.RefName(key.Kind, key.Name))
			} else if j, ok := o.(*v1.Job); ok && w.test.final && v1.JobResult(j).Type != "" {
				return jobs.ResultError(j)
			}
		}
	}
	return resource.DoneIf(len(w.unmet()) == 0)
}

// unmet returns the objects that have not met the condition yet.
func (w *conditionWaiter) unmet() []meta.Key {
	return slices.DeleteFunc(slices.Clone(w.keys), func(key meta.Key) bool { return w.done[key] })
}

// whyHint returns the command that explains the first object that does not meet the condition.
func (w *conditionWaiter) whyHint() string {
	if unmet := w.unmet(); len(unmet) > 0 {
		return resource.WhyHint(unmet[0])
	}
	return ""
}

// unmetError describes the objects that do not meet the condition.
func (w *conditionWaiter) unmetError(after string) error {
	var all []error
	for _, key := range w.unmet() {
		how := "no answer"
		if o := w.object(key); o != nil {
			_, how = w.test.holds(o, w.in)
		}
		all = append(all, fmt.Errorf("%s%s: %s", ctl.RefName(key.Kind, key.Name), after, ctl.Sanitize(how)))
	}
	return errors.Join(all...)
}
