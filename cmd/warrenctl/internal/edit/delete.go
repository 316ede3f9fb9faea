package edit

import (
	"errors"
	"slices"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/store"
)

// DeleteCommand returns the verb delete.
func DeleteCommand(p *ctl.Program) *cli.Command {
	return &cli.Command{
		Name: "delete", Usage: "delete resources, all or none", ArgsUsage: "KIND/NAME... | KIND NAME... | KIND -l SELECTOR|--all | -f FILE|DIR|-",
		Description: "Deleting a service stops its tasks. A deleted task is replaced by its service.\n" +
			"Objects in files that do not exist are skipped. If none of them exists, that is an error, except with --ignore-not-found.",
		Flags: slices.Concat(resource.SelectionFlags(), ctl.FileFlags(), []cli.Flag{
			&cli.BoolFlag{Name: "wait", Usage: "wait until they are gone, including the tasks of deleted services"}, ctl.TimeoutFlag(ctl.InTotal),
			&cli.BoolFlag{Name: "ignore-not-found", Usage: "succeed even if some or all of them do not exist"}}),
		Action: func(c *cli.Context) error {
			x, err := deleteSelection(p, c)
			if err != nil {
				return err
			}
			s, keys, err := x.Resolve(p, c)
			if (len(c.StringSlice("file")) > 0 || c.Bool("ignore-not-found")) && err == nil {
				keys, err = existingKeys(p, c, s, keys)
			}
			if err != nil || len(keys) == 0 {
				return err
			}
			w := &resource.DeletionWaiter{Keys: keys, Remaining: map[meta.Key]bool{}}
			if c.Bool("wait") {
				if err := w.RecordUIDs(c.Context, s); err != nil {
					return err
				}
			}
			if err := resource.Delete(p, c, s, keys); err != nil {
				return err
			}
			return w.Wait(c.Context, p, s, c.Duration("timeout"))
		},
	}
}

// deleteSelection returns the objects given by name, by label or in files.
func deleteSelection(p *ctl.Program, c *cli.Context) (*resource.Selection, error) {
	if len(c.StringSlice("file")) == 0 {
		x, err := resource.ParseSelection(c, c.Args().Slice(), "warrenctl delete service/NAME")
		if err == nil {
			err = x.CheckDeletable()
		}
		return x, err
	}
	if c.IsSet("selector") || c.Bool("all") {
		return nil, ctl.Usagef("use either files or --selector and --all")
	}
	objects, err := ctl.ReadObjects(p, c)
	x := &resource.Selection{}
	for _, o := range objects {
		x.Keys = append(x.Keys, o.Key())
	}
	return x, err
}

// existingKeys returns the objects that exist, for files and for --ignore-not-found: whoever deletes a stack wants the rest of it
// gone.
func existingKeys(p *ctl.Program, c *cli.Context, s *client.Store, keys []meta.Key) ([]meta.Key, error) {
	var there []meta.Key
	var gone []error
	for _, key := range keys {
		switch _, err := s.Get(c.Context, key); {
		case err == nil:
			there = append(there, key)
		case errors.Is(err, store.ErrNotFound):
			gone = append(gone, ctl.NotFound(key))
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
		p.Note("%v", err)
	}
	return there, nil
}
