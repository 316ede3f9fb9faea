package apply

import (
	"archive/tar"
	"bytes"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/compose/upload"
	"warren.io/warren/runtime/manifest"
)

// settleSingleFiles refuses the edit of a mounted file of Compose that a task has changed, too, unless the user has
// decided. A node prefers the edit, so keeping the task's version means leaving the edit out.
func (x *change) settleSingleFiles(c *cli.Context) error {
	r, err := resolutionOf(c)
	mountsFiles := slices.ContainsFunc(x.templates(), (*v1.TaskTemplate).HasWritableSources)
	if err != nil || x.read.Project == nil || !mountsFiles || !x.mayWrite() || r == upload.Overwrite {
		return err
	}
	sources, conflicts := x.contestedFiles(c.Context)
	if len(sources) == 0 {
		return nil
	}
	if r == upload.Refuse {
		return x.refuse(conflictError(conflicts))
	}
	x.p.Note("%s; your version is left out this time", strings.Join(conflicts, "\n"))
	x.objects = slices.DeleteFunc(x.objects, func(o meta.Object) bool { return slices.Contains(sources, o.Key()) })
	keeps := x.options.Keeps
	x.options.Keeps = func(key meta.Key) bool { return slices.Contains(sources, key) || keeps(key) }
	return nil
}

// contestedFiles returns the Secrets and Configs of edited files that tasks have changed, too, and a line for each task.
// A status says only that a task has changed some file, so one that cannot be compared counts as changed.
func (x *change) contestedFiles(ctx context.Context) (sources []meta.Key, conflicts []string) {
	for _, t := range resource.TasksIfReadable(ctx, x.s) {
		if !t.Status.ChangedFiles || !t.Metadata.Deleted.IsZero() {
			continue
		}
		for _, m := range t.Spec.Mounts {
			key, _ := m.Source()
			if !m.Writable || m.Extract == "." {
				continue
			}
			edit, isEdited := x.editOf(ctx, key)
			if !isEdited {
				continue
			}
			theirs, err := x.readFile(ctx, t, m.Target())
			if err != nil || !hasContent(edit.From, m.Key, theirs) && !hasContent(edit.To, m.Key, theirs) {
				sources = append(sources, key)
				conflicts = append(conflicts, fmt.Sprintf("both you and task %s have changed %s", t.Metadata.Name, m.Target()))
			}
		}
	}
	return sources, conflicts
}

// editOf returns the step by which the change gives a Secret or Config other content.
func (x *change) editOf(ctx context.Context, key meta.Key) (edit manifest.Step, ok bool) {
	i := slices.IndexFunc(x.objects, func(o meta.Object) bool { return o.Key() == key })
	if i < 0 {
		return edit, false
	}
	plan, _ := manifest.Compare(ctx, resource.WritableKinds(x.s), x.objects[i:i+1], manifest.Options{Set: x.options.Set}) // the commit reports mistakes
	if len(plan.Steps) == 0 {
		return edit, false
	}
	edit = plan.Steps[0]
	edit.To = x.objects[i]
	return edit, edit.From != nil && meta.SpecChanged(edit.From, plan.Steps[0].To)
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
