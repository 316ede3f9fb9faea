// Package gitops has the verb gitops.
package gitops

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/policy/health"
)

// Command returns the verb gitops.
func Command(p *ctl.Program) *cli.Command {
	steer := func(name, usage string, change func(*v1.GitSource) (string, error)) *cli.Command {
		return &cli.Command{Name: name, Usage: usage, ArgsUsage: "NAME...", Action: func(c *cli.Context) error { return changeSources(p, c, change) }}
	}
	return &cli.Command{
		Name: "gitops", Usage: "show and control the git repositories that the cluster follows", ArgsUsage: "status|diff|sync|suspend|resume [NAME...]",
		Description: "Repositories are resources of kind GitSource: warrenctl help gitops",
		Subcommands: []*cli.Command{
			{Name: "status", Usage: "show the deployed commit of each repository, and problems", ArgsUsage: "[NAME...]",
				Action: p.Action(gitopsStatus)},
			{Name: "sync", Usage: "check the server now, and retry its commit if that has failed", ArgsUsage: "NAME...", Action: p.Action(gitopsSync),
				Flags: []cli.Flag{
					&cli.BoolFlag{Name: "force", Usage: "allow the next commit to delete more than half of the objects, or to abandon data"},
					&cli.BoolFlag{Name: "retry", Usage: "also retry the changes that have failed in earlier commits"},
					&cli.BoolFlag{Name: "wait", Usage: "wait until the latest commit on the server is healthy"},
					ctl.ProvenFlag(), ctl.TimeoutFlag(ctl.SinceProgress)},
				Description: "With --wait or --proven, exit code 3 means that the commit cannot be fetched, was refused or has failed."},
			{Name: "diff", Usage: "show what a repository would change in the cluster", ArgsUsage: "NAME",
				Flags: []cli.Flag{ctl.TimeoutFlag("how long to wait for the result")}, Action: p.Action(gitopsDiff),
				Description: "Exit code 3 means that there are changes, 0 that there are none. This also works while the source is suspended."},
			withOverride(p, steer("suspend", "stop following a repository for now, or override single objects", func(s *v1.GitSource) (string, error) {
				s.Metadata.Annotate(v1.AnnotationSuspended, "true")
				return "suspended", nil
			})),
			withRelease(p, steer("resume", "resume following a repository, or release single objects", func(s *v1.GitSource) (string, error) {
				s.Metadata.Annotate(v1.AnnotationSuspended, "")
				s.Spec.Suspend = false
				return "resumed", nil
			})),
		},
	}
}

func changeSources(p *ctl.Program, c *cli.Context, change func(*v1.GitSource) (string, error)) error {
	s, keys, err := parseSources(p, c)
	if err != nil {
		return err
	}
	if len(keys) == 0 {
		return ctl.WithHint(ctl.Usagef("%s: missing repository", c.Command.Name), "warrenctl get gitsources")
	}
	return resource.Modify(p, c.Context, s, keys, func(o meta.Object) (string, error) { return change(o.(*v1.GitSource)) })
}

func gitopsSync(p *ctl.Program, c *cli.Context) error {
	at := p.Now().UTC().Format(time.RFC3339Nano)
	if c.Bool("force") {
		at += v1.SyncForce
	}
	retryAt := ctl.When(c.Bool("retry"), at)
	before := map[string]string{} // the previous requests
	err := changeSources(p, c, func(s *v1.GitSource) (string, error) {
		if v1.IsSuspended(s) {
			return "", ctl.WithHint(fmt.Errorf("gitsource/%s is suspended", s.Metadata.Name), "warrenctl gitops resume %s", s.Metadata.Name)
		}
		before[s.Metadata.Name] = s.Metadata.Annotations[v1.AnnotationSyncAt]
		s.Metadata.Annotate(v1.AnnotationSyncAt, at)
		s.Metadata.Annotate(v1.AnnotationRetryAt, retryAt)
		return "syncing", nil
	})
	if err != nil || !c.Bool("wait") {
		return err
	}
	s, keys, err := parseSources(p, c)
	if err != nil {
		return err
	}
	requested := func(o meta.Object) bool { // a later request of somebody else is as good
		request := o.Meta().Annotations[v1.AnnotationSyncAt]
		return request == at || request != before[o.Meta().Name]
	}
	all := ctl.Collect(keys, func(key meta.Key) *resource.Deployment {
		return &resource.Deployment{Source: key, Requested: requested, Proven: c.Bool("proven")}
	})
	return resource.AwaitDeployments(p, c.Context, s, ctl.TimeoutOf(c), all...)
}

// parseSources returns the repositories in the arguments.
func parseSources(p *ctl.Program, c *cli.Context) (*client.Store, []meta.Key, error) {
	keys, err := resource.KeysOfKind(v1.GitSourceKind, "a gitsource", c.Args().Slice()...)
	if err != nil {
		return nil, nil, err
	}
	s, err := p.Client(c)
	return s, keys, err
}

