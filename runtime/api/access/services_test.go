package access

import (
	"errors"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

var (
	grantedService = meta.Key{Kind: "Service", Name: "web"}
	grantedTask    = meta.Key{Kind: "Task", Name: "web-1-1"}
)

// withGrant returns the fleet with a grant for the task on w1. The grant is not validated.
func withGrant(t *testing.T, read, write string) *Authorizer {
	mem := fleet()
	change(t, mem, clusterKey, func(c *v1.Cluster) {
		c.Spec.APIAccess = []v1.APIGrant{{Service: "web", Read: strings.Fields(read), Write: strings.Fields(write)}}
	})
	web, _ := mem.Get(t.Context(), grantedService)
	change(t, mem, grantedTask, func(x *v1.Task) { x.Spec.APISocket, x.Metadata.Owner = true, meta.OwnerOf(web) })
	return &Authorizer{Store: mem, OnDenied: func(Caller, error) {}}
}

func viewOfTask(t *testing.T, a *Authorizer) (store.Store, error) {
	return a.View(a.TaskCaller(t.Context(), "w1", grantedTask.Name).Context(t.Context()))
}

func overwrite(o meta.Object) store.Op {
	return store.Op{Verb: store.Put, Key: o.Key(), Object: o, Guard: store.Any}
}

func TestCallsOfServices(t *testing.T) {
	a := withGrant(t, "", "Service Task")
	for node, want := range map[string]string{"w1": "Commit Get List Preview Watch Whoami", "w2": ""} {
		var allowed []string
		for method := range calls {
			if a.Authorize(t.Context(), a.TaskCaller(t.Context(), node, grantedTask.Name), method) == nil {
				allowed = append(allowed, path.Base(method))
			}
		}
		if slices.Sort(allowed); strings.Join(allowed, " ") != want {
			t.Errorf("through %s the task may call %v, want %q", node, allowed, want)
		}
	}
}

func TestServiceIsLimitedToItsKinds(t *testing.T) {
	a := withGrant(t, "Service Door", "Config Camera")
	view, _ := viewOfTask(t, a)
	for _, c := range []struct {
		object      meta.Object
		read, write bool
	}{
		{meta.New[v1.Config]("x"), true, true},
		{meta.New[v1.Service]("x"), true, false},
		{meta.New[v1.Secret]("x"), false, false},
		{meta.New[v1.CustomResource]("Camera.x"), true, true},
		{meta.New[v1.CustomResource]("Door.x"), true, false},
		{meta.New[v1.CustomResource]("CameraKey.x"), false, false},
		{meta.New[v1.CustomResourceDefinition]("camera"), true, false},
		{meta.New[v1.CustomResourceDefinition]("camerakey"), false, false},
		{anEvent("", "CustomResource", "Camera.x"), true, true},
		{anEvent("", "CustomResource", "Door.x"), true, false},
		{anEvent("", "Config", "x"), true, false},
		{anEvent("", "Secret", "x"), false, false},
	} {
		key := c.object.Key()
		rev, _ := a.Store.Commit(t.Context(), overwrite(c.object))
		_, getErr := view.Get(t.Context(), key)
		all, _, _ := view.List(t.Context())
		raw, _, _ := store.ListRaw(t.Context(), view, key.Kind)
		for how, sees := range map[string]bool{
			"Get":     getErr == nil,
			"List":    slices.ContainsFunc(all, func(o meta.Object) bool { return o.Key() == key }),
			"ListRaw": slices.ContainsFunc(raw, func(o store.RawObject) bool { return o.Key == key }),
			"Watch":   len((<-view.Watch(t.Context(), rev-1)).Changes) > 0,
		} {
			if sees != c.read {
				t.Errorf("%s shows %s: %v, want %v", how, key, sees, c.read)
			}
		}
		if _, err := view.Commit(t.Context(), overwrite(c.object)); (err == nil) != c.write {
			t.Errorf("write %s: %v, want allowed = %v", key, err, c.write)
		}
		if c.write {
			continue
		}
		_, previewErr := store.Preview(t.Context(), view, c.object)
		_, deleteErr := view.Commit(t.Context(), overwrite(meta.New[v1.Config]("y")), remove(key.Kind, key.Name))
		if !errors.Is(previewErr, store.ErrForbidden) || !errors.Is(deleteErr, store.ErrForbidden) {
			t.Errorf("%s: preview: %v, delete: %v", key, previewErr, deleteErr)
		}
	}
}

func TestServiceSeesDiffsOnlyWithConfigs(t *testing.T) {
	for read, want := range map[string]bool{"GitSource": false, "GitSource Config": true} {
		a, source := withGrant(t, read, ""), meta.New[v1.GitSource]("site")
		source.Status.Changes = []string{"+pw s3cr3t"}
		view, _ := viewOfTask(t, a)
		rev, _ := a.Store.Commit(t.Context(), overwrite(source))
		one, _ := view.Get(t.Context(), source.Key())
		all, _, _ := view.List(t.Context())
		raw, _, _ := store.ListRaw(t.Context(), view, source.Key().Kind)
		listed := all[slices.IndexFunc(all, func(o meta.Object) bool { return o.Key() == source.Key() })]
		watched := (<-view.Watch(t.Context(), rev-1)).Changes[0].Object
		hasDiff := func(o meta.Object) bool { return len(o.(*v1.GitSource).Status.Changes) > 0 }
		for how, sees := range map[string]bool{
			"Get": hasDiff(one), "List": hasDiff(listed), "Watch": hasDiff(watched),
			"ListRaw": strings.Contains(string(raw[0].JSON), "s3cr3t"),
		} {
			if sees != want {
				t.Errorf("with a grant for %s, %s shows the diff: %t", read, how, sees)
			}
		}
	}
}

func TestServiceIsNoMoreThanAnOperator(t *testing.T) {
	view, _ := viewOfTask(t, withGrant(t, "", "Cluster User Node Job Task"))
	manager, debugger := meta.New[v1.Node]("w1"), meta.New[v1.Job]("debug")
	manager.Spec.Role, debugger.Spec.Debug = v1.RoleManager, &v1.DebugTarget{Node: "w1"}
	for _, o := range []meta.Object{meta.New[v1.Cluster](v1.ClusterName), meta.New[v1.User]("x"), aTask("x", "w1"), manager, debugger} {
		if _, err := view.Commit(t.Context(), overwrite(o)); !errors.Is(err, store.ErrForbidden) {
			t.Errorf("write %s: %v", o.Key(), err)
		}
	}
	if _, err := view.Get(t.Context(), meta.Key{Kind: "User", Name: "anna"}); !errors.Is(err, store.ErrForbidden) {
		t.Errorf("read a user: %v", err)
	}
}

func TestValidGrantsAreRightsOfOperators(t *testing.T) {
	isValid := func(read, write []string) bool {
		var p meta.Problems
		spec := v1.ClusterSpec{APIAccess: []v1.APIGrant{{Service: "web", Read: read, Write: write}}}
		spec.Default()
		spec.Validate(&p, "spec")
		return p.Err() == nil
	}
	may := v1.RoleOperator.AtLeast
	for _, k := range v1.Kinds {
		r, kinds := RolesFor(k.Name), []string{k.Name}
		reads := may(r.Read) && k != v1.CustomResourceKind
		writes := reads && (may(r.Write) || may(r.Delete)) && k != v1.TrialKind
		if isValid(kinds, nil) != reads || isValid(nil, kinds) != writes {
			t.Errorf("apis/v1/apiaccess.go should accept %s for read: %v, for write: %v", k.Name, reads, writes)
		}
	}
}

func TestIdentityEnds(t *testing.T) {
	task := func(f func(*v1.Task)) func(store.Store) { return func(s store.Store) { change(t, s, grantedTask, f) } }
	for name, end := range map[string]func(store.Store){
		"revoked":         func(s store.Store) { change(t, s, clusterKey, func(c *v1.Cluster) { c.Spec.APIAccess = nil }) },
		"service removed": func(s store.Store) { mustCommit(t, s, remove("Service", "web")) },
		"service deleted": func(s store.Store) {
			change(t, s, grantedService, func(x *v1.Service) { x.Metadata.Deleted = time.Now() })
		},
		"task removed":    func(s store.Store) { mustCommit(t, s, remove("Task", grantedTask.Name)) },
		"task deleted":    task(func(x *v1.Task) { x.Metadata.Deleted = time.Now() }),
		"task failed":     task(func(x *v1.Task) { x.Status.Phase = v1.TaskFailed }),
		"no socket":       task(func(x *v1.Task) { x.Spec.APISocket = false }),
		"another service": task(func(x *v1.Task) { x.Metadata.Owner.UID++ }),
	} {
		a := withGrant(t, "Cluster Service Task", "")
		view, _ := viewOfTask(t, a)
		_, rev, _ := a.Store.List(t.Context())
		open := view.Watch(t.Context(), rev-1)
		<-open
		end(a.Store)
		skipping := view.Watch(t.Context(), rev+1)
		mustCommit(t, a.Store, overwrite(meta.New[v1.Service]("later")))
		for _, b := range []store.Batch{<-open, <-skipping} {
			if !errors.Is(b.Err, store.ErrForbidden) || len(b.Changes) > 0 {
				t.Errorf("%s: a watch delivers %+v", name, b)
			}
		}
		if _, err := viewOfTask(t, a); !errors.Is(err, store.ErrForbidden) {
			t.Errorf("%s: the next call: %v", name, err)
		}
	}
}

func TestChangedGrantRestartsWatches(t *testing.T) {
	a := withGrant(t, "Service Task", "")
	view, _ := viewOfTask(t, a)
	_, rev, _ := view.List(t.Context())
	change(t, a.Store, clusterKey, func(c *v1.Cluster) { c.Spec.APIAccess[0].Read = []string{"Task"} })
	if b := <-view.Watch(t.Context(), rev); !errors.Is(b.Err, store.ErrCompacted) {
		t.Errorf("the watch delivers %+v", b)
	}
}

func TestDenialNamesTheDeclaredKind(t *testing.T) {
	if what, role := action("write", meta.CustomKey("Camera", "front")); what != "to write camera/front" || role != v1.RoleOperator {
		t.Errorf("%s takes the role %s", what, role)
	}
}
