package gitops

import (
	"context"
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
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/policy/provenance"
	"warren.io/warren/runtime/store"
)

// withOverride gives the command suspend its form for single objects.
func withOverride(p *ctl.Program, suspend *cli.Command) *cli.Command {
	suspend.Description = "With --object, a repository, a bundle or the kiosk directory leaves that object alone until gitops resume --object,\n" +
		"also after a restart. The source goes on applying everything else."
	suspend.Flags = []cli.Flag{
		&cli.StringSliceFlag{Name: "object", Usage: "override only this `KIND/NAME`, so that your changes to it last"},
		&cli.StringFlag{Name: "set", Usage: "with --object: the `NAME` of the source's set, if the object is already deleted"},
	}
	return forObjects(p, suspend, "overridden", func(c *cli.Context, s *client.Store, keys []meta.Key) error {
		err := manifest.Override(c.Context, s, c.String("set"), keys...)
		if errors.Is(err, store.ErrNotFound) {
			return ctl.WithHint(err, "to keep it deleted, add --set with the set of its source: warrenctl get sets")
		}
		return err
	})
}

// withRelease gives the command resume its form for single objects.
func withRelease(p *ctl.Program, resume *cli.Command) *cli.Command {
	resume.Description = "With --object, the source restores that object at once, as the applied revision has it. The command refuses to\n" +
		"start an earlier version on the data of a later one."
	resume.Flags = []cli.Flag{&cli.StringSliceFlag{Name: "object", Usage: "release the override of this `KIND/NAME`"}}
	return forObjects(p, resume, "released", func(c *cli.Context, s *client.Store, keys []meta.Key) error {
		if err := checkVersions(c.Context, s, keys); err != nil {
			return err
		}
		return manifest.ReleaseOverride(c.Context, s, keys...)
	})
}

// checkVersions refuses to release a service that its source would take back past a version that has written its data.
func checkVersions(ctx context.Context, s *client.Store, keys []meta.Key) error {
	kinds := []string{v1.ServiceKind.Name, v1.VolumeKind.Name, v1.SetKind.Name}
	objects, err := manifest.ListKinds(ctx, s, kinds...)
	if err != nil {
		return err
	}
	site := provenance.SiteOf(objects)
	for _, o := range resource.OfKind(v1.SetKind, objects) {
		for _, svc := range site.Services {
			if !slices.Contains(keys, svc.Key()) || svc.Metadata.Labels[v1.SetLabel] != o.Meta().Name {
				continue
			}
			restored := meta.CloneOf(svc)
			restored.Spec.Image = provenance.AppliedImage(o.(*v1.Set), svc.Metadata.Name)
			later, ok := site.LaterWriter(restored, func(w provenance.Writer) bool { return w.Service == svc.Metadata.Name })
			if ok && restored.Spec.Image != svc.Spec.Image {
				return ctl.WithHint(fmt.Errorf("service/%s: the applied revision has %s, which would start on data that %s has written",
					svc.Metadata.Name, restored.Spec.Image, later.Image),
					"commit the version that runs, and wait until it is applied; or first go back with warrenctl rollout undo %s", svc.Metadata.Name)
			}
		}
	}
	return nil
}

// forObjects makes a command call change if it has the flag --object. done is printed after each of them.
func forObjects(p *ctl.Program, command *cli.Command, done string, change func(*cli.Context, *client.Store, []meta.Key) error) *cli.Command {
	forSources := command.Action
	command.ArgsUsage += " | --object KIND/NAME ..."
	command.Action = func(c *cli.Context) error {
		switch {
		case c.IsSet("object") && c.Args().Present():
			return ctl.WithHint(ctl.Usagef("%s: name either repositories or objects", command.Name), "one --object for each object")
		case !c.IsSet("object") && c.IsSet("set"):
			return ctl.Usagef("--set needs --object")
		case !c.IsSet("object"):
			return forSources(c)
		}
		var keys []meta.Key
		catalog := resource.CatalogOf(p, c)
		for _, word := range c.StringSlice("object") {
			key, err := catalog.KeyOf(word)
			if err != nil {
				return err
			}
			keys = append(keys, key)
		}
		s, err := p.Client(c)
		if err != nil {
			return err
		}
		if err := change(c, s, keys); err != nil {
			return err
		}
		for _, key := range keys {
			p.Printf("%s %s\n", ctl.RefName(key.Kind, key.Name), done)
		}
		return nil
	}
	return command
}

// printOverrides prints the overrides of the set of a source.
func printOverrides(p *ctl.Program, all []v1.Override, set string) {
	for _, o := range all {
		if ref := ctl.RefName(o.Object.Kind, o.Object.Name); o.Set == set {
			p.Printf("  %s is overridden; to release it: warrenctl gitops resume --object %[1]s\n", ref)
		}
	}
}

// printOtherOverrides prints the overrides of bundles, of the kiosk directory, and of repositories that are gone.
func printOtherOverrides(p *ctl.Program, all []v1.Override, repositories []*v1.GitSource) {
	sets := map[string]bool{}
	for _, o := range all {
		name, isGit := strings.CutPrefix(o.Set, v1.GitSetPrefix)
		if !isGit || !slices.ContainsFunc(repositories, func(s *v1.GitSource) bool { return s.Metadata.Name == name }) {
			sets[o.Set] = true
		}
	}
	for _, set := range meta.SortedKeys(sets) {
		p.Printf("set/%s\n", set)
		printOverrides(p, all, set)
	}
}
