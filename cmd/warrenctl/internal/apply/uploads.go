package apply

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/urfave/cli/v2"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/compose/upload"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/policy/composename"
)

// followed is a volume with data, and the files that are about to be merged into it.
type followed struct {
	volume *v1.Volume
	files  upload.Index
	source string // what the user calls them
}

func resolutionOf(c *cli.Context) (upload.Resolution, error) {
	r := upload.Resolution(c.String(resource.OnConflict))
	if r != upload.Refuse && r != upload.Keep && r != upload.Overwrite {
		return r, ctl.Usagef("unknown --%s %q; use keep or overwrite", resource.OnConflict, r)
	}
	return r, nil
}

// findConflicts refuses files that tasks have changed, too, unless the user has decided. It returns the volumes for
// which that decision is needed.
func (x *change) findConflicts(c *cli.Context) (contested []followed, _ error) {
	r, err := resolutionOf(c)
	if err != nil || !x.mayWrite() {
		return nil, err
	}
	all, err := x.followedVolumes(c.Context)
	if err != nil {
		return nil, err
	}
	sources, conflicts := x.contestedFiles(c.Context, x.uploadedFiles(c.Context))
	switch {
	case len(sources) > 0 && r == upload.Keep:
		x.p.Note("%s; your version is left out this time", strings.Join(conflicts, "\n"))
		x.leaveOut(sources)
	case len(sources) > 0 && r == upload.Overwrite:
		x.p.Note("%s; the task's version is set aside on its node", strings.Join(conflicts, "\n"))
	}
	for _, f := range all {
		a, err := x.compareUpload(c.Context, f, upload.Refuse)
		if err != nil {
			return nil, err
		}
		if a.Count+a.Removals == 0 {
			continue
		}
		if f.files.IsEmpty() && a.Count > 0 && r != upload.Keep {
			return nil, x.refuse(f.inUse(a))
		}
		contested, conflicts = append(contested, f), append(conflicts, f.describe(a)...)
		if verb := map[upload.Resolution]string{upload.Keep: "keeps", upload.Overwrite: "loses"}[r]; verb != "" {
			x.p.Note("volume %s %s its own version of %s", f.volume.Metadata.Name, verb,
				cmp.Or(upload.Abbreviate(a.Conflicts, a.Count), ctl.Plural(a.Removals, "file")))
		}
	}
	if len(conflicts) == 0 || r != upload.Refuse {
		return contested, nil
	}
	return nil, x.refuse(ctl.WithHint(fmt.Errorf("%s\nnothing was changed", strings.Join(conflicts, "\n")),
		"--%s overwrite for your version, or --%[1]s keep for the other; warrenctl cp copies single files either way", resource.OnConflict))
}

func (f followed) describe(a upload.Answer) (lines []string) {
	name, files := f.volume.Metadata.Name, upload.Abbreviate(a.Conflicts, a.Count)
	switch {
	case f.files.IsEmpty():
		return []string{fmt.Sprintf("%s is empty or missing, so volume %s would lose %s that came from there",
			f.source, name, ctl.Plural(a.Removals, "file"))}
	case a.HasNoBase:
		lines = append(lines, fmt.Sprintf("volume %s differs from %s, and has no record of who has changed what: %s", name, f.source, files))
	case a.Count > 0:
		lines = append(lines, fmt.Sprintf("both you and tasks have changed files of %s (volume %s): %s", f.source, name, files))
	}
	if a.Removals > 0 {
		lines = append(lines, fmt.Sprintf("%s lacks most of what was uploaded, so volume %s would lose %s", f.source, name, ctl.Plural(a.Removals, "file")))
	}
	return lines
}

// inUse is the refusal of an empty directory whose files tasks have changed. No flag removes those: it is more likely a
// checkout without a database.
func (f followed) inUse(a upload.Answer) error {
	err := fmt.Errorf("%s is empty or missing, but tasks have changed files of volume %s that came from there: %s\nnothing was changed",
		f.source, f.volume.Metadata.Name, upload.Abbreviate(a.Conflicts, a.Count))
	return ctl.WithHint(err, "--%s keep; to be rid of them, remove them in a task", resource.OnConflict)
}

// resolveConflicts tells the nodes what the user has decided.
func (x *change) resolveConflicts(c *cli.Context, contested []followed) error {
	takesEffectAtOnce := func(f followed) bool { return f.files.IsEmpty() }
	if slices.ContainsFunc(contested, takesEffectAtOnce) {
		if err := x.rehearse(c.Context); err != nil {
			return err
		}
	}
	for _, f := range contested {
		if _, err := x.compareUpload(c.Context, f, upload.Resolution(c.String(resource.OnConflict))); err != nil {
			return err
		}
	}
	return nil
}

