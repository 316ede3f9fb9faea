package backups

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/backup"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/store"
)

func TestReadyForFirst(t *testing.T) {
	now, web := time.Now(), meta.New[v1.Service]("web")
	set := func(age time.Duration, s v1.SetStatus) *v1.Set {
		return &v1.Set{Metadata: meta.Metadata{Created: now.Add(-age)}, Status: s}
	}
	for name, c := range map[string]struct {
		objects []meta.Object
		ready   bool
	}{
		"empty":        {[]meta.Object{meta.New[v1.Node]("n1")}, false},
		"submitted":    {[]meta.Object{web, set(0, v1.SetStatus{})}, false},
		"half applied": {[]meta.Object{web, set(0, v1.SetStatus{Commits: 1, Incomplete: true})}, false},
		"applied":      {[]meta.Object{web, set(0, v1.SetStatus{Commits: 1})}, true},
		"stuck":        {[]meta.Object{web, set(time.Hour, v1.SetStatus{})}, true},
	} {
		if got := ReadyForFirst(c.objects, now); got != c.ready {
			t.Errorf("%s: ready = %t", name, got)
		}
	}
}

// A directory or a file that goes is noticed within a minute, not when the next backup is due.
func TestBackupThatIsGone(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		name := nameAt(time.Now(), 1)
		touch(t, dir, name)
		s := &FileScheduler{Schedule: backup.Schedule{Dir: dir, PassphraseFile: dir + "/none", Interval: 24 * time.Hour}, Cluster: "C1",
			Revision: func() store.Revision { return 2 }, Record: func(context.Context, control.Event) {},
			SetHealth: func(error) {}, Backup: func(context.Context) (*backup.Backup, error) { return nil, errors.New("no store") }}
		go s.Run(t.Context())
		after := func(err error, warns bool) {
			t.Helper()
			time.Sleep(checkEvery + time.Second)
			if got := s.Checks(t.Context())[0].Message; err != nil || (got != "") != warns {
				t.Errorf("check = %q, %v; want a warning: %t", got, err, warns)
			}
		}
		after(nil, false)
		after(os.Rename(dir, dir+".away"), true)
		after(os.Rename(dir+".away", dir), false)
		after(os.Remove(filepath.Join(dir, name)), true)
	})
}

func TestRetriesOnAFullDisk(t *testing.T) {
	dir := t.TempDir()
	passphrase := filepath.Join(dir, "passphrase")
	if err := os.WriteFile(passphrase, []byte("correct horse battery staple\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	touch(t, dir, nameAt(time.Unix(60, 0), 1))
	for failure, want := range map[error]int{syscall.ENOSPC: 11, syscall.EROFS: 64} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
			defer cancel()
			attempts, events := 0, 0
			s := &FileScheduler{Schedule: backup.Schedule{Dir: dir, PassphraseFile: passphrase, Interval: 24 * time.Hour}, Cluster: "C1",
				Revision: func() store.Revision { return 2 }, Record: func(context.Context, control.Event) { events++ },
				SetHealth: func(error) {}, Backup: func(context.Context) (*backup.Backup, error) { attempts++; return nil, failure }}
			if err := s.Run(ctx); err != nil || attempts != want || events != 1 {
				t.Errorf("%v: %d attempts and %d events in an hour, error %v; want %d and 1", failure, attempts, events, err, want)
			}
		})
	}
}
