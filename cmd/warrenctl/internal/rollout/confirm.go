package rollout

import (
	"errors"
	"fmt"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/manifest"
)

// ConfirmCommand returns the verb confirm.
func ConfirmCommand(p *ctl.Program) *cli.Command {
	return &cli.Command{
		Name: "confirm", Usage: "confirm a change that was applied with --confirm", ArgsUsage: "[NAME...]",
		Description: "Without a name, this confirms the only pending change. Unconfirmed changes are undone: warrenctl help updates",
		Flags:       []cli.Flag{&cli.BoolFlag{Name: "undo", Usage: "undo the change now"}},
		Action: p.Connected(func(p *ctl.Program, c *cli.Context, s *client.Store) error {
			keys, err := resource.KeysOfKind(v1.TrialKind, "a trial; see warrenctl get trials", c.Args().Slice()...)
			if err != nil {
				return err
			}
			if len(keys) == 0 {
				all, _, err := s.Only(v1.TrialKind.Name).List(c.Context)
				if err != nil {
					return err
				}
				if keys, err = onlyOpenTrial(all); err != nil {
					return err
				}
			}
			decision, word := v1.TrialKeep, "confirmed"
			if c.Bool("undo") {
				decision, word = v1.TrialUndo, "is being undone"
			}
			return resource.Modify(p, c.Context, s, keys, func(o meta.Object) (string, error) {
				t := o.(*v1.Trial)
				if t.Status.Phase != "" {
					return "", &ctl.ExitError{Err: fmt.Errorf("trial/%s has ended: %s", t.Metadata.Name, t.Status.Message), Code: ctl.CodeNegative}
				}
				t.Spec.Decision = decision
				return word, nil
			})
		}),
	}
}

// onlyOpenTrial returns the open trial if there is exactly one.
func onlyOpenTrial(all []meta.Object) ([]meta.Key, error) {
	var open []meta.Key
	for _, o := range all {
		if t, ok := o.(*v1.Trial); ok && t.Status.Phase == "" && t.Spec.Decision == "" {
			open = append(open, t.Key())
		}
	}
	switch len(open) {
	case 0:
		return nil, &ctl.ExitError{Err: errors.New("no change needs confirmation"), Code: ctl.CodeNegative, Hint: "warrenctl get trials -o wide"}
	case 1:
		return open, nil
	}
	return nil, ctl.Usagef("several changes are unconfirmed: %s", ctl.CommaList(open, func(key meta.Key) string { return key.Name }))
}

// PrintTrial says how to keep the change.
func PrintTrial(p *ctl.Program, plan manifest.Plan) {
	if t := plan.Trial; t != nil {
		p.Printf("%s created\n", ctl.RefName(t.Key().Kind, t.Metadata.Name))
		p.Note("this change is undone in %s unless you run: warrenctl confirm %s", t.Spec.Within, t.Metadata.Name)
	}
}
