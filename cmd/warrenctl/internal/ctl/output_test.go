package ctl

import (
	"errors"
	"os"
	"testing"

	"warren.io/warren/cmd/warrenctl/internal/system"
)

func TestNoTwoCommandsShareAnOutput(t *testing.T) {
	t.Chdir(t.TempDir())
	p := &Program{}
	claim := func(path, want string) Output {
		t.Helper()
		out, err := p.ClaimOutputOr(path, "db", ".tar")
		if err != nil || out.Path != want {
			t.Fatalf("output for %q = %q (%v), want %q", path, out.Path, err, want)
		}
		return out
	}
	first := claim("", "db.tar")
	if _, err := p.ClaimOutput("./db.tar"); !errors.Is(err, system.ErrLocked) {
		t.Errorf("second claim: %v, want a refusal", err)
	}
	claim("", "db-2.tar").Release()
	first.Release()

	const lockOfAKilledCommand = ".db.tar.lock"
	if err := errors.Join(os.WriteFile("db.tar", nil, 0o600), os.WriteFile(lockOfAKilledCommand, nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	claim("db.tar", "db.tar").Release()
	claim("", "db-2.tar").Release()
	p.OneOfSites = "north"
	claim("./db.tar", "./north_db.tar").Release()
	if files, _ := os.ReadDir("."); len(files) != 1 {
		t.Errorf("files = %v, want no locks", files)
	}
}
