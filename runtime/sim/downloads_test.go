package sim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/fake"
	"warren.io/warren/runtime/store"
)

// slow changes everything, and one of its images takes longer than any deadline.
var slow = release{image: "3", config: "c", agent: "2", till: "slow"}

const slowPull = 15 * time.Minute

// behindSlowLink runs the steps of a scenario at a site that has the first release.
func behindSlowLink(t *testing.T, ways []string, scenario func(*site) []func() error) {
	t.Helper()
	for i, way := range ways {
		s := newSite(uint64(i+1), way)
		for _, n := range s.nodes {
			n.machine.Behavior = func(task host.Task) fake.Behavior {
				if task.Template.Image == "till:slow" {
					return fake.Behavior{PullTime: slowPull}
				}
				return s.behavior(task)
			}
		}
		if err := s.succeeds(first); err != nil {
			t.Fatal(err)
		}
		for i, step := range scenario(s) {
			if err := step(); err != nil {
				t.Fatalf("by %s, step %d: %v", way, i+1, err)
			}
		}
	}
}

var allSources = []string{byGit, byKiosk, byBundle}

func (s *site) gets(r release) func() error { return func() error { return s.deliver(r) } }

func (s *site) soon(d time.Duration, conditions ...func() error) func() error {
	return func() error { return s.until(d, allOf(conditions...)) }
}

func (s *site) rests(conditions ...func() error) func() error {
	return func() error { return s.staysAs(allOf(conditions...)) }
}

func (s *site) shows(condition, text string) func() error {
	return func() error {
		if message := s.set().Status.Conditions.Find(condition).Message; !strings.Contains(message, text) {
			return fmt.Errorf("the set says %q, not %q", message, text)
		}
		return nil
	}
}

// keeps returns a condition: exactly these nodes have an order for an image, and protect it.
func (s *site) keeps(image, nodes string) func() error {
	return func() error {
		var have []string
		for _, n := range s.nodes {
			isOrdered := strings.Contains(fmt.Sprint(s.check.nodes[n.name].Status.ImageOrders), image)
			if isOrdered && slices.Contains(n.machine.RetainedImages, image) {
				have = append(have, n.name)
			}
		}
		if strings.Join(have, " ") != nodes {
			return fmt.Errorf("%q keep %s, want %q", have, image, nodes)
		}
		return nil
	}
}

func (s *site) hasNoOrders() error {
	for name, n := range s.check.nodes {
		if len(n.Status.ImageOrders)+len(n.Status.ImageReports) > 0 {
			return fmt.Errorf("%s has %+v and %+v", name, n.Status.ImageOrders, n.Status.ImageReports)
		}
	}
	return nil
}

// addWindow adds a window that counts from the next delivery on.
func (s *site) addWindow(from, to time.Duration) {
	at := func(d time.Duration) string { return s.now.Add(d).UTC().Format("15:04") }
	s.windows = append(s.windows, v1.Window{From: at(from), To: at(to)})
}

func TestDownloadComesFirst(t *testing.T) {
	behindSlowLink(t, allSources, func(s *site) []func() error {
		return []func() error{
			s.gets(slow),
			s.soon(slowPull, s.shows(v1.ConditionApplied, "downloading 30 %"), s.keeps("till:slow", "n003")),
			func() error { s.managers.ReplaceLeader(); return nil },
			s.soon(slowPull, s.shows(v1.ConditionApplied, "downloading 90 %"), s.runs(first), s.reports(v1.SourcePending, true)),
			s.soon(5*time.Minute, s.runs(slow), s.reports(v1.SourceApplied, true)),
			s.rests(s.hasNoOrders),
		}
	})
}

func TestDownloadSkipsNodeThatIsOff(t *testing.T) {
	behindSlowLink(t, []string{byGit}, func(s *site) []func() error {
		return []func() error{
			s.gets(slow),
			s.soon(slowPull, s.shows(v1.ConditionApplied, "downloading 10 %")),
			func() error { s.Reboot(2, time.Hour); return nil },
			s.soon(5*time.Minute, s.runs(slow)),
		}
	})
}

func TestDownloadFailsAndIsSuperseded(t *testing.T) {
	behindSlowLink(t, allSources, func(s *site) []func() error {
		return []func() error{
			s.gets(release{image: "3", config: "c", agent: "no-image"}),
			s.soon(2*time.Minute, s.reports(v1.SourceNoImage, true), s.shows(v1.ConditionApplied, "cannot download agent:no-image")),
			s.rests(s.runs(first)),
			func() error { return s.succeeds(second) },
			s.rests(s.hasNoOrders),
		}
	})
}

func TestDownloadDelaysNoRollback(t *testing.T) {
	behindSlowLink(t, []string{byGit}, func(s *site) []func() error {
		bad := release{image: "ends-after-a-minute", config: "a", agent: "1"}
		return []func() error{
			s.gets(bad), s.soon(time.Minute, s.runs(bad)),
			s.gets(slow), s.soon(10*time.Minute, s.runs(first)),
			s.soon(2*slowPull, s.runs(slow)),
		}
	})
}

