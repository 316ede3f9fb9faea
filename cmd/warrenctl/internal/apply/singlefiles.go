package apply

import (
	"archive/tar"
	"bytes"
	"context"
	"fmt"
	"io"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/manifest"
)

// leaveOut keeps the stored version of some Secrets and Configs. A node prefers the edit of a single file, so that is how
// a task keeps its own.
func (x *change) leaveOut(sources []meta.Key) {
	x.objects = slices.DeleteFunc(x.objects, func(o meta.Object) bool { return slices.Contains(sources, o.Key()) })
	keeps := x.options.Keeps
	x.options.Keeps = func(key meta.Key) bool { return slices.Contains(sources, key) || keeps(key) }
}

// uploadedFiles returns the Secrets and Configs that the change commits for the files of a Compose project.
func (x *change) uploadedFiles(ctx context.Context) []meta.Object {
	if x.read.Project == nil {
		return nil
	}
	objects := x.objects
	if up := resource.UpOf(ctx); up != nil && up.OneOff != nil {
		objects = up.OneOff.Withhold(x.read.Project, objects)
	}
	all := slices.Concat(resource.OfKind(v1.SecretKind, objects), resource.OfKind(v1.ConfigKind, objects))
	return slices.DeleteFunc(all, func(o meta.Object) bool { return v1.HoldsPrivateValues(o.Key()) })
}

// contestedFiles returns those of some files that are edited, and that tasks have changed, too, with a line for each task.
// A status says only that a task has changed some file, so one that cannot be compared counts as changed.
func (x *change) contestedFiles(ctx context.Context, files []meta.Object) (sources []meta.Key, conflicts []string) {
	if len(files) == 0 {
		return nil, nil
	}
	for _, t := range resource.TasksIfReadable(ctx, x.s) {
		if !t.Status.ChangedFiles || !t.Metadata.Deleted.IsZero() {
			continue
		}
		for _, m := range t.Spec.Mounts {
			key, _ := m.Source()
			i := slices.IndexFunc(files, func(o meta.Object) bool { return o.Key() == key })
			if i < 0 || !m.Writable || m.Extract == "." {
				continue
			}
			if conflict := x.conflictAt(ctx, t, &m, files[i]); conflict != "" {
				sources, conflicts = append(sources, key), append(conflicts, conflict)
			}
		}
	}
	return sources, conflicts
}

// conflictAt says that both sides have changed the file of a task's mount, or returns "".
func (x *change) conflictAt(ctx context.Context, t *v1.Task, m *v1.Mount, ours meta.Object) string {
	plan, _ := manifest.Compare(ctx, resource.WritableKinds(x.s), []meta.Object{ours}, manifest.Options{Set: x.options.Set})
	if len(plan.Steps) == 0 { // the commit reports the mistake
		return ""
	}
	base := plan.Steps[0].From
	if base == nil || !meta.SpecChanged(base, plan.Steps[0].To) {
		return ""
	}
	theirs, err := x.readFile(ctx, t, m.Target())
	switch {
	case err == nil && (hasContent(base, m.Key, theirs) || hasContent(ours, m.Key, theirs)):
		return ""
	case err == nil && m.Config != "":
		return fmt.Sprintf("both you and task %s have changed %s", t.Metadata.Name, m.Target())
	}
	return fmt.Sprintf("you have changed %s, and task %s may have, too: it has written to a mounted file", m.Target(), t.Metadata.Name)
}

// readFile returns as much of a task's file as it takes to compare it with a Secret or Config.
func (x *change) readFile(ctx context.Context, t *v1.Task, path string) (data []byte, err error) {
	err = ctl.Pipe(func(to io.Writer) error { return x.s.Host.ReadFiles(ctx, t.Metadata.Name, path, to) }, func(from io.Reader) error {
		archive := tar.NewReader(from)
		_, err := archive.Next()
		if err == nil {
			data, err = io.ReadAll(io.LimitReader(archive, v1.MaxData+1))
		}
		return err
	})
	return data, err
}

// hasContent is false for a stored Secret, whose values nobody can read.
func hasContent(source meta.Object, key string, data []byte) bool {
	switch o := source.(type) {
	case *v1.Config:
		text, isText := o.Spec.Data[key]
		blob, isBlob := o.Spec.BinaryData[key]
		return isText && text == string(data) || isBlob && bytes.Equal(blob, data)
	case *v1.Secret:
		text, isText := o.Spec.StringData.Values[key]
		blob, isBlob := o.Spec.Data.Values[key]
		return isText && text == string(data) || isBlob && bytes.Equal(blob, data)
	}
	return false
}
