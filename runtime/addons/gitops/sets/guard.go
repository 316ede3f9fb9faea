package sets

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/manifest/undo"
	"warren.io/warren/runtime/manifest/unfilled"
	"warren.io/warren/runtime/store"
)

// compare compares a new revision with the cluster. Unless it is forced, it refuses one that would start a service on an empty volume in
// place of its data: that runs well, so nothing else would notice.
func (s Store) compare(ctx context.Context, v v1.SetVersion, objects []meta.Object, o manifest.Options) (manifest.Plan, error) {
	plan, err := s.changesTo(ctx, objects, o)
	if other := (*manifest.OtherSetError)(nil); errors.As(err, &other) && other.Set == v1.KioskSet {
		err = fmt.Errorf("%w\nto take over from a kiosk's directory: run its node without --manifests, and then warrenctl delete set/%s, "+
			"which leaves its objects running", err, v1.KioskSet)
	}
	if err == nil {
		err = errors.Join(s.checkOneCommit(plan), s.checkNodeSettings(ctx, o.Set, plan))
	}
	if v.Force || IsTemporary(err) {
		return plan, err
	}
	if err == nil {
		err = errors.Join(s.checkLockOut(ctx, o.Set, plan), s.checkRevoked(ctx, objects, plan, o),
			s.checkVariables(ctx, objects, plan), manifest.CheckImports(ctx, s.Store, objects))
	}
	abandoned, failed := manifest.FindAbandoned(ctx, s.Store, objects, o)
	if len(abandoned) == 0 {
		return plan, errors.Join(err, failed)
	}
	return plan, errors.Join(abandonedError(o.Set, abandoned), err)
}

// checkVariables looks at the whole revision, since it may take several commits. The steps lack the values of Secrets.
func (s Store) checkVariables(ctx context.Context, objects []meta.Object, plan manifest.Plan) error {
	written := undo.Index(objects)
	var wrong []error
	for _, step := range plan.Steps {
		if o := written[step.Key]; o != nil && (step.Action == manifest.Created || step.Action == manifest.Configured) {
			wrong = append(wrong, unfilled.CheckFile(ctx, s.Store, o))
		}
	}
	return errors.Join(wrong...)
}

func abandonedError(set string, all []manifest.Abandoned) error {
	var lines, services []string
	for _, a := range all {
		lines, services = append(lines, a.String()), append(services, "service/"+a.Service)
	}
	slices.Sort(services)
	how := "warrenctl delete " + strings.Join(slices.Compact(services), " ")
	if name, ok := strings.CutPrefix(set, v1.GitSetPrefix); ok {
		how = "warrenctl gitops sync " + name + " --force"
	} else if set != v1.KioskSet {
		how += ", and then apply the bundle again"
	}
	return fmt.Errorf("%s\nor, to start without the data: %s", strings.Join(lines, "\n"), how)
}

// inherits returns the function that selects the sets whose objects a revision takes over: its Compose projects as warrenctl apply has
// made them, and those of sources that are gone.
func (s Store) inherits(ctx context.Context, v v1.SetVersion) func(set string) bool {
	isOrphaned, noKiosk := manifest.Orphans(ctx, s.Store), sync.OnceValue(func() bool { return s.isKioskGone(ctx) })
	return func(set string) bool {
		return slices.Contains(v.Files.Projects, set) || isOrphaned(set) || set == v1.KioskSet && noKiosk()
	}
}

// isKioskGone reports whether somebody has deleted the set of the kiosk's directory. That has no set either
// while it is refused.
func (s Store) isKioskGone(ctx context.Context) bool {
	if _, err := s.Get(ctx, v1.KioskSet); !errors.Is(err, store.ErrNotFound) {
		return false
	}
	nodes, _, err := list[v1.Node](ctx, s.Store)
	return err == nil && !v1.StateOfKiosk(nil, nodes...).Failed
}
