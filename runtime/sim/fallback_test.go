package sim

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/store"
)

// newUnconfirmedSite returns a site whose first node is a manager that can go back. As long as it can, the simulation
// fails if anything is stored that the last release cannot read.
func newUnconfirmedSite(t *testing.T, way string) *site {
	s := newSite(1, way)
	s.nodes[0].equip = func(a *equipment) { a.Node.Role, a.Copies = v1.RoleManager, ignoredCopies{} }
	s.setFallback(meta.LastRelease)
	if err := s.Run(10 * time.Second); err != nil {
		t.Fatal(err)
	}
	s.checkReadable(s.Revision())
	return s
}

type ignoredCopies struct{}

func (ignoredCopies) SetImageCopies([]host.ImageCopy) {}

func (s *site) setFallback(version string) {
	s.nodes[0].machine.Info.FallbackVersion = version
	s.RestartAgent(0, 0)
}

func (s *site) checkReadable(after store.Revision) {
	if s.nodes[0].machine.Info.FallbackVersion == "" {
		return
	}
	batches, err := s.store.Since(after)
	if err != nil {
		s.fail("%v", err)
	}
	for _, b := range batches {
		for _, c := range b.Changes {
			if c.Object == nil {
				continue
			}
			if fields := v1.UnreadableFields(c.Object, meta.LastRelease); len(fields) > 0 {
				s.fail("%s gets %v before the upgrade is confirmed", c.Key, fields)
			}
		}
		after = b.Revision
	}
	s.timers.set(s.now.Add(time.Second), func() { s.checkReadable(after) })
}

func TestUnconfirmedUpgradeStoresNothingNew(t *testing.T) {
	for _, way := range []string{byGit, byApply} {
		s := newUnconfirmedSite(t, way)
		s.checked = true
		if err := s.notify(); err != nil {
			t.Fatal(err)
		}
		for i, image := range []string{"1", "ends-at-once", "ends-late", "2"} {
			if err := s.deliver(release{image: image, config: image, agent: "1"}); err != nil {
				t.Fatal(err)
			}
			s.Reboot(i%len(s.nodes), time.Minute)
			if err := s.Run(12 * time.Minute); err != nil {
				t.Fatalf("by %s: %v", way, err)
			}
		}
	}
}

// addNewValue gives a template something that the last release does not know.
func addNewValue(t *v1.TaskTemplate) {
	name := v1.PrivateVariable(1)
	t.Env = append(t.Env, v1.EnvVar{Name: name, Value: "password"})
	t.PreStop = &v1.PreStop{Exec: &v1.ExecCheck{Command: []string{"logout", "$(" + name + ")"}}}
}

func TestCommitWithNewFieldWaitsForConfirmation(t *testing.T) {
	s := newUnconfirmedSite(t, byGit)
	if err := s.succeeds(first); err != nil {
		t.Fatal(err)
	}
	before := s.set().Spec.Wanted.Number
	objects, err := s.manifests(second)
	must(t, err)
	for _, o := range objects {
		if o.Key() == keyOfService("web") {
			addNewValue(v1.TemplateOf(o))
		}
	}
	must(t, s.submit(objects, nil))
	namesTheRemedy := func() error {
		o, err := s.store.Get(t.Context(), meta.Key{Kind: v1.GitSourceKind.Name, Name: "site"})
		if err != nil {
			return err
		}
		applied := o.(*v1.GitSource).Status.Conditions.Find(v1.ConditionApplied)
		if !strings.Contains(applied.Message, "warrenctl cluster upgrade --confirm") {
			return fmt.Errorf("condition = %+v, want the command that confirms", applied)
		}
		return nil
	}
	if err := s.staysAs(allOf(s.runs(first), namesTheRemedy)); err != nil {
		t.Fatal(err)
	}
	if s.set().Spec.Wanted.Number != before {
		t.Error("the manifests are stored, so the last release would apply them without the value")
	}
	s.setFallback("")
	if err := s.until(10*time.Minute, allOf(s.runs(second), s.reports(v1.SourceApplied, true))); err != nil {
		t.Fatal(err)
	}
}
