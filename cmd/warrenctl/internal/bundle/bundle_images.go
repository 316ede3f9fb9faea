package bundle

import (
	"context"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/contexts"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/images"
	"warren.io/warren/cmd/warrenctl/internal/relaylogin"
	"warren.io/warren/runtime/bundle"
	"warren.io/warren/runtime/host/images/ociarchive"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/manifest/textfile"
	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/policy/imagechoice"
)

// addImages collects images below dir, checks that none is missing, and adds them to the index.
func (x *bundleBuilder) addImages(c *cli.Context, dir string) (err error) {
	if x.images, err = ociarchive.NewImageSet(dir); err != nil {
		return err
	}
	there := map[string]bool{}
	for _, i := range x.receiptImages() {
		for _, l := range i.Layers {
			there[l] = true
		}
	}
	for _, word := range c.StringSlice("image") {
		if err := x.addImage(c, word, there); err != nil {
			return err
		}
	}
	if err := x.useReceipt(c.Bool("allow-missing")); err != nil {
		return err
	}
	if x.receipt != nil && x.Cluster == "" { // other clusters may lack the omitted layers
		x.Cluster = x.receipt.Cluster
	}
	parts, err := x.images.Blobs(c.Context)
	if err != nil || len(parts) == 0 {
		return err
	}
	index, err := x.images.Index()
	if err != nil {
		return err
	}
	x.add(bundle.Layout, []byte(`{"imageLayoutVersion":"1.0.0"}`))
	x.add(bundle.Images, index)
	for _, p := range parts {
		sum := strings.TrimPrefix(p.Digest, "sha256:")
		f := bundle.File{Name: bundle.Blobs + sum, Size: p.Size, SHA256: sum}
		switch {
		case p.Layer && there[p.Digest]:
			x.omitLayer(p.Digest, p.Size)
		case !p.Present:
			return fmt.Errorf("incomplete archive: layer %s is missing", p.Digest)
		default:
			x.Files = append(x.Files, f)
		}
	}
	return nil
}

// useDeltas replaces the layers in dir by deltas from the archives of --from, and returns how many bytes that saves.
func (x *bundleBuilder) useDeltas(c *cli.Context, dir string) (saved int64, _ error) {
	if !c.IsSet("from") {
		return 0, nil
	}
	earlier, err := images.OpenEarlier(x.Program, c)
	if err != nil {
		return 0, err
	}
	defer earlier.Close()
	whole := x.Size()
	err = x.UseDeltas(c.Context, dir, x.receipt, earlier.Archives, func(what string, cause error) {
		x.Note("%s is included without a delta: %v", what, cause)
	})
	return whole - x.Size(), err
}

// addImage adds an archive, or an image from the node.
func (x *bundleBuilder) addImage(c *cli.Context, word string, there map[string]bool) error {
	name, file := "", word
	if n, f, ok := strings.Cut(word, "="); ok {
		if _, err := os.Stat(word); err != nil {
			name, file = n, f
		}
	}
	if _, err := os.Stat(file); err != nil && name == "" && !strings.HasSuffix(file, ".tar") {
		return x.fetchImage(c, word, there)
	}
	in, size, err := images.OpenArchive(x.Program, c.Context, file)
	if err != nil {
		return fmt.Errorf("--image: %w", err)
	}
	defer func() { _ = in.Close() }()
	if _, err = x.images.Add(c.Context, in, name); errors.Is(err, ociarchive.ErrNoName) {
		return ctl.WithHint(fmt.Errorf("--image %s: the archive %w", word, err), "--image NAME:TAG=%s", file)
	}
	if err != nil && strings.Contains(err.Error(), io.ErrUnexpectedEOF.Error()) { // not all code there wraps it
		err = fmt.Errorf("the archive is truncated; it was not copied completely: %w", err)
	}
	if err != nil {
		return images.ArchiveError("--image "+word, size, err)
	}
	return nil
}

// fetchImage adds an image from the node, without the layers that the site has.
func (x *bundleBuilder) fetchImage(c *cli.Context, name string, there map[string]bool) error {
	s, err := x.Client(c)
	if err != nil {
		return fmt.Errorf("--image %s: no such file, and no node to fetch it from: %w", name, err)
	}
	ctx, cancel := context.WithCancel(c.Context)
	defer cancel()
	out, in := io.Pipe()
	go func() {
		_ = in.CloseWithError(s.Host.ExportImages(ctx, in, []string{name}, slices.Collect(maps.Keys(there))))
	}()
	_, err = x.images.Add(ctx, out, "")
	_ = out.CloseWithError(io.ErrClosedPipe)
	if err != nil {
		return ctl.WithHint(fmt.Errorf("--image %s: no such file, and the node reports: %w", name, err),
			"docker save %s > FILE.tar, and --image FILE.tar", name)
	}
	// The bundle does not depend on this, so a cluster that cannot be read only costs the warning.
	users, _ := manifest.ListKinds(ctx, s.Only(v1.ServiceKind.Name, v1.TaskKind.Name), v1.ServiceKind.Name, v1.TaskKind.Name)
	x.warnOfOtherContent(name, users)
	return nil
}

// warnOfOtherContent says so if the cluster runs something else under a tag than what was packed, as after an undo.
func (x *bundleBuilder) warnOfOtherContent(name string, users []meta.Object) {
	packed := x.images.Digest(v1.FullImageName(name))
	for _, o := range users {
		for _, ref := range imagechoice.ImageUses(o) {
			tag, runs, _ := strings.Cut(ref, "@")
			if v1.ImageName(tag) == v1.ImageName(name) && runs != packed {
				x.Note("warning: --image %s packs %s, which the tag means now, but %s runs %s", name, packed, ctl.RefName(o.Key().Kind, o.Key().Name), runs)
				return
			}
		}
	}
}

