package images

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/printer"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/host"
)

// imageCopies bring imported images from the first node to all others, which also get them from each other.
type imageCopies struct {
	p       *ctl.Program
	ctx     context.Context //nolint:containedctx // of the command
	s       *client.Store
	options host.ImportOptions
	first   string
	others  []host.NodeImages
	work    sync.WaitGroup

	mu     sync.Mutex
	failed map[string]bool // nodes
	lines  printer.LiveLines
}

// newImageCopies finds out which nodes there are. The connected one has to be a manager, since it reaches the others.
func newImageCopies(p *ctl.Program, ctx context.Context, s *client.Store, o host.ImportOptions) (*imageCopies, error) {
	here, err := s.Info(ctx)
	if err != nil {
		return nil, err
	}
	nodes, _, err := imageNodes(ctx, s)
	if err != nil {
		return nil, err
	}
	c := &imageCopies{p: p, ctx: ctx, s: s, options: o, first: here.Node, failed: map[string]bool{}, lines: printer.LiveLines{Program: p}}
	for _, n := range nodes {
		if n.Node == here.Node && n.Role == v1.RoleWorker {
			return nil, ctl.WithHint(ctl.Usagef("node %s is a worker, which cannot reach all other nodes", n.Node),
				"the same command on a manager, or with --server MANAGER:7070 and --keys DIR")
		}
		if n.Node != here.Node {
			c.others = append(c.others, n)
		}
	}
	return c, nil
}

// copiesPerNode is how many nodes get an image from one that has it, at the same time: one transfer fills most links, and a second one uses them while
// the first node unpacks.
const copiesPerNode = 2

// begin copies the images of an archive, while the next one may be imported.
func (c *imageCopies) begin(images []host.Image) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lines.Clear()
	printImported(c.p, images, c.options)
	if len(c.others) > 0 {
		c.work.Go(func() { c.copyToAll(images) })
	}
}

func (c *imageCopies) copyToAll(images []host.Image) {
	c.awaitReport(images)
	ended := make(chan bool)
	have, running := 1, 0
	for next := 0; next < len(c.others) || running > 0; {
		for ; next < len(c.others) && running < min(copiesPerNode*have, nodesAtOnce); next++ {
			n := c.others[next]
			running++
			go func() { ended <- c.copy(n, images) }()
		}
		if <-ended {
			have++
		}
		running--
	}
}

// reportTimeout is how long the first node may take to tell managers which images it has.
const reportTimeout = 15 * time.Second

// awaitReport waits until managers know that the first node has the images.
func (c *imageCopies) awaitReport(images []host.Image) {
	ctx, cancel := context.WithTimeout(c.ctx, reportTimeout)
	defer cancel()
	first := meta.Key{Kind: v1.NodeKind.Name, Name: c.first}
	_, _ = resource.WatchObject(c.p, ctx, c.s, first, func(n *v1.Node) bool {
		return n != nil && !slices.ContainsFunc(images, func(i host.Image) bool { return !slices.Contains(n.Status.Images, i.Digest) })
	})
}

// copy brings images to a node, and reports whether it has them all.
func (c *imageCopies) copy(n host.NodeImages, images []host.Image) bool {
	ctx := client.WithNode(c.ctx, n.Node)
	for _, i := range images {
		err := n.Err
		if err == nil {
			_, err = c.s.Host.PullImage(ctx, host.PullRequest{Image: i.Name, Digest: i.Digest}, func(u host.Pull) error {
				c.show(n.Node, i.Name+" "+PullStatus(u))
				return nil
			})
		}
		if err == nil && c.options.Pin {
			err = c.s.Host.PinImage(ctx, i.Name, true)
		}
		if c.report(n.Node, i.Name, err); err != nil {
			return false
		}
	}
	return true
}

// show shows what a node is doing, on a terminal.
func (c *imageCopies) show(node, text string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lines.Set(node, node+": "+text)
}

// report says that a node has an image, or why not.
func (c *imageCopies) report(node, image string, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lines.Set(node, "")
	c.lines.Clear()
	if err == nil {
		c.p.Printf("image %s copied to node %s\n", image, node)
		return
	}
	c.failed[node] = true
	if c.ctx.Err() == nil {
		cause, _, _ := strings.Cut(err.Error(), "\n")
		c.p.Note("node %s does not have image %s: %s", node, image, cause)
	}
}

// wait returns when all is done, with an error that names the nodes without some of the images.
func (c *imageCopies) wait() error {
	c.work.Wait()
	c.lines.Clear()
	if len(c.failed) == 0 {
		return nil
	}
	names := meta.SortedKeys(c.failed)
	return ctl.WithHint(fmt.Errorf("%d of %d nodes did not get all images: %s", len(names), len(c.others)+1, strings.Join(names, ", ")),
		"warrenctl get images")
}

// nodesAtOnce is how many nodes get an image at the same time.
const nodesAtOnce = 16
