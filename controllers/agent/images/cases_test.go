package images

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/go-logr/logr"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/control/controltest"
	"warren.io/warren/runtime/store"
)

// keeper notes what it is told.
type keeper struct{ c *controltest.Case }

// Protect implements host.Keeper.
func (k keeper) Protect(_ context.Context, images []string) error {
	k.c.Host = images
	return nil
}

func TestCases(t *testing.T) {
	controltest.Run(t, func(_ *testing.T, c *controltest.Case) control.Controller {
		return Controller{Host: keeper{c}}
	})
}

// Progress of an update is no reason to ask for anything; another image is.
func TestImagesChanged(t *testing.T) {
	a := meta.New[v1.Service]("web")
	a.Spec.Image = "hello:1"
	for name, c := range map[string]struct {
		change func(*v1.Service)
		want   int
	}{
		"ready":    {func(s *v1.Service) { s.Status.Ready = 3 }, 0},
		"image":    {func(s *v1.Service) { s.Spec.Image = "hello:2" }, 1},
		"digest":   {func(s *v1.Service) { s.Status.Image.Digest = "sha256:a" }, 1},
		"sidecar":  {func(s *v1.Service) { s.Status.PreviousContainerImages = []string{"a"} }, 1},
		"previous": {func(s *v1.Service) { s.Status.PreviousImages = []string{"sha256:a"} }, 1},
	} {
		b := meta.CloneOf(a)
		c.change(b)
		if got := len(serviceChanged(a, b)); got != c.want {
			t.Errorf("%s: %d items", name, got)
		}
	}
	if len(serviceChanged(nil, a)) != 1 || len(serviceChanged(a, nil)) != 1 {
		t.Error("a service that comes or goes counts")
	}
}

// importKeeper notes the last imports that it is told.
type importKeeper struct {
	recorder
	imports []string
}

// KeepImports implements host.ImportKeeper.
func (k *importKeeper) KeepImports(digests []string) { k.imports = digests }

func TestImportsAreKept(t *testing.T) {
	own, pulled := meta.New[v1.ImageCopy]("own"), meta.New[v1.ImageCopy]("pulled")
	own.Spec, pulled.Spec = v1.ImageCopySpec{Digest: "sha256:a", Imported: true}, v1.ImageCopySpec{Digest: "sha256:b", Pulled: true}
	k := &importKeeper{}
	c := Controller{Host: k}
	contract := c.Contract()
	tx := control.NewTx(control.NewSnapshot(v1.Kinds, []meta.Object{own, pulled}, 1), &contract, time.Time{})
	if _, err := c.Reconcile(t.Context(), tx, ""); err != nil || len(k.imports) != 1 || k.imports[0] != own.Spec.Digest {
		t.Errorf("kept imports = %q, %v, want only %s", k.imports, err, own.Spec.Digest)
	}
}

// recorder keeps each list that it is told.
type recorder struct{ told []string }

// Protect implements host.ImageRetainer.
func (r *recorder) Protect(_ context.Context, images []string) error {
	r.told = append(r.told, strings.Join(images, " "))
	return nil
}

// An image is kept for as long as any service needs it, and the host hears only of changes.
func TestStateFollows(t *testing.T) {
	r := &recorder{}
	engine := &control.Engine{Kinds: v1.Kinds, Log: logr.Discard(), Controllers: []control.Controller{Controller{Host: r, State: &State{}}}}
	engine.Load(nil, 1)
	for i, c := range []struct{ service, image string }{{"a", "x"}, {"b", "x"}, {"c", "y"}, {"a", ""}, {"b", "z"}, {"c", ""}} {
		s := meta.New[v1.Service](c.service)
		change := store.Change{Key: s.Key()}
		if s.Spec.Image = c.image; c.image != "" {
			change.Object = s
		}
		engine.Apply(store.Batch{Revision: int64(i + 2), Changes: []store.Change{change}})
		if _, err := engine.Step(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	if got, want := strings.Join(r.told, ", "), "x, x y, y z, z"; got != want {
		t.Errorf("the host was told %q, want %q", got, want)
	}
}
