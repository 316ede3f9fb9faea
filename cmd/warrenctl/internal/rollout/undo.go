package rollout

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/printer"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/explain/rollouts"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/policy/imagechoice"
	"warren.io/warren/runtime/store"
)

// UndoHelp ends the description of the verbs that use Undo.
const UndoHelp = "It prints what it reverts and what it leaves. On a terminal it asks first, unless you add --yes.\n" +
	"If it does not ask, and the last change was outside the task template, it refuses: apply the earlier file."

// YesFlag returns the flag that keeps Undo from asking.
func YesFlag() cli.Flag { return &cli.BoolFlag{Name: "yes", Usage: "do not ask"} }

// Undo returns a service to an earlier revision, for rollout undo and service rollback.
type Undo struct {
	// Ask is set if the user has to agree first.
	Ask bool

	p      *ctl.Program
	c      *cli.Context
	s      *client.Store
	lookUp func(meta.Key) meta.Object // see manifest.RestoreRevision
	shown  string                     // the last description
}

// NewUndo reads the flags --yes and, if the verb has them, --to and --with-sources.
func NewUndo(p *ctl.Program, c *cli.Context, s *client.Store) *Undo {
	return &Undo{Ask: p.Interactive && ctl.IsTerminal(p.In) && !c.Bool("yes"), p: p, c: c, s: s,
		lookUp: rollouts.LookUpIn(c.Context, s, v1.ConfigKind.Name, v1.SecretKind.Name, v1.ContentRevisionKind.Name,
			v1.ServiceKind.Name, v1.VolumeKind.Name, v1.ClusterKind.Name)}
}

// Restore changes svc back to a revision, which it returns, and tells the user what that does. When it is called again
// after a conflict, it speaks and asks only if the effect is another one.
func (u *Undo) Restore(svc *v1.Service) (*v1.Revision, error) {
	all, err := revisionsForUndo(u.c.Context, u.s, svc.Metadata.Name)
	if err != nil {
		return nil, err
	}
	was := svc.Clone().(*v1.Service)
	to, err := manifest.UndoTarget(svc, all, u.c.Int64("to"))
	if err != nil {
		return nil, undoError(svc, err)
	}
	if err := u.checkImages(to); err != nil {
		return nil, undoError(svc, err)
	}
	note, err := manifest.RestoreRevision(svc, to, u.c.Bool("with-sources"), u.lookUp)
	if err != nil {
		return nil, undoError(svc, err)
	}
	if u.c.Command.Name != "undo" { // only that verb has the flag
		note = strings.Replace(note, "add --with-sources", "use rollout undo --with-sources", 1)
	}
	lastChange, err := u.s.Get(u.c.Context, meta.Key{Kind: v1.EventKind.Name, Name: v1.EventName(svc.Key(), v1.ReasonChanged)})
	if err != nil && !errors.Is(err, store.ErrNotFound) {
		return nil, err
	}
	asks := u.Ask && !resource.Unchanged(was, svc)
	if isChosen := asks || u.p.Review != nil || u.c.Int64("to") != 0; !isChosen {
		if err := manifest.CheckUndo(was, all, to, lastChange); err != nil {
			return nil, ctl.WithHint(err, "apply the earlier file; or, to revert only the task template: "+
				"warrenctl rollout undo service/%s --to %d", svc.Metadata.Name, to.Spec.Number)
		}
		if err := manifest.CheckUndoOnData(was, to, u.lookUp); err != nil {
			return nil, ctl.WithHint(err, "warrenctl rollout undo service/%s --to %d, to go back on the present data",
				svc.Metadata.Name, to.Spec.Number)
		}
	}
	var text strings.Builder
	switch fields := revertedFields(was, svc, to); {
	case u.p.Review != nil: // the page lists the fields itself
	case len(fields) > 0:
		fmt.Fprintf(&text, "going back to revision %d reverts:\n", to.Spec.Number)
		printer.Changes(&text, fields)
	case asks:
		fmt.Fprintf(&text, "going back to revision %d changes no field of the service\n", to.Spec.Number)
	}
	if left := manifest.LeftByUndo(was, all, to, lastChange); len(left) > 0 {
		fmt.Fprintf(&text, "these newer changes stay, since a revision has only the task template:\n    %s\n", strings.Join(left, "\n    "))
	}
	return to, u.announce(strings.TrimSuffix(text.String()+note, "\n"), asks)
}

// listImages returns the objects that imagechoice.CheckRevision needs.
func listImages(ctx context.Context, s *client.Store) ([]meta.Object, error) {
	kinds := []string{v1.NodeKind.Name, v1.ImageCopyKind.Name}
	return manifest.ListKinds(ctx, s.Only(kinds...), kinds...)
}

func (u *Undo) checkImages(r *v1.Revision) error {
	objects, err := listImages(u.c.Context, u.s)
	if err != nil {
		return err
	}
	return imagechoice.CheckRevision(r, objects)
}

func (u *Undo) announce(description string, asks bool) error {
	if description == u.shown {
		return nil
	}
	u.shown = description
	u.p.Note("%s", description)
	if asks && !u.p.Confirm(u.c.Context) {
		return ctl.WithHint(errors.New("not confirmed; nothing was changed"), "the same command with --yes")
	}
	return nil
}

// revertedFields returns what an undo changes in the template, and in the content of its image.
func revertedFields(was, now *v1.Service, to *v1.Revision) []manifest.FieldChange {
	fields := slices.DeleteFunc(manifest.Changes(was, now), func(f manifest.FieldChange) bool {
		return strings.HasPrefix(f.Path, "metadata.annotations.") // those carry the request
	})
	runs, gets := was.Status.Image.Digest, to.Status.Image.Digest
	tagHasMoved := was.Spec.Image == now.Spec.Image && runs != "" && gets != "" && runs != gets
	if tagHasMoved {
		fields = append(fields, manifest.FieldChange{Path: "image digest", From: runs, To: gets})
	}
	return fields
}
