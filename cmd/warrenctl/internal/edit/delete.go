package edit

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/compose"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/policy/composename"
	"warren.io/warren/runtime/store"
)

// DeleteCommand returns the verb delete.
func DeleteCommand(p *ctl.Program) *cli.Command {
	return &cli.Command{
		Name: "delete", Usage: "delete resources, all or none",
		ArgsUsage: "KIND/NAME... | KIND NAME... | KIND -l SELECTOR|--all | -f FILE|DIR|- | --set NAME | --project NAME",
		Description: "Deleting a service stops its tasks. A deleted task is replaced by its service.\n" +
			"With -f, objects that do not exist are skipped. It is an error if none exists, unless you add --ignore-not-found.\n" +
			"The volumes of a set or a Compose project stay, as with docker compose down.\n" +
			"--project NAME alone deletes the project's services, jobs and Ingresses, and what was applied with them.\n" +
			"delete project/NAME deletes none of these, but only the ceiling and the grants that an admin has set.",
		Flags: slices.Concat(resource.SelectionFlags(), ctl.FileFlags(), ctl.KustomizeFlags(), ctl.ComposeFlags(), []cli.Flag{
			&cli.StringFlag{Name: "set", Usage: "delete the set or Compose project with this `NAME`; with -f, the name of the project"},
			&cli.BoolFlag{Name: "wait", Usage: "wait until they are gone, including the tasks of deleted services"}, ctl.TimeoutFlag(ctl.InTotal),
			ctl.LockOutFlag(), resource.ProjectFlag(),
			&cli.BoolFlag{Name: "remove-finalizers", Usage: "for kinds of your own: do not wait for their controllers to clean up"},
			&cli.BoolFlag{Name: "dry-run", Usage: "show what would happen without changing anything"},
			&cli.BoolFlag{Name: "ignore-not-found", Usage: "succeed even if some or all of them do not exist"}}),
		Action: func(c *cli.Context) error {
			x, err := deleteSelection(p, c)
			if err != nil || len(x.Kinds()) == 0 { // the files, the set or the project have nothing to delete
				return err
			}
			s, keys, err := x.Resolve(p, c)
			if c.Bool("ignore-not-found") && errors.Is(err, store.ErrNotFound) { // in a project
				err = nil
			}
			if (len(ctl.FileNames(c)) > 0 || c.Bool("ignore-not-found")) && err == nil {
				keys, err = existingKeys(p, c, s, keys)
			}
			if err != nil || len(keys) == 0 {
				return err
			}
			isBuiltIn := func(key meta.Key) bool { return !resource.IsCustom(key) }
			if i := slices.IndexFunc(keys, isBuiltIn); i >= 0 && c.Bool("remove-finalizers") {
				return ctl.Usagef("--remove-finalizers is only for kinds of your own, not for %s", ctl.RefName(keys[i].Kind, keys[i].Name))
			}
			w := &resource.DeletionWaiter{Keys: keys, Remaining: map[meta.Key]bool{}}
			if c.Bool("wait") && !c.Bool("dry-run") {
				if err := w.RecordUIDs(c.Context, s); err != nil {
					return err
				}
			}
			if err := resource.Delete(p, c, s, keys); err != nil {
				return err
			}
			noteKeptProjects(p, keys)
			if err := settleFinalizers(p, c, s, keys); err != nil {
				return err
			}
			return w.Wait(c.Context, p, s, c.Duration("timeout"))
		},
	}
}