func (x *change) compareUpload(ctx context.Context, f followed, r upload.Resolution) (upload.Answer, error) {
	v := f.volume
	a, err := f.files.Compare(r, func(q upload.Question) (upload.Answer, error) {
		return x.s.Host.CompareUpload(client.WithNode(ctx, v.Status.Node), v1.DataID(v.Metadata.Name, v.Metadata.UID), q)
	})
	if err != nil && !errors.Is(err, host.ErrNotFound) {
		return a, fmt.Errorf("compare your files with volume %s: %w", v.Metadata.Name, err)
	}
	return a, nil
}

// followedVolumes leaves out the volumes whose node cannot be asked. That node rejects a task whose files are in conflict.
func (x *change) followedVolumes(ctx context.Context) (all []followed, _ error) {
	seeds := map[string]*v1.Mount{}
	for _, t := range x.templates() {
		for m := range t.AllMounts() {
			if m.Seed.Follow || x.isEmptyDirectory(m) {
				seeds[m.Volume] = m
			}
		}
	}
	if len(seeds) == 0 {
		return nil, nil
	}
	state, _, err := x.s.Only(v1.VolumeKind.Name, v1.NodeKind.Name).List(ctx)
	if err != nil {
		return nil, err
	}
	for _, v := range resource.All[*v1.Volume](state) {
		m, node := seeds[cmp.Or(v.Spec.SlotOf, v.Metadata.Name)], resource.Find[*v1.Node](state, v.Status.Node)
		canAnswer := node != nil && node.Status.State == v1.NodeReady && v1.Supports(node, v1.FeatureUploads)
		if m == nil || !canAnswer {
			continue
		}
		if files := x.indexOf(m); files != nil {
			written := cmp.Or(resource.Find[*v1.Volume](x.objects, m.Volume), v)
			all = append(all, followed{v, files, cmp.Or(composename.OriginOf(written).Source, "secret "+m.Seed.Secret)})
		}
	}
	return all, nil
}

// isEmptyDirectory reports whether a mount is of a Compose directory that has no files, and so no seed.
func (x *change) isEmptyDirectory(m *v1.Mount) bool {
	if !m.NoCopy {
		return false
	}
	v := resource.Find[*v1.Volume](x.objects, m.Volume)
	return v != nil && composename.OriginOf(v).IsDirectory() && v.Metadata.Annotations[manifest.AnnotationUnreadable] == ""
}

func (x *change) templates() (all []*v1.TaskTemplate) {
	for _, o := range x.objects {
		if t := v1.TemplateOf(o); t != nil {
			all = append(all, t)
		}
	}
	return all
}

// indexOf returns the files of a seed, or nil if the change does not have them, or a node would reject them.
func (x *change) indexOf(m *v1.Mount) upload.Index {
	if !m.Seed.Follow {
		return upload.EmptyIndex()
	}
	for _, image := range x.read.Images() {
		if image.Ref() == m.ArchiveImage {
			return image.Index
		}
	}
	secret := resource.Find[*v1.Secret](x.objects, m.Seed.Secret)
	if secret == nil {
		return nil
	}
	files, err := upload.FromGzip(secret.Spec.Data.Values[m.Seed.Key]).Index()
	if err != nil {
		return nil
	}
	return files
}

// sendUploads sends the large directories that the cluster lacks.
func (x *change) sendUploads(ctx context.Context) error {
	images := slices.DeleteFunc(x.read.Images(), func(image *upload.Image) bool {
		return !slices.ContainsFunc(x.templates(), func(t *v1.TaskTemplate) bool { return slices.Contains(t.ArchiveImages(), image.Ref()) })
	})
	if len(images) == 0 {
		return nil
	}
	copies, _, err := x.s.Only(v1.ImageCopyKind.Name).List(ctx)
	if err != nil {
		return err
	}
	rehearse := sync.OnceValue(func() error { return x.rehearse(ctx) })
	for _, image := range images {
		isRecorded := slices.ContainsFunc(resource.All[*v1.ImageCopy](copies), func(c *v1.ImageCopy) bool {
			return v1.ImageName(c.Spec.Name)+"@"+c.Spec.Digest == image.Ref()
		})
		missing, err := x.s.Host.MissingParts(ctx, image)
		if err == nil && (!isRecorded || len(missing) > 0) {
			if err := rehearse(); err != nil {
				return err
			}
			err = x.s.Host.ImportUpload(ctx, image, missing)
		}
		if err != nil {
			return fmt.Errorf("send the files of %s: %w", image.Tag, err)
		}
	}
	return nil
}
