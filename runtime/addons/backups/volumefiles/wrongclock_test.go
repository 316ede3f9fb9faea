package volumefiles

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"warren.io/warren/runtime/volumebackup"
)

// TestRetentionWithWrongClocks: the backups that were made last stay, whatever the times in their names.
func TestRetentionWithWrongClocks(t *testing.T) {
	s, _ := node(t, "n1")
	dir, now := t.TempDir(), time.Now()
	s.HostPaths = []string{dir}
	var made []string
	for _, at := range []time.Time{now.AddDate(0, 0, 100), now.AddDate(0, 0, 101), now, time.Unix(60, 0), now.Add(time.Hour)} {
		src := volumebackup.Source{Dir: t.TempDir(), Blocks: locked, About: volumebackup.About{Cluster: "c1", Volume: "db", UID: 17, Created: at}}
		file, err := s.Create(t.Context(), source{Source: src}, Destination{Directory: dir, Keep: 3}, func(int64) error { return nil })
		must(t, err)
		made = append(made, filepath.Base(file))
	}
	left, err := fs.Glob(os.DirFS(dir), "warren-*")
	if want := slices.Sorted(slices.Values(made[2:])); err != nil || !slices.Equal(left, want) {
		t.Errorf("left: %q, %v\nwant: %q", left, err, want)
	}
}
