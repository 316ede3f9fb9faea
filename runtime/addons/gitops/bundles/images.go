package bundles

import (
	"archive/tar"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/bundle"
	"warren.io/warren/runtime/bundle/release"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/pki"
)

// importImages imports the images of the bundle on this node while they are read, and copies them to the others.
func (x *operation) importImages(ctx context.Context) error {
	found := slices.ContainsFunc(x.in.Files, func(f bundle.File) bool { return f.Name == bundle.Images })
	if !found && len(x.in.There) == 0 {
		return x.readEnd()
	}
	h, err := x.Images()
	if err != nil {
		return err
	}
	missing, err := h.MissingContent(ctx, x.omitted())
	if err != nil {
		return err
	}
	if len(missing) > 0 {
		return fmt.Errorf("the bundle leaves out %d layers that the receipt named, and node %s does not have them any more\ntry: a full bundle, from warrenctl bundle create without --receipt",
			len(missing), x.Node)
	}
	if !found {
		return x.readEnd()
	}
	deltas, err := x.neededDeltas(ctx, h)
	if err != nil {
		return err
	}
	repack := func(w io.Writer) error { return x.repack(ctx, w, h, deltas) }
	images, err := pipe(repack, func(r io.Reader) ([]host.Image, error) { return h.ImportAllPlatforms(ctx, r) })
	if err != nil {
		return err
	}
	x.Log.Info("images of a bundle imported", "name", x.in.Name, "images", len(images))
	// Nodes fetch a release when they are told to upgrade: once for each site, and only for their architecture.
	images = slices.DeleteFunc(images, func(i host.Image) bool { return release.HasDefaultName(i.Name) })
	if len(images) > 0 {
		x.copyToAll(ctx, h, images)
	}
	return nil
}

// pipe has read read what write writes. The error of write says more than what came of it.
func pipe(write func(io.Writer) error, read func(io.Reader) ([]host.Image, error)) ([]host.Image, error) {
	out, in := io.Pipe()
	written := make(chan error, 1)
	go func() {
		err := write(in)
		_ = in.CloseWithError(err) // nil is the end
		written <- err
	}()
	images, err := read(out)
	_ = out.CloseWithError(io.ErrClosedPipe) // nobody reads on
	if wrong := <-written; wrong != nil && !errors.Is(wrong, io.ErrClosedPipe) {
		return nil, wrong
	}
	return images, err
}

// readEnd reads the end of a bundle, which has to follow.
func (x *operation) readEnd() error {
	if _, _, err := x.in.Next(); !errors.Is(err, io.EOF) {
		return err
	}
	return nil
}

// omitted returns the digests of the layers that the bundle leaves out, since the cluster should have them.
func (x *operation) omitted() (out []string) {
	for _, f := range x.in.There {
		out = append(out, "sha256:"+f.SHA256)
	}
	return out
}

// repack writes the rest of the bundle as an archive of images. The archive has an end only if the bundle was right to its own.
// The layers of the needed deltas go straight to the store.
func (x *operation) repack(ctx context.Context, to io.Writer, h host.ContentStore, needed map[string]bundle.Delta) error {
	w := tar.NewWriter(to)
	for {
		f, r, err := x.in.Next()
		if errors.Is(err, io.EOF) {
			return w.Close()
		}
		if err != nil {
			return err
		}
		switch d, isNeeded := needed[f.Name]; {
		case isNeeded:
			err = x.applyDelta(ctx, h, d, r)
		case slices.ContainsFunc(x.in.Deltas, func(d bundle.Delta) bool { return d.File == f.Name }): // its layer is here
		default:
			if err = w.WriteHeader(&tar.Header{Name: f.Name, Size: f.Size, Mode: 0o644, Typeflag: tar.TypeReg}); err == nil {
				_, err = io.Copy(w, r)
			}
		}
		if err != nil {
			return err
		}
	}
}

// copyTimeout limits the copy to one node.
const copyTimeout = 30 * time.Minute

// copyToAll copies images to all other nodes that are ready. The bundle is applied even if some do not get them: their tasks may pull the
// images, or run elsewhere.
func (x *operation) copyToAll(ctx context.Context, h host.ContentStore, images []host.Image) {
	all, _, err := x.Store.List(ctx)
	if err != nil {
		x.out.Notes = append(x.out.Notes, "the other nodes have not received the images: "+err.Error())
		return
	}
	var mu sync.Mutex
	var work sync.WaitGroup
	for _, o := range all {
		n, ok := o.(*v1.Node)
		if !ok || n.Metadata.Name == x.Node {
			continue
		}
		work.Go(func() {
			err := fmt.Errorf("it is %s", n.Status.State)
			if n.Status.State == v1.NodeReady {
				err = x.copyTo(ctx, h, n, images)
			}
			if err != nil {
				mu.Lock()
				defer mu.Unlock()
				remedy := "when it can: warrenctl image import --node " + n.Metadata.Name + " FILE"
				if len(x.in.Deltas) > 0 { // the file lacks their layers
					remedy = "it copies them from another node when it needs them"
				}
				x.out.Notes = append(x.out.Notes, fmt.Sprintf("node %s has not received the images: %v; %s", n.Metadata.Name, err, remedy))
			}
		})
	}
	work.Wait()
	slices.Sort(x.out.Notes)
}

