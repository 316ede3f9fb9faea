package images

import (
	"context"
	"fmt"

	"github.com/urfave/cli/v2"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/printer"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/explain/rollouts"
	"warren.io/warren/runtime/host"
)

func imagePullCommand(p *ctl.Program) *cli.Command {
	return &cli.Command{
		Name: "pull", Usage: "pull the images that tags currently point to", ArgsUsage: "NAME...", Action: p.Connected(pullImages),
		Description: "One node downloads the image, and the others get it from there. Services keep their image until they are restarted.",
		Flags:       []cli.Flag{&cli.StringFlag{Name: "node", Usage: "name of the node (default: the first that can reach the registry)"}},
	}
}

func pullImages(p *ctl.Program, c *cli.Context, s *client.Store) error {
	if !c.Args().Present() {
		return ctl.WithHint(ctl.Usagef("pull: missing image"), "warrenctl image pull NAME:TAG")
	}
	r, err := NewRegistryClient(p, c.Context, s, c.String("node"))
	if err != nil {
		return err
	}
	for _, image := range c.Args().Slice() {
		if err := r.Refresh(c.Context, image, false); err != nil {
			return err
		}
	}
	return nil
}

// Records returns the ImageCopies by canonical name. A worker has none to show.
func Records(ctx context.Context, s *client.Store) map[string]v1.ImageCopySpec {
	all, _, _ := s.Only(v1.ImageCopyKind.Name).List(ctx)
	records := map[string]v1.ImageCopySpec{}
	for _, i := range resource.All[*v1.ImageCopy](all) {
		records[v1.ImageName(i.Spec.Name)] = i.Spec
	}
	return records
}

// RegistryClient reaches registries through the nodes, of which only some may have a way there, or the login.
type RegistryClient struct {
	// DryRun makes Pull only resolve the tag.
	DryRun bool
	// Quiet prints neither progress nor what was pulled.
	Quiet bool

	p        *ctl.Program
	s        *client.Store
	gateways rollouts.Gateways
}

// NewRegistryClient returns a client that uses one node, or any for "".
func NewRegistryClient(p *ctl.Program, ctx context.Context, s *client.Store, only string) (*RegistryClient, error) {
	if only != "" {
		return &RegistryClient{p: p, s: s, gateways: rollouts.Gateways{Nodes: []string{only}}}, nil
	}
	here, err := s.Info(ctx)
	if err != nil {
		return nil, err
	}
	nodes, objects, err := imageNodes(ctx, s)
	if err != nil {
		return nil, err
	}
	return &RegistryClient{p: p, s: s, gateways: rollouts.NewGateways(here.Node, nodes, objects)}, nil
}

// Pull returns what a tag means in its registry, and has a node fetch that unless it is the digest have.
func (r *RegistryClient) Pull(ctx context.Context, image, have string) (string, error) {
	return r.gateways.Pull(ctx, image, func(node string) (string, error) { return r.pullOn(ctx, node, image, have) })
}

// Refresh gives a tag the content that it has in its registry. It refuses to replace an import, unless that can be built again.
func (r *RegistryClient) Refresh(ctx context.Context, image string, canBuild bool) (err error) {
	switch record := Records(ctx, r.s)[v1.ImageName(image)]; {
	case !record.Imported:
		_, err = r.Pull(ctx, image, "")
	case canBuild:
		_, err = r.PullOverBuild(ctx, image, record.Digest)
	default:
		err = ctl.WithHint(fmt.Errorf("pull %s: %w", image, host.ErrImported), "warrenctl image rm --all %s", image)
	}
	return err
}

// PullOverBuild is Pull for a tag that names a build. Nodes let no pull take the name of an import, so the image is
// fetched by its digest, and then named as a new build would be.
func (r *RegistryClient) PullOverBuild(ctx context.Context, image, have string) (string, error) {
	return r.gateways.Pull(ctx, image, func(node string) (string, error) {
		ctx := client.WithNode(ctx, node)
		digest, err := r.s.Host.ResolveImage(ctx, image)
		if err != nil || digest == have {
			return digest, err
		}
		if err := r.fetch(ctx, node, image, host.PullRequest{Image: image + "@" + digest, Digest: digest, Registry: true}); err != nil || r.DryRun {
			return digest, err
		}
		_, err = r.s.Host.TagImage(ctx, digest, image)
		return digest, err
	})
}

// Resolve returns what a tag means in its registry, according to the first node that gets an answer, or "".
func (r *RegistryClient) Resolve(ctx context.Context, image string) string {
	for _, node := range r.gateways.For(image) {
		if digest, err := r.s.Host.ResolveImage(client.WithNode(ctx, node), image); err == nil {
			return digest
		}
	}
	return ""
}

func (r *RegistryClient) pullOn(ctx context.Context, node, image, have string) (string, error) {
	ctx = client.WithNode(ctx, node)
	digest, err := r.s.Host.ResolveImage(ctx, image)
	if err != nil || digest == have {
		return digest, err
	}
	return digest, r.fetch(ctx, node, image, host.PullRequest{Image: image, Digest: digest, Registry: true})
}

func (r *RegistryClient) fetch(ctx context.Context, node, image string, request host.PullRequest) error {
	if r.DryRun {
		r.p.Note("image %s would be pulled on node %s: %s", image, node, request.Digest)
		return nil
	}
	lines := printer.LiveLines{Program: r.p}
	var last host.Pull
	_, err := r.s.Host.PullImage(ctx, request, func(u host.Pull) error {
		if last = u; !r.Quiet {
			lines.Set(node, node+": "+image+" "+PullStatus(u))
		}
		return nil
	})
	if lines.Clear(); err != nil || r.Quiet {
		return err
	}
	r.p.Printf("image %s pulled on node %s: %s\n", image, node, request.Digest)
	if last.Downloaded+last.Saved > 0 {
		r.p.Note("%s", last.Cost())
	}
	return nil
}
