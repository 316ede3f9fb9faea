package restore

import (
	"context"
	"io"
	"strings"
	"testing"

	"warren.io/warren/runtime/addons/backups/repository"
	"warren.io/warren/runtime/addons/backups/target"
	"warren.io/warren/runtime/addons/backups/target/targettest"
)

// listsNothing has lost its backups just after they were read.
type listsNothing struct{ target.Target }

func (listsNothing) List(context.Context, string, func(target.Object) error) error { return nil }

func TestRehearseNoticesPruning(t *testing.T) {
	ctx, to := t.Context(), new(targettest.Memory)
	key, err := repository.DeriveKey("a long passphrase", "A")
	if err != nil {
		t.Fatal(err)
	}
	key = key.For(repository.Volume, "db")
	files := repository.Streams(repository.Stream{Name: "f", Write: func(w io.Writer) error {
		_, err := io.WriteString(w, "data")
		return err
	}})
	if _, err := repository.NewWriter(key, t.TempDir()).Backup(ctx, to, repository.About{}, files); err != nil {
		t.Fatal(err)
	}
	source := OpenVolume(to, key, "A", "db")
	c, err := source.List(ctx, "")
	if err != nil {
		t.Fatal(err)
	}
	if err := source.Rehearse(ctx, c.Backups[0]); err != nil {
		t.Fatal(err)
	}
	err = OpenVolume(listsNothing{to}, key, "A", "db").Rehearse(ctx, c.Backups[0])
	if err == nil || !strings.Contains(err.Error(), "while it was read") {
		t.Errorf("error = %v, want that the backup was removed", err)
	}
}
