package images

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
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/policy/imagechoice"
)

func removeImages(p *ctl.Program) cli.ActionFunc {
	one, all := p.Connected(removeFromOne), p.Connected(removeFromAll)
	return func(c *cli.Context) error {
		switch {
		case !c.Args().Present():
			return ctl.WithHint(ctl.Usagef("missing image"), "warrenctl image list")
		case !c.Bool("all"):
			return one(c)
		case c.String("node") != "":
			return ctl.Usagef("use either --all or --node")
		}
		return all(c)
	}
}

// removeFromOne deletes images from one node. With a digest they go under all their names.
func removeFromOne(p *ctl.Program, c *cli.Context, s *client.Store) error {
	before, err := s.Host.ListImages(c.Context)
	if err != nil {
		return err
	}
	for _, ref := range c.Args().Slice() {
		ref = wholeDigest(c.Context, s, ref)
		if err := s.Host.RemoveImage(c.Context, ref); err != nil {
			return imageError(ref, err)
		}
		p.Printf("image %s removed\n", ref)
		for _, i := range before {
			if i.Digest == ref && i.Name != ref {
				p.Printf("image %s removed\n", i.Name)
			}
		}
	}
	noteOtherNames(p, before, c.Args().Slice())
	warnAboutUpgrade(p, c, s, before)
	warnAboutWorkloads(p, c, s, before)
	return nil
}

// warnAboutUpgrade warns if the arguments have removed the image of the Upgrade.
func warnAboutUpgrade(p *ctl.Program, c *cli.Context, s *client.Store, before []host.Image) {
	ctx, cancel := context.WithTimeout(c.Context, 2*time.Second) // images can be removed without a quorum
	defer cancel()
	found, err := s.Get(ctx, meta.Key{Kind: v1.UpgradeKind.Name, Name: v1.UpgradeName})
	if err != nil {
		return
	}
	image := found.(*v1.Upgrade).Spec.EffectiveImage()
	had := []host.NodeImages{{Images: before}}
	isRelease := namesOfImage(had, cmp.Or(v1.ImageDigest(image), image))
	for _, ref := range c.Args().Slice() {
		isRemoved := namesOfImage(had, ref)
		if slices.ContainsFunc(before, func(i host.Image) bool { return isRelease(i) && isRemoved(i) }) {
			p.Note("warning: upgrade/%s needs %s for nodes that have not fetched it; import it again", v1.UpgradeName, image)
			return
		}
	}
}

// warnAboutWorkloads names those that use a removed image. A node refuses to remove the image of a container, but knows
// nothing of the next run of a CronJob, or of the tasks of other nodes.
func warnAboutWorkloads(p *ctl.Program, c *cli.Context, s *client.Store, before []host.Image) {
	ctx, cancel := context.WithTimeout(c.Context, 2*time.Second) // images can be removed without a quorum
	defer cancel()
	workloads, _, err := s.Only(v1.WorkloadKinds...).List(ctx)
	if err != nil {
		return
	}
	had := []host.NodeImages{{Images: before}}
	for _, ref := range c.Args().Slice() {
		isRemoved := namesOfImage(had, ref)
		removed := []host.NodeImages{{Images: slices.DeleteFunc(slices.Clone(before), func(i host.Image) bool { return !isRemoved(i) })}}
		isAffected := func(image string) bool {
			return slices.ContainsFunc(removed[0].Images, namesOfImage(removed, cmp.Or(v1.ImageDigest(image), image)))
		}
		var users []string
		for _, o := range workloads {
			if t := v1.LiveTemplateOf(o); t != nil && slices.ContainsFunc(slices.Concat(t.AllImages(), imagechoice.ImageUses(o)), isAffected) {
				users = append(users, ctl.RefName(o.Key().Kind, o.Key().Name))
			}
		}
		if len(users) > 0 {
			p.Note("warning: %s is used by %s; new tasks start only if another node or a registry has it", ref, shortList(users, false))
		}
	}
}

// noteOtherNames says which images take as much space as before, since they have other names than those that were removed.
func noteOtherNames(p *ctl.Program, before []host.Image, removed []string) {
	gone, others := map[string]bool{}, map[string][]string{} // by digest
	for _, i := range before {
		is := func(ref string) bool {
			return v1.ImageName(ref) == v1.ImageName(i.Name) || strings.HasPrefix(ref, "sha256:") && strings.HasPrefix(i.Digest, ref)
		}
		if slices.ContainsFunc(removed, is) {
			gone[i.Digest] = true
		} else if v1.ImageDigest(i.Name) == "" && !slices.Contains(others[i.Digest], i.Name) {
			others[i.Digest] = append(others[i.Digest], i.Name)
		}
	}
	for _, digest := range meta.SortedKeys(gone) {
		if len(others[digest]) > 0 {
			p.Note("the content of %s is kept: it is also called %s", digest[:min(len(digest), shortDigest)], shortList(others[digest], false))
		}
	}
}

// removeFromAll deletes images from every node that has them, whatever they are called there.
func removeFromAll(p *ctl.Program, c *cli.Context, s *client.Store) error {
	nodes, _, err := imageNodes(c.Context, s)
	if err != nil {
		return err
	}
	askNodes(c.Context, s, nodes)
	failed := map[string]bool{}
	fail := func(node string, err error) {
		failed[node] = true
		cause, _, _ := strings.Cut(err.Error(), "\n")
		p.Note("node %s keeps its images: %s", node, cause)
	}
	for _, n := range nodes {
		if n.Err != nil {
			fail(n.Node, n.Err)
		}
	}
	for _, ref := range c.Args().Slice() {
		known, found := namesOfImage(nodes, ref), false
		for _, n := range nodes {
			for _, i := range n.Images {
				if !known(i) {
					continue
				}
				found = true
				err := s.Host.RemoveImage(client.WithNode(c.Context, n.Node), i.Name)
				if err != nil && !errors.Is(err, host.ErrNotFound) { // it may have gone with another of its names
					fail(n.Node, err)
					continue
				}
				p.Printf("image %s removed from node %s\n", i.Name, n.Node)
			}
		}
		if !found && len(failed) == 0 {
			return imageError(ref, host.ErrNotFound)
		}
	}
	var before []host.Image
	for _, n := range nodes {
		before = append(before, n.Images...)
	}
	noteOtherNames(p, before, c.Args().Slice())
	warnAboutUpgrade(p, c, s, before)
	warnAboutWorkloads(p, c, s, before)
	if len(failed) > 0 {
		return ctl.WithHint(fmt.Errorf("not removed from all nodes: %s", strings.Join(meta.SortedKeys(failed), ", ")), "warrenctl get images")
	}
	return nil
}

// namesOfImage returns whether an image on a node is the one that people call ref. Nodes that got it from others know only its repository and digest.
func namesOfImage(nodes []host.NodeImages, ref string) func(host.Image) bool {
	if strings.HasPrefix(ref, "sha256:") && len(ref) >= shortDigest {
		return func(i host.Image) bool { return strings.HasPrefix(i.Digest, ref) }
	}
	var all []host.Image
	for _, n := range nodes {
		for _, i := range n.Images {
			if v1.ImageName(i.Name) == v1.ImageName(ref) {
				all = append(all, i)
			}
		}
	}
	return func(i host.Image) bool {
		return slices.ContainsFunc(all, func(c host.Image) bool { return c.IsNamedBy(i) })
	}
}
