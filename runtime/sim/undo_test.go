package sim

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy"
	"warren.io/warren/runtime/policy/health"
	"warren.io/warren/runtime/store"
)

// checkRevisions checks that each service has the version of the release that its set names for it.
func (w *witness) checkRevisions() {
	const interval, lag = 5, 20 * time.Second
	if w.way == byApply || w.now.Second()%interval != 0 {
		return
	}
	err := w.namesWhatRuns()
	if err == nil || w.now.Sub(w.ledSince) < lag {
		w.truthful = w.now
	} else if w.now.Sub(w.truthful) > lag {
		w.violated("false revision", "%v", err)
	}
}

func (s *appSite) namesWhatRuns() error {
	set := s.set()
	for name, svc := range s.check.services {
		if set == nil || svc.Metadata.Labels[v1.SetLabel] != set.Metadata.Name || !svc.Metadata.Deleted.IsZero() {
			continue
		}
		named := []string{"release " + set.Status.Applied.Name}
		if len(set.Status.Services) > 0 {
			named = strings.Split(set.Status.Services[name], " and ")
		}
		has := func(image string) func(title string) bool {
			return func(title string) bool {
				_, release, _ := strings.Cut(title, " ")
				return slices.ContainsFunc(s.shipped[release], func(o meta.Object) bool {
					return o.Key() == svc.Key() && v1.TemplateOf(o).Image == image
				})
			}
		}
		var running []string
		for _, t := range s.check.tasks {
			if t.Spec.Service != name || t.Status.Phase != v1.TaskRunning || !t.Metadata.Deleted.IsZero() {
				continue
			}
			isNoRelease := func(title string) bool { return title == "an earlier revision" || strings.HasPrefix(title, "its own ") }
			if !policy.IsCurrent(svc, t) && slices.ContainsFunc(named, isNoRelease) {
				running = append(running, "") // any image will do
			} else {
				running = append(running, t.Spec.Image)
			}
		}
		if len(running) == 0 {
			running = []string{svc.Spec.Image}
		}
		isTrue := !slices.ContainsFunc(running, func(image string) bool { return image != "" && !slices.ContainsFunc(named, has(image)) })
		if r := svc.Status.Rollout; r != nil && r.Phase == v1.RolledBack {
			isTrue = named[0] == fmt.Sprint("its own revision ", r.To)
		} else if v1.AwaitedUpdates(svc) != "" && svc.Status.Tasks > svc.Status.Updated {
			isTrue = named[0] == "an earlier revision"
		}
		if !isTrue && named[0] != "an override" {
			return fmt.Errorf("%s runs %q, and the set names %q", name, running, named)
		}
	}
	return nil
}

// lists checks the commit of each service in the status of the repository.
func (w *witness) lists(want map[string]string) error {
	o, _ := w.input().Snapshot.Get(meta.Key{Kind: v1.GitSourceKind.Name, Name: "site"})
	if got := o.(*v1.GitSource).Status.Services; !maps.Equal(got, want) {
		return fmt.Errorf("services = %v, want %v", got, want)
	}
	return nil
}

func webShop() (api, front, stock app) {
	front = app{name: "front", version: 1, dependsOn: []v1.Dependency{{Service: "api"}}}
	return app{name: "api", version: 1}, front, app{name: "stock", version: 1, volume: true}
}

func TestDependantGoesBackAndStaysBack(t *testing.T) {
	api, front, stock := webShop()
	w := witnessing(t, 1, byGit, api, front, stock)
	api, front, stock = api.next(crashesSoon), front.next(""), stock.next("")
	must(t, w.ship(api, front, stock), w.until(2*time.Minute, w.serving("front:2")), w.Run(5*time.Minute))
	must(t, w.serving("api:1", "front:1", "stock:2")())
	must(t, w.lists(map[string]string{"api": "commit 1", "front": "commit 1", "stock": "commit 2"}))
	if got := fmt.Sprint(health.Applied(w.input())); !strings.Contains(got, "commit 2: stock") {
		t.Errorf("the summary of the site has %s", got)
	}

	w.builds["api:2"].starts = 0
	must(t, w.ship(front.next(""), stock.next("")), w.Run(2*time.Minute), w.serving("api:1", "front:1", "stock:3")())
	must(t, w.lists(map[string]string{"api": "commit 1", "front": "commit 1", "stock": "commit 3"}))
	must(t, w.neverStarted("api:2", "front:3"))

	must(t, w.ship(api.next("")), w.Run(2*time.Minute), w.serving("api:3", "front:3")(), w.lists(nil), w.verdict())
}

// The new version of the dependency may need that of its dependant to become ready.
func TestDependantOfStartedServiceDoesNotWait(t *testing.T) {
	aloneAndInSet(t, func(t *testing.T, way string) {
		api, front, _ := webShop()
		front.dependsOn[0].Condition = v1.DependsStarted
		s := runningSite(t, way, api, front)
		must(t, s.ship(api.next(neverAnswers), front.next("")), s.Run(45*time.Second), s.serving("api:1", "front:2")())
		if way == byGit {
			must(t, s.Run(15*time.Minute), s.serving("api:1", "front:1")())
		}
	})
}