// useReceipt omits the layers of images that were not given, because the receipt lists them. The site checks that it still has
// them. It reports images that neither the bundle nor the site has.
func (x *bundleBuilder) useReceipt(allowed bool) error {
	var lacking []string
	for _, o := range x.objects {
		for _, image := range imagesOf(o) {
			full, err := ociarchive.FullName(image, "")
			if err != nil {
				return err
			}
			x.images.KeepDigest(image)
			if !x.images.Has(image) && !x.omitImage(full, ociarchive.PinnedDigest(image, "")) {
				lacking = append(lacking, fmt.Sprintf("%s of %s", image, ctl.RefName(o.Key().Kind, o.Key().Name)))
			}
		}
	}
	if len(lacking) == 0 {
		return nil
	}
	text := "missing images: " + strings.Join(lacking, ", ")
	if allowed {
		x.Note("warning: %s; the site must get them elsewhere", text)
		return nil
	}
	return ctl.WithHint(ctl.Usagef("%s", text), "--image FILE from docker save or skopeo, --image NAME from the node, or --allow-missing")
}

// imagesOf returns the images that an object names.
func imagesOf(o meta.Object) []string {
	if u, ok := o.(*v1.Upgrade); ok {
		return []string{u.Spec.EffectiveImage()}
	}
	if t := v1.TemplateOf(o); t != nil {
		return t.AllImages()
	}
	return nil
}

// omitImage omits the layers of an image, and reports whether it is in the receipt.
func (x *bundleBuilder) omitImage(name, digest string) (found bool) {
	for _, i := range x.receiptImages() {
		if i.Name == name || digest != "" && i.Digest == digest {
			found = true
			for _, l := range i.Layers {
				x.omitLayer(l, 0)
			}
		}
	}
	return found
}

func (x *bundleBuilder) omitLayer(layer string, size int64) {
	sum := strings.TrimPrefix(layer, "sha256:")
	f := bundle.File{Name: bundle.Blobs + sum, Size: size, SHA256: sum}
	if i := slices.IndexFunc(x.There, func(t bundle.File) bool { return t.SHA256 == sum }); i < 0 {
		x.There = append(x.There, f)
	} else if size > 0 {
		x.There[i] = f
	}
}

// receiptImages returns the images in the receipt.
func (x *bundleBuilder) receiptImages() []bundle.Image {
	if x.receipt == nil {
		return nil
	}
	return x.receipt.Images
}

// openReceipt reads the receipt in the flags and checks that it is from a known cluster.
func openReceipt(p *ctl.Program, c *cli.Context) (*bundle.Receipt, error) {
	path := c.String("receipt")
	if path == "" {
		if c.String("authority") != "" {
			return nil, ctl.Usagef("--authority needs --receipt")
		}
		if c.IsSet("from") {
			return nil, ctl.Usagef("--from needs --receipt, which says what the site has")
		}
		return nil, nil
	}
	info, err := os.Stat(path)
	if err != nil {
		return nil, fmt.Errorf("--receipt: %w", err)
	}
	if info.Size() > bundle.MaxReceipt {
		return nil, fmt.Errorf("--receipt %s: %w", path, bundle.ErrNotReceipt)
	}
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("--receipt: %w", err)
	}
	known, err := knownAuthorities(p, c)
	if err != nil {
		return nil, err
	}
	r, err := bundle.OpenReceipt(data, func(cert *x509.Certificate, at time.Time) error {
		err := pki.ErrWrongCluster
		for _, ca := range known {
			if err = pki.VerifySigner(ca, cert, at); err == nil {
				return nil
			}
		}
		return err
	})
	if errors.Is(err, pki.ErrWrongCluster) {
		return nil, ctl.WithHint(fmt.Errorf("--receipt %s: signed by an unknown cluster", path),
			"--authority FILE, with a copy of DATA_DIR/keys/ca.crt from a manager of the site")
	}
	if err != nil {
		return nil, fmt.Errorf("--receipt %s: %w", path, err)
	}
	return r, nil
}

// knownAuthorities returns the certificates of known clusters, in PEM.
func knownAuthorities(p *ctl.Program, c *cli.Context) (all []string, err error) {
	if path := c.String("authority"); path != "" {
		text, err := textfile.Read(path)
		if err != nil {
			return nil, fmt.Errorf("--authority: %w", err)
		}
		return []string{string(text)}, nil
	}
	path, err := p.ConfigPath(p.ReadClientFlags(c))
	if err != nil {
		return nil, nil // without a home directory there are no logins
	}
	cfg, err := contexts.Load(path)
	for _, x := range append(cfg.Contexts, relaylogin.Visited(path)...) {
		all = append(all, x.CA)
	}
	return all, err
}

// layoutImageNames returns the image names in the index of an OCI layout.
func layoutImageNames(index []byte) (names []string) {
	var x struct {
		Manifests []struct {
			Annotations map[string]string `json:"annotations"`
		} `json:"manifests"`
	}
	_ = json.Unmarshal(index, &x) // the signature covers it
	for _, m := range x.Manifests {
		names = append(names, m.Annotations[ociarchive.NameAnnotation])
	}
	return names
}
