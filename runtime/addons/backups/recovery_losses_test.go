package backups

import (
	"errors"
	"io"
	"os"
	"strings"
	"testing"

	"warren.io/warren/runtime/addons/backups/repository"
	"warren.io/warren/runtime/addons/backups/restore"
	"warren.io/warren/runtime/addons/backups/target"
	"warren.io/warren/runtime/cluster/membership"
)

// rotate backs the site up with another passphrase, and with the rows "new" in the volumes.
func (s lostSite) rotate(passphrase string) {
	source, err := s.open()
	s.must(err)
	defer source.Close()
	plan, err := restore.PlanRecovery(s.Context(), source, s.From, s.Options, false)
	s.must(err)
	key, err := repository.DeriveKey(passphrase, "X")
	s.must(err)
	to, err := target.Open(target.Location{Kind: target.Directory, Path: s.From}, target.Options{})
	s.must(err)
	defer to.Close()
	save := func(key repository.Key, uid int64, file repository.Stream) {
		_, err := repository.NewWriter(key, s.TempDir()).Backup(s.Context(), to, repository.About{Node: "n2", UID: uid}, repository.Streams(file))
		s.must(err)
	}
	for _, name := range []string{"a", "b"} {
		save(key.For(repository.Volume, name), 7, repository.Stream{Name: "rows", Write: func(w io.Writer) error {
			_, err := io.WriteString(w, "new")
			return err
		}})
	}
	save(key.For(repository.State, restore.StateName), 0, repository.Stream{Name: restore.StateFile, Write: plan.State.Write})
}

func TestRecoveryAfterANewPassphrase(t *testing.T) {
	s := newLostSite(t)
	s.rotate("battery staple")
	said := new(strings.Builder)
	s.Progress = said
	for _, s.DryRun = range []bool{true, false} {
		if err := s.recover(); !errors.Is(err, restore.ErrLoss) || membership.CheckNode(s.DataDir) == nil {
			t.Fatalf("with the old passphrase: %v, want a stop:\n%s", err, said)
		}
		s.expectRows("")
	}
	s.AcceptLoss = true
	s.must(s.recover())
	s.expectRows("a b")

	said.Reset()
	s.DataDir, s.Passphrases, s.AcceptLoss, s.DryRun = t.TempDir(), []string{"battery staple"}, false, true
	s.must(s.recover())
	if left, err := os.ReadDir(s.DataDir); err != nil || len(left) > 0 {
		t.Errorf("a dry run has left %v, %v", left, err)
	}
	s.DryRun = false
	s.must(s.recover())
	s.expectRows("new new")
	source, err := s.open()
	s.must(err)
	defer source.Close()
	catalog, err := source.List(t.Context(), "")
	s.must(err)
	if strings.Contains(said.String(), "passphrase") || len(catalog.Warnings()) > 0 {
		t.Errorf("the right passphrase gets the warnings %q, and:\n%s", catalog.Warnings(), said)
	}
}
