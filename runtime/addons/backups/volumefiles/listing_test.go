package volumefiles

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"warren.io/warren/runtime/volumebackup"
)

// The listing follows the directory, and is not misled by a clock that was ahead.
func TestListing(t *testing.T) {
	dataDir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		p := &Scheduler{Store: Store{Cluster: "c1", DataDir: dataDir}, OnChange: func() {},
			Background: func(do func(context.Context)) { go do(t.Context()) }}
		add := func(days int, mark string) string {
			name := volumebackup.About{Cluster: "c1", Volume: "my-db", UID: 17, Created: time.Now().AddDate(0, 0, days)}.FileName()
			must(t, os.MkdirAll(p.ownDir(), 0o700))
			must(t, os.WriteFile(filepath.Join(p.ownDir(), markName(name)), []byte(mark), 0o600))
			must(t, os.WriteFile(filepath.Join(p.ownDir(), name), nil, 0o600))
			return filepath.Join(p.ownDir(), name)
		}
		lists := func(want string) {
			t.Helper()
			time.Sleep(listEvery + time.Second)
			if l := p.ListBackups([]string{""})[""]; len(l.Newest) != 1 || l.Newest[0].Path != want || !l.SameDisk {
				t.Errorf("listing = %+v, want %s on the same disk", l, want)
			}
		}
		p.ListBackups([]string{""})
		add(100, "1")
		add(99, "")
		add(-3, "")
		scheduled := add(-2, "2")
		lists(scheduled)
		manual := add(-1, "")
		lists(manual)
		must(t, os.Remove(manual))
		lists(scheduled)
	})
}
