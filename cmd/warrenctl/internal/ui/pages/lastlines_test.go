package pages

import (
	"context"
	"net/url"
	"os"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/ctltest"
	"warren.io/warren/cmd/warrenctl/internal/ui/site"
	"warren.io/warren/runtime/api/server"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

func TestLastLinesOfFailedRevisionsAreShownAsText(t *testing.T) {
	svc := ctltest.Service("web", 1, 1, 1, 1)
	svc.Status.Rollout = &v1.Rollout{Template: "third", Revision: 3, To: 1, Phase: v1.RolledBack}
	mem := memstore.New()
	if _, err := mem.Commit(t.Context(), store.CreateOp(svc)); err != nil {
		t.Fatal(err)
	}
	owner, err := mem.Get(t.Context(), svc.Key())
	if err != nil {
		t.Fatal(err)
	}
	earlier := meta.New[v1.Revision]("web-second")
	earlier.Metadata.Owner = meta.OwnerOf(owner)
	earlier.Spec = v1.RevisionSpec{Service: "web", Number: 2, Hash: "second"}
	earlier.Status.Failure = "it keeps crashing"
	if _, err := mem.Commit(t.Context(), store.CreateOp(earlier)); err != nil {
		t.Fatal(err)
	}
	config := server.Config{Store: mem, Why: func(_ context.Context, key meta.Key) ([]string, error) {
		return []string{"was rolled back", "  web-1-2 wrote: <" + key.Name + ">"}, nil
	}}
	s := site.New(t.Context(), &ctl.Program{Getenv: os.Getenv}, "north", ctltest.ServeSite(t, config), func() {})
	s.Use()
	for _, want := range []string{"wrote: <web>", "wrote: <web-second>"} {
		ctltest.AwaitSite(t, want, func() bool {
			page := ParseRoute(&url.URL{Path: "/north/services/web"}, []*site.Site{s}).Render(ctltest.Noon)
			return strings.Contains(textOf(page.HTML), want)
		})
	}
}
