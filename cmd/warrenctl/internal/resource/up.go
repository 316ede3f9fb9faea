package resource

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/policy/projects"
)

// Up is what compose up asks of apply beyond its flags, and what it learns in return. So the files are read only once.
type Up struct {
	// Names are the services to apply, as the files call them. Default: all.
	Names []string
	// NoDeps leaves out all other services.
	NoDeps bool
	// NoBuild keeps images that the cluster lacks from being built.
	NoBuild bool
	// OneOff is set for compose run, whose service is the only one of Names.
	OneOff *OneOff
	// Project and Services are those that the names mean. Select sets them.
	Project  Project
	Services []meta.Key
	// Before is the state that the change has found. ChooseStarts sets it.
	Before *Life
	// IsCommitted is set once the cluster has the change, which is Plan.
	IsCommitted bool
	Plan        manifest.Plan
}

type upKey struct{}

// In returns a context in which UpOf finds u.
func (u *Up) In(ctx context.Context) context.Context { return context.WithValue(ctx, upKey{}, u) }

// UpOf returns the request of compose up, or nil.
func UpOf(ctx context.Context) *Up {
	u, _ := ctx.Value(upKey{}).(*Up)
	return u
}

// Select returns the named services among a project's objects, with their Ingresses and all that they need.
func (u *Up) Select(project Project, objects []meta.Object) ([]meta.Object, error) {
	u.Project = project
	if len(u.Names) == 0 {
		u.Services = ctl.Collect(OfKind(v1.ServiceKind, objects), meta.Object.Key)
		return objects, nil
	}
	for _, name := range u.Names {
		key, ok := project.find(objects, name, v1.ServiceKind.Name)
		if !ok {
			return nil, fmt.Errorf("the files have no service %s", name)
		}
		u.Services = append(u.Services, key)
	}
	if u.OneOff != nil {
		if err := u.OneOff.prepare(Find[*v1.Service](objects, u.Services[0].Name), u.NoDeps); err != nil {
			return nil, err
		}
	}
	needed := map[meta.Key]bool{}
	for next := slices.Clone(u.Services); len(next) > 0; next = next[1:] {
		i := slices.IndexFunc(objects, func(o meta.Object) bool { return o.Key() == next[0] })
		if i < 0 || needed[next[0]] || u.leavesOut(next[0]) {
			continue
		}
		needed[next[0]] = true
		next = append(next, projects.References(objects[i])...)
		for name := range strings.FieldsSeq(objects[i].Meta().Annotations[manifest.AnnotationIngresses]) {
			next = append(next, meta.Key{Kind: v1.IngressKind.Name, Name: name})
		}
	}
	return slices.DeleteFunc(slices.Clone(objects), func(o meta.Object) bool { return !needed[o.Key()] }), nil
}

func (u *Up) leavesOut(key meta.Key) bool {
	return u.NoDeps && key.Kind == v1.ServiceKind.Name && !slices.Contains(u.Services, key)
}

// ChooseStarts returns the selected services whose stopped and exited tasks start again.
func (u *Up) ChooseStarts(p *ctl.Program, ctx context.Context, s *client.Store, selected []meta.Object) (_ []meta.Key, err error) {
	if u.Before, err = ReadLife(ctx, s); err != nil {
		return nil, err
	}
	starts := u.Before.Startable(ctl.Collect(OfKind(v1.ServiceKind, selected), meta.Object.Key))
	return slices.DeleteFunc(starts, func(key meta.Key) bool {
		why := u.Before.WhyNoRequests([]meta.Key{key})
		if why != "" {
			p.Note("%s has ended, and runs again only if it has changed: %s", key.Name, why)
		}
		return why != ""
	}), nil
}

// WaiveDependencies keeps the selected services from waiting for one that is left out, and is not up or waits itself.
// The next up takes that back.
func (u *Up) WaiveDependencies(ctx context.Context, s *client.Store, selected []meta.Object) error {
	if !u.NoDeps {
		return nil
	}
	stored, _, err := s.Only(v1.ServiceKind.Name).List(ctx)
	if err != nil {
		return err
	}
	for _, svc := range All[*v1.Service](selected) {
		svc.Spec.DependsOn = slices.DeleteFunc(svc.Spec.DependsOn, func(on v1.Dependency) bool {
			other := Find[*v1.Service](stored, on.Service)
			return u.leavesOut(on.Key()) && other != nil && v1.AwaitedUpdates(other) != "" // which would hold up this one's, too
		})
		for i := range svc.Spec.DependsOn {
			on := &svc.Spec.DependsOn[i]
			other := Find[*v1.Service](stored, on.Service)
			if isUp := other != nil && isAvailable(other, on.Condition); !isUp && u.leavesOut(on.Key()) {
				on.Optional = true
			}
		}
	}
	return nil
}

func isAvailable(s *v1.Service, condition v1.DependencyCondition) bool {
	return s.Status.Ready > 0 || s.Status.Completed > 0 && condition != v1.DependsReady
}
