package rollout

import (
	"errors"
	"fmt"
	"strings"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/resource"
)

func rolloutUndo(p *ctl.Program, c *cli.Context) error {
	s, keys, err := rolloutSelection(p, c)
	if err != nil {
		return err
	}
	if len(keys) != 1 {
		return ctl.Usagef("undo updates of one service at a time")
	}
	all, err := listRevisions(c.Context, s, keys[0].Name)
	if err != nil {
		return err
	}
	w := newRolloutWaiter(p, keys)
	w.expect = newExpectation(c.Context, s, v1.ConfigKind.Name, v1.SecretKind.Name, v1.ContentRevisionKind.Name)
	note := ""
	err = resource.Modify(p, c.Context, s, keys, func(o meta.Object) (string, error) {
		svc, was := o.(*v1.Service), o.Clone().(*v1.Service)
		r, err := findRevision(svc, all, c.Int64("to"))
		if err != nil {
			return "", err
		}
		if note, err = restoreRevision(svc, r, c.Bool("with-sources"), w.expect.lookUp); err != nil {
			return "", err
		}
		if w.expect.wrote(was, svc); v1.TemplateHash(was) != v1.TemplateHash(svc) {
			w.oldTemplates = map[meta.Key]string{svc.Key(): v1.WantedTemplate(was)}
		}
		return fmt.Sprintf("returns to revision %d", r.Spec.Number), nil
	})
	if err != nil {
		return err
	}
	if note != "" {
		p.Note("%s", note)
	}
	if !c.Bool("wait") {
		return nil
	}
	return w.Run(c.Context, WatchServices(s), ctl.TimeoutOf(c))
}

// restoreRevision changes a service back to a revision, and returns what the user has to know about its Secrets and Configs.
func restoreRevision(svc *v1.Service, r *v1.Revision, withSources bool, get func(meta.Key) meta.Object) (note string, err error) {
	before := v1.TemplateHash(svc)
	r.Spec.Restore(svc)
	svc.Metadata.Annotate(v1.AnnotationPaused, "") // or the revision that is undone would serve on
	svc.Metadata.Annotate(v1.AnnotationRestoredSources, "")
	changed := strings.Join(r.Spec.ChangedSince(get), ", ")
	rolledBack := svc.Status.Rollout != nil && svc.Status.Rollout.Phase == v1.RolledBack && svc.Status.Rollout.To == r.Spec.Number
	switch {
	case changed == "":
		return "", nil
	case !withSources && before != v1.TemplateHash(svc) && !rolledBack:
		return fmt.Sprintf("revision %d used other versions of %s; their current content is kept, unless you add --with-sources", r.Spec.Number, changed), nil
	}
	var parts []string
	for _, source := range r.Spec.Sources {
		now := get(source.Key())
		if now != nil && (source.Version == 0 || source.Version == v1.ContentVersion(now)) {
			continue
		}
		if now == nil || get(meta.Key{Kind: v1.ContentRevisionKind.Name, Name: v1.ContentRevisionName(source)}) == nil {
			lost := fmt.Sprintf("the version of %s that revision %d used was not kept", ctl.RefName(source.Kind, source.Name), r.Spec.Number)
			if withSources || before == v1.TemplateHash(svc) {
				return "", ctl.WithHint(errors.New(lost), "apply its earlier content")
			}
			return lost + "; the current content is kept", nil
		}
		parts = append(parts, v1.FormatRestored(source, now))
	}
	svc.Metadata.Annotate(v1.AnnotationRestoredSources, strings.Join(parts, " "))
	return fmt.Sprintf("its tasks get %s as in revision %d, until the service is applied again or that changes", changed, r.Spec.Number), nil
}

// CanUndo reports whether undo finds a revision to return to without --to. all are the revisions of the service, the newest first.
func CanUndo(s *v1.Service, all []*v1.Revision) bool {
	_, err := findRevision(s, all, 0)
	return err == nil
}

// findRevision returns the revision to return to.
func findRevision(s *v1.Service, all []*v1.Revision, to int64) (*v1.Revision, error) {
	list := "warrenctl rollout history service/" + s.Metadata.Name
	if len(all) == 0 {
		return nil, &ctl.ExitError{Err: errors.New(ctl.RefName(s.Kind, s.Metadata.Name) + " has only one revision, so there is nothing to undo"),
			Code: ctl.CodeNegative}
	}
	if r := s.Status.Rollout; to == 0 && r != nil && r.Phase == v1.RolledBack {
		to = r.To
	}
	for i, r := range all {
		if to == r.Spec.Number || to == 0 && i > 0 && r.Status.Good && r.Status.Failure == "" {
			return r, nil
		}
	}
	if to == 0 {
		return nil, ctl.WithHint(fmt.Errorf("%s has no earlier good revision; select one with --to", ctl.RefName(s.Kind, s.Metadata.Name)), "%s",
			list)
	}
	return nil, ctl.WithHint(fmt.Errorf("%s has no revision %d", ctl.RefName(s.Kind, s.Metadata.Name), to), "%s", list)
}
