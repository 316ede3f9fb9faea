// Package edit has the verbs that change resources without a manifest: create, delete, edit, patch, set, expose, label and others.
package edit

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/cmd/warrenctl/internal/system"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/store"
)

// Command returns the verb edit.
func Command(p *ctl.Program) *cli.Command {
	return &cli.Command{
		Name: "edit", Usage: "edit a resource in an editor", ArgsUsage: "KIND/NAME",
		Description: "The editor is set by VISUAL or EDITOR (default: vi). The saved text is checked like a file for apply; if there is a\n" +
			"mistake, nothing changes and your text is kept.",
		Action: func(c *cli.Context) error {
			kind, keys, err := resource.CatalogOf(p, c).KeysOf(c.Args().Slice())
			if kind == v1.ClusterKind && len(keys) == 0 {
				keys = []meta.Key{{Kind: kind.Name, Name: v1.ClusterName}} // there is only one
			}
			switch {
			case err != nil:
				return err
			case len(keys) != 1:
				return ctl.WithHint(ctl.Usagef("name one resource to edit"), "warrenctl edit service/NAME")
			}
			if k := resource.KindsOf(keys)[0]; !k.UserWritable() {
				return ctl.Usagef("%s are managed by the cluster and cannot be edited", k.Plural)
			}
			s, err := p.Client(c)
			if err != nil {
				return err
			}
			// Ctrl-C in the editor must not end warrenctl.
			return editObject(p, context.WithoutCancel(c.Context), s, keys[0])
		},
	}
}

func editObject(p *ctl.Program, ctx context.Context, s store.Store, key meta.Key) error {
	was, err := s.Get(ctx, key)
	if err != nil {
		return ctl.ObjectError(key, err)
	}
	file, err := writeDraft(p.Getenv("TMPDIR"), was)
	if err != nil {
		return fmt.Errorf("edit: %w", err)
	}
	before, _ := os.ReadFile(file)
	err = runEditor(p, file)
	if after, e := os.ReadFile(file); err != nil && e == nil && bytes.Equal(before, after) {
		return errors.Join(ctl.WithHint(err, "EDITOR=vi warrenctl edit %s, or another editor", ctl.RefName(key.Kind, key.Name)),
			os.Remove(file)) // there is nothing to keep
	}
	if err == nil {
		err = saveEdited(p, ctx, s, was, file)
	}
	if err != nil {
		p.Note("your text is in %s", file)
		var e *ctl.ExitError
		if !errors.As(err, &e) || e.Hint == "" {
			err = ctl.WithHint(err, "fix it, then warrenctl apply -f %s", file)
		}
		return err
	}
	return os.Remove(file)
}

// writeDraft writes the editable part of an object to a temporary file.
func writeDraft(dir string, was meta.Object) (string, error) {
	k, err := resource.KindOf(was.Key().Kind)
	if err != nil {
		return "", err
	}
	o := k.New()
	m := o.Meta()
	m.Name, m.Labels, m.Annotations = was.Meta().Name, was.Meta().Labels, was.Meta().Annotations
	meta.CopySpec(o, was)
	text, err := manifest.YAML(v1.Unwrap(o))
	if err != nil {
		return "", err
	}
	f, err := os.CreateTemp(dir, "warren-"+was.Meta().Name+"-*.yaml")
	if err != nil {
		return "", err
	}
	_, err = f.Write(text)
	return f.Name(), errors.Join(err, f.Close())
}

// runEditor opens the file in the editor and waits until that exits.
func runEditor(p *ctl.Program, file string) error {
	editor := cmp.Or(p.Getenv("VISUAL"), p.Getenv("EDITOR"), system.Editor)
	cmd := system.Edit(editor, file)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = p.In, ctl.UnwrapOutput(p.Out), p.Err
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("editor %s: %w", editor, err)
	}
	return nil
}

// saveEdited commits the text, unless the object has changed meanwhile.
func saveEdited(p *ctl.Program, ctx context.Context, s store.Store, was meta.Object, file string) error {
	docs, err := manifest.Read(strings.NewReader(""), file)
	if err != nil {
		return err
	}
	if len(docs) != 1 || docs[0].Object.Key() != was.Key() {
		return fmt.Errorf("the text must describe only %s; edit cannot change names", ctl.RefName(was.Key().Kind, was.Meta().Name))
	}
	text := docs[0].Object
	return resource.Modify(p, ctx, s, []meta.Key{was.Key()}, func(o meta.Object) (string, error) {
		if !resource.Unchanged(was, o) {
			return "", fmt.Errorf("%s was changed by someone else in the meantime", ctl.RefName(was.Key().Kind, was.Meta().Name))
		}
		o.Meta().Labels, o.Meta().Annotations = text.Meta().Labels, text.Meta().Annotations
		meta.CopySpec(o, text)
		return "configured", nil
	})
}
