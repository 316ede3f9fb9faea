package manifest

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

// Finding is a consequence of a plan that its author probably does not expect. It does not prevent the plan.
type Finding struct {
	Reason FindingReason `json:"reason"`
	// Object is unset if the finding is about several objects.
	Object meta.Key `json:"object,omitzero"`
	// Message is for users, and may change between releases.
	Message string `json:"message"`
}

// Line returns the message as a single line.
func (f Finding) Line() string {
	return strings.NewReplacer(":\n  ", ": ", "\n  ", "; ", "\n", "; ").Replace(f.Message)
}

// ListsGrants reports whether the finding lists missing permissions or settings.
func (f Finding) ListsGrants() bool { return f.Reason == GrantMissing || f.Reason == HostPathRefused }

// FindingReason is the type of a Finding.
type FindingReason string

// The reasons of findings. The help topic api describes them.
const (
	DataAbandoned      FindingReason = "DataAbandoned"
	DataCovered        FindingReason = "DataCovered"
	DataHidden         FindingReason = "DataHidden"
	DataOnDownNode     FindingReason = "DataOnDownNode"
	DefinitionKept     FindingReason = "DefinitionKept"
	GrantMissing       FindingReason = "GrantMissing"
	GrantRevoked       FindingReason = "GrantRevoked"
	HostPathRefused    FindingReason = "HostPathRefused"
	JobFailed          FindingReason = "JobFailed"
	KeyMissing         FindingReason = "KeyMissing"
	NoTakeover         FindingReason = "NoTakeover"
	NotUndone          FindingReason = "NotUndone"
	PlainStorage       FindingReason = "PlainStorage"
	PortKept           FindingReason = "PortKept"
	ReferenceBroken    FindingReason = "ReferenceBroken"
	RejectedRevision   FindingReason = "RejectedRevision"
	RequirementRemoved FindingReason = "RequirementRemoved"
	RevertedBySource   FindingReason = "RevertedBySource"
	RouteInterrupted   FindingReason = "RouteInterrupted"
	RouteOpened        FindingReason = "RouteOpened"
	ScheduleRemoved    FindingReason = "ScheduleRemoved"
	SchemaMismatch     FindingReason = "SchemaMismatch"
	SecondWriter       FindingReason = "SecondWriter"
	SeedUnused         FindingReason = "SeedUnused"
	ServiceMissing     FindingReason = "ServiceMissing"
	SingleWriter       FindingReason = "SingleWriter"
	UpgradeUndone      FindingReason = "UpgradeUndone"
	VariableUnfilled   FindingReason = "VariableUnfilled"
	VersionKept        FindingReason = "VersionKept"
)

// State returns the objects of a kind as they are before a plan is committed, sorted by name.
type State func(*meta.Kind) []meta.Object

// StateOf returns a State that lists each kind once, when it is first needed. A kind that cannot be read has no
// objects: a change does not fail for want of a warning.
func StateOf(ctx context.Context, in store.Store) State {
	listed := map[*meta.Kind][]meta.Object{}
	return func(kind *meta.Kind) []meta.Object {
		if _, ok := listed[kind]; !ok {
			listed[kind], _ = ListKinds(ctx, in, kind.Name)
		}
		return listed[kind]
	}
}

// ListKinds returns the objects of some kinds. It skips damaged ones, which are reported elsewhere.
func ListKinds(ctx context.Context, in store.Store, kinds ...string) (objects []meta.Object, err error) {
	all, _, err := store.ListRaw(ctx, in, kinds...)
	for _, raw := range all {
		if o, err := v1.Kinds.Decode(raw.JSON); err == nil {
			objects = append(objects, o)
		}
	}
	return objects, err
}

// Check returns the findings about a plan that was made with some options. It depends only on its arguments.
func Check(plan Plan, o Options, before State) []Finding {
	o.Documents = nil // so that all is a finding
	findings, _ := check(plan, o, before)
	return findings
}

