package sim

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/policy/routing"
	"warren.io/warren/runtime/store"
)

// guardedSite runs till, whose first version has no login of its own.
type guardedSite struct {
	*appSite
	t *testing.T
}

const (
	withoutChecks = "{rules: [{host: shop.test, service: till}]}"
	withChecks    = "{rules: [{host: shop.test, service: till, basicAuth: {secret: staff}, allow: {addresses: [10.0.0.0/24]}}]}"
	staff         = `{stringData: {auth: "anna:{SHA}qUqP5cyxm6YcTAhz05Hph5gvu9M="}}`
)

func newGuardedSite(t *testing.T, way string) guardedSite {
	s := guardedSite{newAppSite(1, way), t}
	s.deploy(app{name: "till", version: 1}, manifestOf("Ingress", "door", withChecks)+manifestOf("Secret", "staff", staff))
	must(t, s.Run(v1.DefaultMonitor+time.Minute), s.routes("till:1", true))
	return s
}

func (s guardedSite) deploy(a app, manifests string) {
	s.t.Helper()
	b := &build{app: a, site: s.appSite, released: s.now}
	s.builds[a.image()], s.wanted[a.name], s.names = b, b, []string{a.name}
	objects := append(a.objects(nil), front{t: s.t}.parse(manifests)...)
	for _, o := range objects {
		o.SetDefaults()
	}
	must(s.t, s.submit(objects, nil))
	s.commit = s.Head
	s.serveGit()
}

func hasChecks(r host.Route) bool {
	return r.Steps != nil && r.Steps.Rule.BasicAuth != nil && r.Steps.Rule.Allow != nil
}

// images returns what the backends of a route run.
func (s guardedSite) images(r host.Route) (images []string) {
	for _, n := range s.nodes {
		for name, b := range s.tasks {
			state, ok := n.machine.Container(name)
			if ok && slices.ContainsFunc(r.Backends, func(a netip.AddrPort) bool { return a.Addr() == state.Address }) {
				images = append(images, b.image())
			}
		}
	}
	return images
}

// guard runs the site, and requires all along that no node leads to the first version without its checks.
func (s guardedSite) guard(d time.Duration) {
	s.t.Helper()
	front{s.Cluster, s.t}.watch(d, func() {
		for _, n := range s.nodes {
			for _, r := range n.proxy.Config.Routes {
				if !hasChecks(r) && slices.Contains(s.images(r), "till:1") {
					s.t.Fatalf("at %s, %s serves till:1 without its checks", s.now.Sub(start), n.name)
				}
			}
		}
	})
}

func (s guardedSite) routes(image string, checked bool) error {
	for _, n := range s.nodes {
		all := n.proxy.Config.Routes
		if len(all) != 1 || hasChecks(all[0]) != checked || !slices.Equal(s.images(all[0]), []string{image}) {
			return fmt.Errorf("%s has the routes %+v, want one to %s, with checks: %v", n.name, all, image, checked)
		}
	}
	return nil
}

func (s guardedSite) keeps(ingress string) string {
	return front{s.Cluster, s.t}.ingress(ingress).Status.Conditions.Find(routing.ConditionChecksKept).Reason
}

func TestFailedVersionOpensNoRoute(t *testing.T) {
	for _, way := range []string{byApply, byGit, byBundle, byKiosk} {
		t.Run(way, func(t *testing.T) {
			s := newGuardedSite(t, way)
			s.deploy(app{name: "till", version: 2, bug: crashesAtStart}, manifestOf("Ingress", "door", withoutChecks))
			s.guard(6 * time.Minute)
			must(t, s.routes("till:1", true))
			for _, n := range s.nodes {
				if n.proxy.Config.Routes[0].Steps.Passwords.Name != "staff" {
					t.Errorf("%s has lost the passwords, which were pruned with the check", n.name)
				}
			}
			if reason := s.keeps("door"); way == byApply && reason != routing.ReasonVersionIsBack {
				t.Errorf("the Ingress reports %q", reason)
			}
			s.deploy(app{name: "till", version: 3}, manifestOf("Ingress", "door", withoutChecks))
			s.guard(2 * time.Minute)
			must(t, s.routes("till:3", false))
			if reason := s.keeps("door"); reason != "" {
				t.Errorf("the Ingress still reports %q", reason)
			}
		})
	}
}

func (s guardedSite) find(key meta.Key) meta.Object {
	if o, err := s.store.Get(s.t.Context(), key); err == nil {
		return o
	}
	return nil
}

func TestEarlierVersionWithoutItsPasswords(t *testing.T) {
	s := newGuardedSite(t, byApply)
	s.deploy(app{name: "till", version: 2}, manifestOf("Ingress", "door", withoutChecks))
	s.guard(v1.DefaultMonitor + time.Minute)
	svc := meta.CloneOf(s.check.services["till"])
	to, err := manifest.UndoTarget(svc, manifest.RevisionsOf("till", s.allObjects("Revision")), 0)
	must(t, err, s.routes("till:2", false))
	if _, err := manifest.RestoreRevision(svc, to, false, s.find); err == nil || !strings.Contains(err.Error(), "secret/staff, which is gone") {
		t.Errorf("undo: %v, want a refusal that names the Secret", err)
	}
	isReady := func(want string) {
		t.Helper()
		s.guard(time.Minute)
		if c := (front{s.Cluster, t}).ingress("door").Status.Conditions.Find(v1.ConditionReady); c.Reason != want {
			t.Errorf("the Ingress reports %+v, want %s", c, want)
		}
	}
	to.Spec.Restore(svc) // as the earlier manifest does
	must(t, s.User(store.UpdateOp(svc)))
	isReady(v1.IngressPasswordsUnusable)
	must(t, s.User(store.CreateOp(front{t: t}.parse(manifestOf("Secret", "staff", staff))[0])))
	isReady(v1.IngressServing)
}

func TestUndoOpensNoRoute(t *testing.T) {
	s := newGuardedSite(t, byApply)
	s.deploy(app{name: "till", version: 2}, manifestOf("Ingress", "renamed", withoutChecks)+manifestOf("Secret", "staff", staff))
	s.guard(v1.DefaultMonitor + time.Minute)
	must(t, s.routes("till:2", false))
	change := func(f func(*v1.Service)) {
		svc := meta.CloneOf(s.check.services["till"])
		f(svc)
		must(t, s.User(store.UpdateOp(svc)))
	}
	for _, f := range []func(*v1.Service){
		func(svc *v1.Service) {
			to, err := manifest.UndoTarget(svc, manifest.RevisionsOf("till", s.allObjects("Revision")), 0)
			must(t, err)
			_, err = manifest.RestoreRevision(svc, to, false, s.find)
			must(t, err)
		},
		func(svc *v1.Service) { svc.Metadata.Annotate(v1.AnnotationRestartedAt, "now") },
	} {
		change(f)
		s.guard(time.Minute)
		must(t, s.routes("till:1", true))
	}
	change(func(svc *v1.Service) { svc.Metadata.Annotate(routing.Annotation, "") })
	must(t, s.Run(time.Minute), s.routes("till:1", false))
}

func TestCheckGoesAtOnceWithoutAnUpdate(t *testing.T) {
	s := newGuardedSite(t, byApply)
	s.deploy(app{name: "till", version: 1}, manifestOf("Ingress", "door", withoutChecks))
	must(t, s.Run(5*time.Second), s.routes("till:1", false))
	if record := s.check.services["till"].Metadata.Annotations[routing.Annotation]; record != "" {
		t.Errorf("the service still has the record %s", record)
	}
}