func gitopsStatus(p *ctl.Program, c *cli.Context) error {
	s, keys, err := parseSources(p, c)
	if err != nil {
		return err
	}
	var all []*v1.GitSource
	if len(keys) == 0 {
		list, _, err := s.Only(v1.GitSourceKind.Name).List(c.Context)
		if err != nil {
			return err
		}
		all = resource.All[*v1.GitSource](list)
	}
	for _, key := range keys {
		o, err := s.Get(c.Context, key)
		if err != nil {
			return ctl.ObjectError(key, err)
		}
		all = append(all, o.(*v1.GitSource))
	}
	if len(all) == 0 {
		p.Printf("the cluster follows no repository; see warrenctl help gitops\n")
	}
	overrides := resource.Overrides(c.Context, s)
	for _, x := range all {
		printGitSource(p, x, resource.RunningProbation(c.Context, s, x.Key()))
		printOverrides(p, overrides, v1.GitSetPrefix+x.Metadata.Name)
	}
	if len(keys) == 0 {
		printOtherOverrides(p, overrides, all)
	}
	return nil
}

func printGitSource(p *ctl.Program, x *v1.GitSource, probation string) {
	st, is, runs := x.Status, x.Status.Conditions.Find(v1.ConditionApplied), x.Status.Conditions.Find(v1.ConditionHealthy)
	state := cmp.Or(is.Reason, "New")
	if v1.IsSuspended(x) {
		state = "Suspended"
	}
	p.Printf("%s  %s\n  %s %s\n", x.Metadata.Name, state, x.Spec.URL, x.Spec.Ref)
	if st.Applied != "" {
		p.Printf("  commit %s by %s: %s (%s)\n", v1.ShortCommit(st.Applied), st.Author, st.Subject, ctl.Plural(st.Objects, "object"))
	}
	for _, name := range meta.SortedKeys(st.Services) {
		p.Printf("  service %s: %s\n", name, st.Services[name])
	}
	if probation != "" {
		p.Printf("  %s\n", probation)
	}
	if st.Version != "" {
		p.Printf("  version %s\n", st.Version)
	}
	if st.Signer != "" {
		p.Printf("  signed by %s\n", st.Signer)
	}
	for _, remark := range resource.Remarks(is) {
		p.Printf("  %s\n", remark)
	}
	if is.Status == meta.False {
		p.Printf("  %s\n", strings.Join(ctl.Lines(is.Message), "\n  "))
		if slices.ContainsFunc(st.Failed, func(f v1.FailedRevision) bool { return f.Reason == is.Reason }) {
			p.Printf("  to retry it: warrenctl gitops sync %s --retry\n", x.Metadata.Name)
		}
	}
	if runs.Reason == health.ReasonRequirementMissing {
		p.Printf("  not healthy: %s\n", runs.Message)
	} else if runs.Status == meta.False && st.Revision != st.Healthy || health.IsSetback(runs) {
		p.Printf("  waiting for its services: %s\n", runs.Message)
	}
}

// gitopsDiff asks the leader for a comparison, because that has the repository.
func gitopsDiff(p *ctl.Program, c *cli.Context) error {
	s, keys, err := parseSources(p, c)
	if err != nil {
		return err
	}
	if len(keys) != 1 {
		return ctl.WithHint(ctl.Usagef("name one repository"), "warrenctl get gitsources")
	}
	at := p.Now().UTC().Format(time.RFC3339Nano)
	if err := resource.Annotate(c.Context, s, keys[0], v1.AnnotationCompareAt, at); err != nil {
		return err
	}
	most := ctl.TimeoutOf(c)
	timed, _, cancel := most.Context(c.Context)
	defer cancel()
	source, err := resource.WatchObject(p, timed, s, keys[0], func(x *v1.GitSource) bool {
		return x != nil && x.Status.Compared == at
	})
	switch {
	case ctl.TimedOut(c.Context, timed, err):
		return &ctl.ExitError{Err: fmt.Errorf("gitsource/%s %s: no result; is there a leader, and does the git server answer?", keys[0].Name,
			most.String()), Code: ctl.CodeTimeout,
			Hint: "warrenctl gitops status " + keys[0].Name}
	case !errors.Is(err, resource.ErrDone):
		return err
	case len(source.Status.Changes) == 0:
		return nil
	case strings.HasPrefix(source.Status.Changes[0], "! "):
		return errors.New(strings.TrimPrefix(source.Status.Changes[0], "! "))
	}
	p.Printf("%s\n", strings.Join(source.Status.Changes, "\n"))
	return &ctl.ExitError{Code: ctl.CodeNegative}
}
