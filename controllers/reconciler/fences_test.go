package reconciler

import (
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/fence"
)

func TestHashOfAnInternalService(t *testing.T) {
	svc := meta.New[v1.Service]("web")
	svc.Spec.Image, svc.Spec.Internal = "hello:1", true
	own, twin := v1.TemplateHash(svc), v1.TemplateHash(fence.WithInternal(svc, false))
	for name, c := range map[string]struct {
		running   string
		revisions []string // the newest first
		want      string
	}{
		"new":                 {"", nil, own},
		"fenced by an update": {own, []string{own, twin}, own},
		"rolled back":         {twin, []string{own, twin}, twin},
		"fenced in place":     {twin, nil, twin},
		"back to a revision":  {"other", []string{"other", twin, own}, twin},
	} {
		svc.Status.Image.Template = c.running
		var h history
		for _, hash := range c.revisions {
			h.all = append(h.all, &v1.Revision{Spec: v1.RevisionSpec{Hash: hash}})
		}
		if got := new(references).hashOf(svc, &h); got != c.want {
			t.Errorf("%s: hash = %s, want %s", name, got, c.want)
		}
	}
}
