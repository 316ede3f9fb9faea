package backup

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/store"
)

// Take returns a backup of what a store has, with the keys of the cluster. Format, time and revision of the header are filled in.
func Take(ctx context.Context, s store.Store, keysDir string, h Header) (*Backup, error) {
	all, rev, err := store.ListRaw(ctx, s)
	if err != nil {
		return nil, fmt.Errorf("backup: %w", err)
	}
	h.Format, h.Created, h.Revision = Format, time.Now().UTC().Round(time.Second), rev
	b := &Backup{Header: h, Objects: all}
	if b.Files, err = readKeys(keysDir); err != nil {
		return nil, fmt.Errorf("backup: %w", err)
	}
	objects, err := b.Decode(v1.Kinds)
	if err != nil {
		return nil, fmt.Errorf("backup: cannot read it back: %w", err)
	}
	if err := matchKeys(b.Files, keysDir, objects); err != nil {
		return nil, fmt.Errorf("backup: %w", err)
	}
	return b, nil
}

// matchKeys makes sure that the files open the Authority among the objects.
func matchKeys(files []File, dir string, objects []meta.Object) error {
	at := slices.IndexFunc(objects, func(o meta.Object) bool { return o.Key().Kind == v1.AuthorityKind.Name })
	if at < 0 {
		return nil
	}
	matching, err := pki.KeyFilesFor(dir, objects[at].(*v1.Authority))
	for i, f := range files {
		if data, ok := matching[f.Name]; ok {
			files[i].Data = data
		}
	}
	return err
}

// readKeys reads the keys of the cluster. There are none before the first --listen.
func readKeys(dir string) (files []File, err error) {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	for _, e := range entries {
		if !IsKeyFile(e.Name()) {
			continue
		}
		data, failed := os.ReadFile(filepath.Join(dir, e.Name()))
		err = errors.Join(err, failed)
		files = append(files, File{Name: e.Name(), Data: data})
	}
	return files, err
}

// Schedule says where scheduled backups go.
type Schedule struct {
	Dir            string // "" for no backups
	PassphraseFile string
	Interval       time.Duration
	Keep           int
}
