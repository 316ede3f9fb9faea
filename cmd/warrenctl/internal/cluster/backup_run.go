package cluster

import (
	"crypto/rand"
	"errors"
	"fmt"
	"slices"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/explain/why"
	"warren.io/warren/runtime/policy/health"
)

func runBackupCommand(p *ctl.Program) *cli.Command {
	return &cli.Command{
		Name: "run", Usage: "back up the site to a BackupTarget now, and wait for it", ArgsUsage: "TARGET",
		Description: "The nodes make the backups, and go on if this command ends. What has not changed gets no new backup.",
		Flags: []cli.Flag{
			&cli.DurationFlag{Name: "timeout", Usage: ctl.InTotal, DefaultText: "no limit"},
			&cli.BoolFlag{Name: "accept-loss", Usage: "stop reporting the backups that have vanished so far, and those of other clusters"},
		},
		Action: p.Action(runBackup),
	}
}

func runBackup(p *ctl.Program, c *cli.Context) error {
	keys, err := resource.KeysOfKind(v1.BackupTargetKind, "a backup target", c.Args().Slice()...)
	if err != nil {
		return err
	}
	if len(keys) != 1 {
		return ctl.WithHint(ctl.Usagef("name one backup target"), "warrenctl get backuptargets")
	}
	s, err := p.Client(c)
	if err != nil {
		return err
	}
	request := rand.Text()
	if c.Bool("accept-loss") {
		request = health.AcceptLossPrefix + request
	}
	if err := resource.Annotate(c.Context, s, keys[0], v1.AnnotationBackupAt, request); err != nil {
		return err
	}
	// A first backup can take days.
	most, timed := ctl.TimeoutOf(c), c.Context
	if c.IsSet("timeout") {
		var cancel func()
		timed, _, cancel = most.Context(c.Context)
		defer cancel()
	}
	run := backupRun{p: p, target: keys[0], ended: map[string]bool{}}
	kinds := []string{v1.BackupTargetKind.Name, v1.BackupSeriesKind.Name, v1.VolumeKind.Name, v1.NodeKind.Name,
		v1.ServiceKind.Name, v1.TaskKind.Name}
	switch err := resource.WatchInput(p, timed, s.Only(kinds...), run.check); {
	case ctl.TimedOut(c.Context, timed, err):
		return run.exit(ctl.CodeTimeout, "the backups are not complete yet, and go on")
	case !errors.Is(err, resource.ErrDone):
		return err
	}
	return nil
}

// backupRun follows the series of a target until each has answered the latest request, or cannot.
type backupRun struct {
	p      *ctl.Program
	target meta.Key
	ended  map[string]bool
	failed int
}

func (r *backupRun) exit(code int, message string) error {
	err := fmt.Errorf("%s: %s", ctl.RefName(r.target.Kind, r.target.Name), ctl.Sanitize(message))
	return &ctl.ExitError{Err: err, Code: code, Hint: resource.WhyHint(r.target)}
}

func (r *backupRun) check(in health.Input) error {
	o, exists := in.Snapshot.Get(r.target)
	if !exists {
		return r.exit(ctl.CodeNegative, "it was deleted")
	}
	t := o.(*v1.BackupTarget)
	if t.Status.Request != t.Metadata.Annotations[v1.AnnotationBackupAt] {
		return nil
	}
	if accepted := t.Status.Conditions.Find(v1.ConditionBackupAccepted); accepted.Status == meta.False {
		return r.exit(ctl.CodeNegative, accepted.Message)
	}
	all := health.BackupSeriesOf(in, t)
	for _, s := range all {
		stalled, answered := health.BackupStalled(in, s), s.Status.Request == s.Spec.Request
		if r.ended[s.Metadata.Name] || !stalled && !answered {
			continue
		}
		r.ended[s.Metadata.Name] = true
		if stalled || s.Status.Conditions.Find(v1.ConditionBackedUp).Status != meta.True {
			r.failed++
		}
		r.p.Printf("%s: %s\n", s.Spec.Subject(), ctl.Sanitize(why.DescribeBackups(in, s)))
	}
	switch {
	case slices.ContainsFunc(all, func(s *v1.BackupSeries) bool { return !r.ended[s.Metadata.Name] }):
		return nil
	case r.failed > 0:
		return r.exit(ctl.CodeNegative, fmt.Sprintf("%d of %d backups were not made", r.failed, len(r.ended)))
	}
	if lack := in.AssessCompleteness(t); lack.Reason != "" {
		return r.exit(ctl.CodeNegative, "the backups are made, but "+lack.Message)
	}
	r.p.Printf("%s is up to date\n", ctl.RefName(r.target.Kind, r.target.Name))
	return resource.ErrDone
}
