package warrenctl

import (
	"context"
	"path/filepath"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/write"
	"warren.io/warren/runtime/api/server"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

// droppingStore loses a field of backup targets, as a manager of the last release does.
type droppingStore struct{ store.Store }

func (droppingStore) Preview(_ context.Context, o meta.Object) (meta.Object, error) {
	o.(*v1.BackupTarget).Spec.ExcludeHostData = nil
	return o, nil
}

func TestFieldThatTheManagerWouldDropIsRefused(t *testing.T) {
	dir := t.TempDir()
	l, err := server.ListenUnix(dir)
	if err != nil {
		t.Fatal(err)
	}
	manager := server.New(server.Config{Store: droppingStore{memstore.New()}, Kinds: v1.Kinds})
	go manager.Serve(l)
	defer manager.Shutdown(context.Background())
	s, err := client.Dial("unix://"+filepath.Join(dir, server.SocketName), client.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()

	target := meta.New[v1.BackupTarget]("nas")
	if err := write.CheckRelease(t.Context(), s, target); err != nil {
		t.Errorf("without the field: %v", err)
	}
	target.Spec.ExcludeHostData = []string{"web"}
	if err := write.CheckRelease(t.Context(), s, target); err == nil || !strings.Contains(err.Error(), "spec.excludeHostData") {
		t.Errorf("with the field: %v", err)
	}
}