func TestDownloadDelaysNoFirstStart(t *testing.T) {
	s := newSite(1, byKiosk)
	r := release{image: "1", config: "a", agent: "no-image"}
	if err := errors.Join(s.deliver(r), s.until(time.Minute, s.runs(r))); err != nil {
		t.Fatal(err)
	}
}

func TestDownloadEndsWithItsSet(t *testing.T) {
	behindSlowLink(t, []string{byKiosk}, func(s *site) []func() error {
		return []func() error{
			s.gets(slow), s.soon(time.Minute, s.keeps("till:slow", "n003")),
			func() error {
				s.check.writer = nil
				defer s.publish()
				_, err := s.store.Commit(context.Background(), store.Op{Verb: store.Delete, Key: s.set().Key(), Guard: store.Any})
				return err
			},
			s.soon(time.Minute, s.hasNoOrders),
		}
	})
}

// TestWindowClosesDuringUpdate has a window that is too short for both replicas.
func TestWindowClosesDuringUpdate(t *testing.T) {
	behindSlowLink(t, []string{byGit}, func(s *site) []func() error {
		s.update = "delay: 4m"
		s.addWindow(40*time.Minute, 42*time.Minute)
		return []func() error{
			s.gets(slow),
			s.soon(20*time.Minute, s.shows(v1.ConditionApplied, "ready, waits for "+s.windows[0].From)),
			s.rests(s.runs(first), s.keeps("till:slow", "n003")),
			s.soon(30*time.Minute, s.runs(slow), s.reports(v1.SourceApplied, true)),
		}
	})
}

func TestWindowHoldsNoRollback(t *testing.T) {
	behindSlowLink(t, []string{byGit}, func(s *site) []func() error {
		s.addWindow(2*time.Minute, 3*time.Minute)
		bad := release{image: "ends-after-a-minute", config: "a", agent: "1"}
		return []func() error{
			s.gets(bad), s.soon(4*time.Minute, s.runs(bad)),
			s.soon(10*time.Minute, s.runs(first), s.reports(v1.SourceUnhealthy, true)),
		}
	})
}

func TestDownloadOfLateImage(t *testing.T) {
	api, till := app{name: "api", version: 1}, app{name: "till", version: 1}
	s := runningSite(t, byGit, api, till)
	till.imageDelay = 20 * time.Minute
	must(t, s.ship(api.next(""), till.next("")), s.Run(15*time.Minute), s.neverStarted("api:2"))
	must(t, s.until(15*time.Minute, allOf(s.serving("api:2", "till:2"), s.reports(v1.SourceApplied, true))))
}

// TestDownloadWithNewLogin has a revision bring the Secret without which its image cannot be had.
func TestDownloadWithNewLogin(t *testing.T) {
	behindSlowLink(t, []string{byKiosk}, func(s *site) []func() error {
		next := release{image: "2", config: "a", agent: "no-image"}
		objects, err := s.manifests(next)
		must(t, err)
		for _, o := range objects {
			if o.Key().Name == "agent" {
				v1.TemplateOf(o).ImageCredentials = "registry"
			}
		}
		login := meta.New[v1.Secret]("registry")
		login.Spec.Data.Values = v1.Values{"password": []byte("new")}
		must(t, s.submit(append(objects, login), nil))
		return []func() error{s.soon(2*time.Minute, s.runs(next))}
	})
}

func TestScalingDownloadsNothing(t *testing.T) {
	behindSlowLink(t, []string{byGit}, func(s *site) []func() error {
		for _, n := range s.nodes {
			n.machine.Behavior = func(task host.Task) fake.Behavior {
				return fake.Behavior{NoImage: task.Name == fake.PrefetchName}
			}
		}
		objects, err := s.manifests(first)
		for _, o := range objects {
			if svc, ok := o.(*v1.Service); ok && svc.Metadata.Name == "web" {
				svc.Spec.Replicas = new(3)
			}
		}
		must(t, err, s.submit(objects, nil), s.Run(3*time.Minute))
		return []func() error{s.reports(v1.SourceApplied, true)}
	})
}

// The release has not begun when its window closes, so it waits for the next one.
func TestSaleOutlastsWindow(t *testing.T) {
	till := app{name: "till", version: 1, volume: true, change: withLock}
	s := runningSite(t, byGit, till)
	s.addWindow(2*time.Minute, 10*time.Minute)
	s.addWindow(60*time.Minute, 90*time.Minute)
	sale := beginSales(t, s.Cluster)[0]
	must(t, s.ship(till.next("")), s.Run(15*time.Minute))
	sale.end()
	must(t, s.Run(30*time.Minute))
	sale.wantRunning(true)
	must(t, s.shows(v1.ConditionApplied, "ready, waits for")(), s.reports(v1.SourcePending, true)())
	must(t, s.until(30*time.Minute, allOf(s.serving("till:2"), s.reports(v1.SourceApplied, true))))
}