// check is Check, and also returns the mistakes in the documents of the options.
func check(plan Plan, o Options, before State) ([]Finding, error) {
	c := newChecker(plan, before)
	c.missingKeys(o.Documents)
	c.references()
	c.routes()
	c.outlastsTrial(o)
	c.abandonedVolumes(o)
	c.forgottenWriters(o)
	c.rejectedRevisions()
	c.failedJobs()
	c.keptDefinitions(o)
	c.removedRequirements(o)
	c.grants(o.Asked)
	for _, step := range plan.Steps {
		if step.writes() {
			c.data(step)
			c.hiddenChanges(step)
			c.stricterSchema(step)
		}
	}
	c.standbys()
	c.unusedSeeds()
	c.changedNetworks()
	c.confinedOthers(plan)
	c.unboundFences()
	c.closedRanges()
	c.widerAccess()
	c.upgrade()
	return c.findings, c.mistakes.err()
}

type checker struct {
	before   State
	steps    []Step
	byKey    map[meta.Key]Step
	findings []Finding
	mistakes Problems
}

func newChecker(plan Plan, before State) *checker {
	c := &checker{before: before, steps: plan.Steps, byKey: map[meta.Key]Step{}}
	for _, step := range plan.Steps {
		c.byKey[step.Key] = step
	}
	return c
}

func (c *checker) add(reason FindingReason, about meta.Key, format string, args ...any) {
	c.findings = append(c.findings, Finding{Reason: reason, Object: about, Message: fmt.Sprintf(format, args...)})
}

// addAbout adds a finding that begins with the name of its object, unless it is there already.
func (c *checker) addAbout(reason FindingReason, about meta.Key, format string, args ...any) {
	f := Finding{Reason: reason, Object: about, Message: refName(about) + ": " + fmt.Sprintf(format, args...)}
	if !slices.Contains(c.findings, f) {
		c.findings = append(c.findings, f)
	}
}

func (c *checker) plans(key meta.Key) bool {
	_, ok := c.byKey[key]
	return ok
}

// planned returns the objects of the plan that exist after it.
func (c *checker) planned() (objects []meta.Object) {
	for _, step := range c.steps {
		if step.To != nil {
			objects = append(objects, step.To)
		}
	}
	return objects
}

// unplanned returns the objects of some kinds that users have written, and that the plan does not mention.
func (c *checker) unplanned(of ...*meta.Kind) (objects []meta.Object) {
	for _, kind := range of {
		for _, o := range c.before(kind) {
			if m := o.Meta(); !c.plans(o.Key()) && m.Deleted.IsZero() && m.Owner.Kind == "" {
				objects = append(objects, o)
			}
		}
	}
	return objects
}

// after returns an object as it is after the plan, or nil.
func (c *checker) after(kind *meta.Kind, name string) meta.Object {
	if step, ok := c.byKey[meta.Key{Kind: kind.Name, Name: name}]; ok {
		return step.To
	}
	for _, o := range c.before(kind) {
		if o.Meta().Name == name {
			return o
		}
	}
	return nil
}

func (s *Step) writes() bool { return s.Action == Created || s.Action == Configured }

// refName returns a key as users type it, like service/web.
func refName(key meta.Key) string { return strings.ToLower(key.String()) }

// failedJobs finds the jobs that have failed earlier and are not corrected: applying them runs nothing.
func (c *checker) failedJobs() {
	for _, step := range c.steps {
		from, was := step.From.(*v1.Job)
		to, is := step.To.(*v1.Job)
		if !was || !is {
			continue
		}
		applied := &v1.Job{Metadata: to.Metadata, Spec: to.Spec, Status: from.Status}
		if v1.JobResult(applied).Type == v1.ConditionFailed {
			c.add(JobFailed, step.Key, "job/%s has failed, and does not run again unless you delete it first", step.Key.Name)
		}
	}
}
