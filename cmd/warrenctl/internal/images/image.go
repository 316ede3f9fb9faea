// Package images has the verb image, and what other verbs show of images and pulls.
package images

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/urfave/cli/v2"

	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/host"
)

// Command returns the verb image.
func Command(p *ctl.Program) *cli.Command {
	node := []cli.Flag{ctl.NodeFlag()}
	pin := func(verb, usage string, pinned bool) *cli.Command {
		return &cli.Command{Name: verb, Usage: usage, ArgsUsage: "NAME|DIGEST...", Flags: node,
			Action: eachImage(p, verb, verb+"ned", func(ctx context.Context, s *client.Store, name string) error {
				return s.Host.PinImage(ctx, name, pinned)
			})}
	}
	return &cli.Command{
		Name: "image", Usage: "import, pull, list, pin and delete images on a node", ArgsUsage: "import|pull|delta|list|pin|unpin|rm ...",
		Subcommands: []*cli.Command{
			{Name: "import", Usage: "import images from OCI or docker archives", ArgsUsage: "FILE|DIR|-...", Action: p.Connected(importImages),
				Description: "Archives can be compressed (gzip, zstd, xz, bzip2). An OCI layout can also be a directory.",
				Flags: []cli.Flag{&cli.BoolFlag{Name: "all", Usage: "copy them to every node immediately, not only when tasks need them"},
					&cli.BoolFlag{Name: "pin", Usage: "pin the images, so that they are not deleted when the disk fills up"},
					&cli.StringFlag{Name: "name", Usage: "`NAME` of the image, if the archive has only one, instead of the name in the archive"},
					FromFlag("send only the differences from the earlier version in this `ARCHIVE`, if the node has it"),
					ctl.NodeFlag()}},
			imagePullCommand(p),
			imageDeltaCommand(p),
			{Name: "list", Aliases: []string{"ls"}, Usage: "list the images on the node", Flags: node,
				Action: p.Connected(listImages)},
			pin("pin", "never delete images when the disk fills up", true), pin("unpin", "allow pinned images to be deleted again", false),
			{Name: "tag", Usage: "give an image another name", ArgsUsage: "NAME|DIGEST NAME", Action: p.Connected(tagImage), Flags: node},
			{Name: "rm", Aliases: []string{"remove"}, Usage: "delete images from the node", ArgsUsage: "NAME|DIGEST...",
				Flags: []cli.Flag{&cli.BoolFlag{Name: "all", Usage: "delete the images from every node"}, ctl.NodeFlag()}, Action: removeImages(p)},
		},
	}
}

func tagImage(p *ctl.Program, c *cli.Context, s *client.Store) error {
	if c.Args().Len() != 2 {
		return ctl.WithHint(ctl.Usagef("missing image or new name"), "warrenctl image tag IMAGE NAME:TAG")
	}
	from := wholeDigest(c.Context, s, c.Args().First())
	name, err := s.Host.TagImage(c.Context, from, c.Args().Get(1))
	if err == nil {
		p.Printf("image %s tagged as %s\n", from, name)
	}
	return imageError(from, err)
}

// eachImage returns the action that calls do for each image in the arguments.
func eachImage(p *ctl.Program, verb, done string, do func(context.Context, *client.Store, string) error) cli.ActionFunc {
	return p.Connected(func(p *ctl.Program, c *cli.Context, s *client.Store) error {
		if !c.Args().Present() {
			return ctl.WithHint(ctl.Usagef("%s: missing image", verb), "warrenctl image list")
		}
		for _, name := range c.Args().Slice() {
			name = wholeDigest(c.Context, s, name)
			if err := do(c.Context, s, name); err != nil {
				return imageError(name, err)
			}
			p.Printf("image %s %s\n", name, done)
		}
		return nil
	})
}

// wholeDigest completes the beginning of a digest, as lists show it, if the node has one such image.
func wholeDigest(ctx context.Context, s *client.Store, ref string) string {
	if !strings.HasPrefix(ref, "sha256:") || len(ref) < shortDigest {
		return ref
	}
	all, _ := s.Host.ListImages(ctx) // the request that follows says what is wrong
	found := ""
	for _, i := range all {
		if strings.HasPrefix(i.Digest, ref) && found != i.Digest {
			if found != "" {
				return ref
			}
			found = i.Digest
		}
	}
	return cmp.Or(found, ref)
}

// imageError rewrites errors of a node about one image.
func imageError(name string, err error) error {
	if errors.Is(err, host.ErrNotFound) {
		return ctl.WithHint(fmt.Errorf("image %q: not found", name), "warrenctl get images")
	}
	return err
}