// deleteSelection returns the objects given by name, by label or in files.
func deleteSelection(p *ctl.Program, c *cli.Context) (*resource.Selection, error) {
	selects := c.Args().Present() || c.IsSet("selector")
	switch {
	case c.IsSet("project") && (len(ctl.FileNames(c)) > 0 || c.IsSet("set")):
		return nil, ctl.Usagef("use either --project, or files and --set")
	case c.IsSet("project") && !selects:
		return projectSelection(p, c)
	case len(ctl.FileNames(c)) == 0 && c.IsSet("set"):
		return setSelection(p, c)
	}
	if len(ctl.FileNames(c)) == 0 {
		x, err := resource.ParseSelectionIn(resource.CatalogOf(p, c), c, c.Args().Slice(), "warrenctl delete service/NAME")
		if err == nil {
			err = x.CheckDeletable()
		}
		return x, err
	}
	if c.IsSet("selector") || c.Bool("all") {
		return nil, ctl.Usagef("use either files or --selector and --all")
	}
	read, err := ctl.LoadToDelete(p, c)
	if err != nil {
		return nil, err
	}
	byName := read.Project != nil && !ctl.IsDir(ctl.FileNames(c)[0])
	if c.IsSet("set") && !byName {
		return nil, ctl.Usagef("with -f, --set names the project of Compose files; use either files or --set")
	}
	objects, err := resource.KeepNames(p, c, read.Objects())
	if err != nil {
		return nil, err
	}
	if err := checkStacks(p, c, objects); err != nil {
		return nil, err
	}
	x := &resource.Selection{}
	kept := slices.DeleteFunc(slices.Clone(objects), func(o meta.Object) bool { return !isProjectVolume(o, read.Project) })
	logins := resource.LoginsOfVolumes(kept)
	for _, o := range objects {
		if !slices.Contains(kept, o) && !slices.Contains(logins, o.Key()) {
			x.Keys = append(x.Keys, o.Key())
		}
	}
	return x, nil
}

// checkStacks refuses Compose files whose services have the names of another project's in the cluster.
func checkStacks(p *ctl.Program, c *cli.Context, objects []meta.Object) error {
	if !slices.ContainsFunc(objects, func(o meta.Object) bool { return composename.OriginOf(o).Project != "" }) {
		return nil
	}
	s, err := p.Client(c)
	if err != nil {
		return err
	}
	stored, _, err := s.Only(v1.ServiceKind.Name).List(c.Context)
	for _, svc := range resource.All[*v1.Service](objects) {
		if was := resource.Find[*v1.Service](stored, svc.Metadata.Name); was != nil && err == nil {
			err = composename.OriginOf(svc).CheckSame(composename.OriginOf(was), svc.Key())
		}
	}
	return err
}

// isProjectVolume reports whether an object is a volume of a Compose project. Like docker compose down, delete keeps those.
func isProjectVolume(o meta.Object, given *compose.Project) bool {
	isIt := func(own meta.Object) bool { return own.Key() == o.Key() }
	return o.Key().Kind == v1.VolumeKind.Name &&
		(o.Meta().Annotations[manifest.AnnotationProject] != "" || given != nil && slices.ContainsFunc(given.Objects, isIt))
}

// setSelection returns the objects of a set, except for its volumes.
func setSelection(p *ctl.Program, c *cli.Context) (*resource.Selection, error) {
	set := c.String("set")
	if c.IsSet("selector") || c.Bool("all") || c.Args().Present() {
		return nil, ctl.WithHint(ctl.Usagef("--set deletes a whole set"), "warrenctl delete KIND -l %s=%s", manifest.SetLabel, set)
	}
	if why := meta.CheckName(set); why != "" {
		return nil, ctl.Usagef("--set: %s", why)
	}
	s, err := p.Client(c)
	if err != nil {
		return nil, err
	}
	all, _, err := resource.WritableKinds(s).List(c.Context)
	if err != nil {
		return nil, err
	}
	x, volumes := &resource.Selection{}, []string{}
	logins := resource.LoginsOfVolumes(all)
	for _, o := range all {
		switch {
		case slices.Contains(logins, o.Key()):
		case resource.SetLabel(o) != set || !o.Meta().Deleted.IsZero() || o.Meta().Owner.Kind != "":
		case o.Key().Kind == v1.VolumeKind.Name:
			volumes = append(volumes, o.Key().Name)
		default:
			x.Keys = append(x.Keys, o.Key())
		}
	}
	if len(volumes) > 0 {
		p.Note("its volumes stay; to delete them, too: warrenctl delete volume %s", strings.Join(volumes, " "))
	}
	if len(x.Keys) == 0 && !c.Bool("ignore-not-found") {
		return nil, ctl.WithHint(fmt.Errorf("the set %s has nothing to delete", set),
			"warrenctl get services -l %s --show-labels", manifest.SetLabel)
	}
	return x, nil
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