// copyTo copies to a node the images that it lacks and can run: first without the layers that it should have from an earlier bundle.
func (x *operation) copyTo(ctx context.Context, h host.ContentStore, to *v1.Node, images []host.Image) error {
	ctx, cancel := context.WithTimeout(ctx, copyTimeout)
	defer cancel()
	node, err := x.Dial(to.Metadata.Name)
	if err != nil {
		return err
	}
	has, err := node.Host.ListImages(ctx)
	if err != nil {
		return err
	}
	var names []string
	for _, i := range images {
		fits := slices.ContainsFunc(i.Platforms, func(p string) bool { return slices.Contains(to.Status.RunnablePlatforms(), p) })
		if fits && !slices.ContainsFunc(has, func(o host.Image) bool { return o.Name == i.Name && o.Digest == i.Digest && o.Status == "" }) {
			names = append(names, i.Name)
		}
	}
	if len(names) == 0 {
		return nil
	}
	for _, without := range [][]string{x.omitted(), nil} {
		_, err = pipe(func(w io.Writer) error { return h.ExportImages(ctx, w, names, without) },
			func(r io.Reader) ([]host.Image, error) { return node.Host.ImportImage(ctx, r, host.ImportOptions{}) })
		if err == nil || len(without) == 0 || ctx.Err() != nil {
			return err
		}
	}
	return err
}

// receipt adds the receipt, which says what the cluster has now. The bundle is applied even if there can be none.
func (x *operation) receipt(ctx context.Context) {
	text, err := x.signReceipt(ctx)
	if err != nil {
		x.out.Notes = append(x.out.Notes, "there is no receipt: "+err.Error())
	}
	x.out.Receipt = text
}

// lastingImages returns the images that are kept, however full a disk gets. That of a job may be gone before the next bundle comes.
func lastingImages(all []meta.Object) (names []string) {
	tags := map[string]string{} // digests by full name
	for _, o := range all {
		if c, ok := o.(*v1.ImageCopy); ok {
			tags[c.Spec.Name] = c.Spec.Digest
		}
	}
	for _, o := range all {
		if s, ok := o.(*v1.Service); ok {
			names = append(names, rollbackImages(s, tags)...)
		}
		if t := v1.TemplateOf(o); t != nil && o.Key().Kind != v1.JobKind.Name {
			names = append(names, t.AllImages()...)
		}
		if u, ok := o.(*v1.Upgrade); ok {
			names = append(names, u.Spec.EffectiveImage())
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// rollbackImages returns the earlier images that nodes keep for a service. A receipt is written before its bundle is
// judged, so one of them may be what runs when it is read. Each has its tag, unless that has moved.
func rollbackImages(s *v1.Service, tags map[string]string) []string {
	tag, _, _ := strings.Cut(s.Spec.Image, "@")
	wanted := cmp.Or(v1.ImageDigest(s.Spec.Image), tags[v1.FullImageName(s.Spec.Image)])
	var images []string
	for _, digest := range append([]string{s.Status.Image.Digest}, s.Status.PreviousImages...) {
		isEarlier := digest != "" && digest != wanted
		if isEarlier && len(images) < v1.KeptImages {
			images = append(images, tag+"@"+digest)
		}
	}
	images = append(images, s.Status.Image.Containers...)
	if s.Status.ObservedGeneration == s.Metadata.Generation { // or the oldest are about to be let go
		images = append(images, s.Status.PreviousContainerImages...)
	}
	var names []string
	for _, image := range images {
		before := len(names)
		for name, digest := range tags {
			if digest == v1.ImageDigest(image) {
				names = append(names, name)
			}
		}
		if len(names) == before {
			names = append(names, image)
		}
	}
	return names
}

func (x *operation) signReceipt(ctx context.Context) ([]byte, error) {
	h, err := x.Images()
	if err != nil {
		return nil, err
	}
	all, _, err := x.Store.List(ctx)
	if err != nil {
		return nil, err
	}
	has, err := h.ImageContents(ctx, lastingImages(all))
	if err != nil {
		return nil, err
	}
	r := bundle.Receipt{Cluster: x.Cluster, Node: x.Node, Time: pki.Now().UTC(), Bundle: x.in.Name, Number: x.in.Number, Digest: x.in.Digest,
		Deltas: true}
	for _, i := range has {
		if !slices.ContainsFunc(r.Images, func(other bundle.Image) bool { return other.Name == i.Name }) {
			r.Images = append(r.Images, bundle.Image(i))
		}
	}
	cert, key, err := pki.NewSigningKey(x.KeysDir, x.Node)
	if err != nil {
		return nil, err
	}
	return r.Sign(cert, key)
}
