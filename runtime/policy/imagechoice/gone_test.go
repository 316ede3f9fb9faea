package imagechoice

import (
	"errors"
	"slices"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

func TestCheckRevision(t *testing.T) {
	usual := []string{"sha256:new", "web:1"}
	for name, c := range map[string]struct {
		image  string
		listed []string
		want   error
	}{
		"a build is gone":      {"web:1@sha256:old", usual, ErrGone},
		"an import is gone":    {"web:1", usual, ErrGone},
		"a node has it":        {"web:1", []string{"sha256:old", "web:1"}, nil},
		"from a registry":      {"nginx:1", usual, nil},
		"maybe in a registry":  {"example.org/web:1", usual, nil},
		"a list that is cut":   {"web:1", slices.Repeat(usual, 100), nil},
		"as a project sees it": {"web:1", usual[:1], nil},
	} {
		r, n := meta.New[v1.Revision]("web-1"), meta.New[v1.Node]("n1")
		r.Spec.Template.Image, r.Status.Image.Digest, n.Status.Images = c.image, "sha256:old", c.listed
		objects := []meta.Object{n, record("web:1", "sha256:new"), record("example.org/web:1", "sha256:new")}
		if err := CheckRevision(r, objects); !errors.Is(err, c.want) {
			t.Errorf("%s: error = %v, want %v", name, err, c.want)
		}
	}
}
