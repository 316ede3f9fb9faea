package access

import (
	"cmp"
	"slices"
	"strings"

	"warren.io/warren/apis/rpc"
	"warren.io/warren/runtime/policy/projects"
)

func (c *Confinement) ownImages(r *rpc.ListImagesResponse) {
	r.Images = slices.DeleteFunc(r.Images, func(i *rpc.Image) bool { return !c.scope.SeesImage(i.GetName()) })
}

func (c *Confinement) ownPulls(r *rpc.WatchPullsResponse) {
	r.Pulls = slices.DeleteFunc(r.Pulls, func(p *rpc.Pull) bool { return !c.scope.SeesImage(p.GetName()) })
}

// SeesImage reports whether the caller may know of an image.
func (c *Confinement) SeesImage(name string) bool {
	if c == nil {
		return true
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.scope.SeesImage(name)
}

// importImage refuses to pass an archive on: the other node would take it with the rights of a manager.
func (c *Confinement) importImage(r *rpc.ImportImageRequest) error {
	if c.machines.TargetNode(c.ctx) != "" {
		return &projects.Refusal{Problem: "a user who is limited to projects imports images on the manager\n" +
			"try: the same command without --node, or with --all"}
	}
	if r.GetName() == "" { // admitImported gets the names in the archive
		return nil
	}
	return c.scope.CheckImageName(r.GetName())
}

// useLayers keeps a call on this node, where it reaches only the images of Authorizer.Registry.
func useLayers[M any](c *Confinement, _ M) error { return c.importImage(&rpc.ImportImageRequest{}) }

// admitImported implements host.ImageGuard.
func (c *Confinement) admitImported(name string, borrowed []string) error {
	images, err := c.machines.ImageRegistry()
	if err != nil {
		return err
	}
	r := projectRegistry{c.access, images}
	if err := r.checkName(c.ctx, name); err != nil {
		return err
	}
	return r.checkParts(c.ctx, borrowed)
}

func changeImage[M interface{ GetImage() string }](c *Confinement, r M) error {
	return cmp.Or(checkNamed(r.GetImage()), c.scope.CheckImageName(r.GetImage()))
}

// checkNamed refuses a bare digest, which stands for all of its names.
func checkNamed(image string) error {
	if strings.HasPrefix(image, "sha256:") {
		return &projects.Refusal{Problem: "a user who is limited to projects has to name an image, like NAME:TAG, and not by its digest"}
	}
	return nil
}

func (c *Confinement) readImage(image string) error {
	return cmp.Or(checkNamed(image), c.scope.CheckImage(image))
}

func (c *Confinement) resolveImage(r *rpc.ResolveImageRequest) error {
	return c.readImage(r.GetImage())
}

func (c *Confinement) tagImage(r *rpc.TagImageRequest) error {
	return cmp.Or(c.readImage(r.GetImage()), c.scope.CheckImageName(r.GetName()))
}

func (c *Confinement) exportImages(r *rpc.ExportImagesRequest) error {
	for _, image := range r.GetImages() {
		if err := c.readImage(image); err != nil {
			return err
		}
	}
	return nil
}

// pullImage does not take the caller's word for a digest: a node would give the name to any content that has it.
func (c *Confinement) pullImage(r *rpc.PullImageRequest) error {
	image, digest := r.GetImage(), r.GetDigest()
	if err := cmp.Or(c.readImage(image), c.scope.CheckImageMove(image)); err != nil || c.first != nil {
		return err
	}
	if !r.GetRegistry() && (digest == "" || c.scope.HasImageCopy(image, digest)) {
		return nil
	}
	if r.GetRegistry() {
		if current, err := c.machines.ResolveImage(c.ctx, image); err != nil || current == digest {
			return err
		}
	}
	return &projects.Refusal{Problem: image + " does not refer to that digest now"}
}
