package rollout

import (
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/store/memstore"
)

// TestWaitIsAboutItsOwnChange changes a Config, and shows the waiter states of a service whose tasks all run.
func TestWaitIsAboutItsOwnChange(t *testing.T) {
	old := meta.New[v1.Config]("web")
	old.Metadata.UID, old.Metadata.Generation = 4, 1
	changed := meta.CloneOf(old)
	changed.Spec.Data = map[string]string{"a": "b"}
	web := meta.New[v1.Service]("web")
	web.Metadata.Generation, web.Spec.Image, web.Spec.Mounts = 1, "web:1", []v1.Mount{{Path: "/etc/web", Config: "web"}}
	seen := func(version int64) func(*v1.Service) {
		return func(s *v1.Service) {
			s.Status.Inputs = &v1.ServiceInputs{Sources: []v1.Source{{Kind: "Config", Name: "web", Version: version}}, Template: "hash"}
		}
	}
	for name, c := range map[string]struct {
		change func(*v1.Service)
		want   string
	}{
		"not seen yet":   {seen(5), "<nil>"},
		"seen":           {seen(6), resource.ErrDone.Error()},
		"another config": {seen(7), "superseded: another user changed config/web"},
		"another image": {func(s *v1.Service) {
			seen(6)(s)
			s.Spec.Image, s.Metadata.Generation = "web:2", 2
		}, "superseded: another user changed it"},
		"scaled": {func(s *v1.Service) { seen(6)(s); s.Metadata.Generation, s.Status.ObservedGeneration = 2, 2 }, resource.ErrDone.Error()},
		"failed": {func(s *v1.Service) {
			seen(6)(s)
			s.Status.Rollout = &v1.Rollout{Phase: v1.RolloutPaused, Failed: true, Message: "it crashes"}
		}, "service/web failed: it crashes"},
		"not seen, without inputs": {func(s *v1.Service) { s.Status.Image.Template = v1.TemplateHash(s, v1.DigestOf(old)) }, "<nil>"},
		"seen, without inputs":     {func(s *v1.Service) { s.Status.Image.Template = v1.TemplateHash(s, v1.DigestOf(changed)) }, resource.ErrDone.Error()},
	} {
		w := newRolloutWaiter(&ctl.Program{Err: io.Discard, Now: time.Now}, nil, nil)
		plan := manifest.Plan{Steps: []manifest.Step{{Key: old.Key(), From: old, To: changed}, {Key: web.Key(), From: web, To: web}}}
		if err := w.ExpectPlan(t.Context(), memstore.New(), plan); err != nil {
			t.Fatal(err)
		}
		s := meta.CloneOf(web)
		s.Status.ObservedGeneration = 1
		c.change(s)
		err, got := w.takeAll([]meta.Object{s}), "<nil>"
		if err != nil {
			got = err.Error()
		}
		if exit := new(ctl.ExitError); !strings.Contains(got, c.want) || errors.As(err, &exit) && exit.Code != ctl.CodeNegative {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}
