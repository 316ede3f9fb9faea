package client_test

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/api/server"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

type gateSpec struct{}

func (*gateSpec) Kind() string                    { return "Gate" }
func (*gateSpec) Default()                        {}
func (*gateSpec) Validate(*meta.Problems, string) {}

// ungranted denies Get for one kind, like the view of a service.
type ungranted struct {
	store.Store
	kind atomic.Value
}

func (u *ungranted) Get(ctx context.Context, key meta.Key) (meta.Object, error) {
	if kind := key.Unwrap().Kind; kind == u.kind.Load() {
		return nil, fmt.Errorf("%w: may not read the kind %s", store.ErrForbidden, kind)
	}
	return u.Store.Get(ctx, key)
}

func TestListReportsMissingGrant(t *testing.T) {
	dir, view := t.TempDir(), &ungranted{Store: memstore.New()}
	l, err := server.ListenUnix(dir)
	if err != nil {
		t.Fatal(err)
	}
	node(t, server.Config{Store: view}, l)
	kinds := meta.Kinds{v1.ServiceKind, v1.TaskKind, meta.Define[gateSpec, struct{}](meta.Kind{Custom: true})}
	api := dial(t, "unix://"+filepath.Join(dir, server.SocketName), client.Options{Kinds: kinds}).Only("Gate", "Service")
	api.ActAsService()
	for _, kind := range []string{"Gate", "Service"} {
		view.kind.Store(kind)
		if _, _, err := api.List(t.Context()); !errors.Is(err, store.ErrForbidden) || !strings.Contains(err.Error(), kind) {
			t.Errorf("without a grant for %s: %v", kind, err)
		}
	}
	view.kind.Store("Task")
	if _, _, err := api.List(t.Context()); err != nil {
		t.Errorf("with both grants: %v", err)
	}
}