func TestDependantFollowsKeptServiceBack(t *testing.T) {
	api, front, stock := webShop()
	api.volume = true
	sign := app{name: "sign", version: 1}
	w := witnessing(t, 1, byBundle, api, front, stock, sign)
	must(t, w.ship(api.next(crashesSoon), front.next(""), stock.next(""), sign.next(crashesAtStart)))
	must(t, w.until(2*time.Minute, func() error { return w.says("except for service/api") }), w.Run(10*time.Minute))
	must(t, w.serving("api:1", "front:1", "stock:2", "sign:1")(), w.verdict())
	o, _ := w.input().Snapshot.Get(meta.Key{Kind: v1.BundleKind.Name, Name: "site"})
	if got := o.(*v1.Bundle).Status.Services; got["api"] != "release 1" || got["stock"] != "release 2" {
		t.Errorf("services = %v, want only stock from release 2", got)
	}
}

func TestNextCommitIsNotBlamed(t *testing.T) {
	for name, c := range map[string]struct {
		bug              bug
		imageDelay, next time.Duration
	}{
		"during the update":     {bug: crashesAtStart, next: 5 * time.Second},
		"during the probation":  {bug: crashesSoon, next: 35 * time.Second},
		"after a missing image": {imageDelay: time.Hour, next: 13 * time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			api, prices := app{name: "api", version: 1}, app{name: "prices", version: 1}
			s := runningSite(t, byGit, api, prices)
			s.losesImages = true
			api.imageDelay = c.imageDelay
			must(t, s.ship(api.next(c.bug)), s.Run(c.next), s.ship(prices.next("")), s.Run(13*time.Minute))
			must(t, s.serving("api:1", "prices:2")(), s.neverStarted("prices:1"), s.namesWhatRuns())
			must(t, s.says("commit 2: service api"))
		})
	}
}

// A writer, such as a VPN with its keys in a volume, may be what has locked the user out.
func TestTrialTakesWriterBack(t *testing.T) {
	vpn := app{name: "vpn", version: 1, volume: true}
	s := runningSite(t, byApply, vpn)
	s.builds["vpn:2"] = &build{app: vpn.next(""), site: s, released: s.now}
	changeOnTrial(t, s.Cluster, "vpn", time.Minute, func(svc *v1.Service) { svc.Spec.Image = "vpn:2" })
	must(t, s.Run(45*time.Second), s.serving("vpn:2")(), s.Run(2*time.Minute), s.serving("vpn:1")())
}

func TestTrialLeavesForwardOnlyService(t *testing.T) {
	db := app{name: "db", version: 1, volume: true, change: func(s *v1.Service) { s.Spec.Update = &v1.Update{ForwardOnly: true} }}
	s := runningSite(t, byApply, db)
	s.builds["db:2"] = &build{app: db.next(""), site: s, released: s.now}
	changeOnTrial(t, s.Cluster, "db", time.Minute, func(svc *v1.Service) { svc.Spec.Image = "db:2" })
	must(t, s.Run(30*time.Second))
	s.managers.KillAll(2 * time.Minute)
	must(t, s.Run(5*time.Minute), s.serving("db:2")(), s.neverStarted("db:1"))
}

// The correction of drift must not take back what the end of a trial has kept.
func TestUnconfirmedCommitOpensNoRoute(t *testing.T) {
	s := newSite(1, byGit)
	door := meta.New[v1.Ingress]("door")
	door.Spec.Rules = []v1.IngressRule{{Service: "till", Port: 80}}
	withPort := func(s *v1.Service) { s.Spec.Ports = []v1.ServicePort{{Port: 80}} }
	s.mustSubmit(t, door.Clone(), Service("till", "hello:1", 1, withPort))
	source, err := s.store.Get(t.Context(), meta.Key{Kind: v1.GitSourceKind.Name, Name: "site"})
	must(t, err)
	source = source.Clone()
	source.(*v1.GitSource).Spec.Confirm = meta.Duration(time.Minute)
	must(t, s.User(store.UpdateOp(source)))

	door.Spec.Rules[0].Allow = &v1.IngressAllow{Addresses: []string{"192.0.2.0/24"}}
	s.Head = &Commit{Hash: "2", Objects: append(s.Head.Objects[2:], door, Service("till", "hello:2", 1, withPort))}
	must(t, s.Run(10*time.Minute))
	got, err := s.store.Get(t.Context(), door.Key())
	must(t, err)
	if s.check.services["till"].Spec.Image != "hello:1" || got.(*v1.Ingress).Spec.Rules[0].Allow == nil {
		t.Errorf("want the earlier service behind the closed route%s", s.describe())
	}
}
