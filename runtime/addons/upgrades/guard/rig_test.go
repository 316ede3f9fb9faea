package guard

import (
	"context"
	"crypto/ed25519"
	"crypto/sha256"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/addons/upgrades/upgrade"
	"warren.io/warren/runtime/bundle/release"
	"warren.io/warren/runtime/bundle/release/releasetest"
	"warren.io/warren/runtime/node/api"
)

// prelude spells the protocol out for the programs of the tests, as a later release speaks it.
const prelude = `#!/bin/sh
cd "$RIG" && echo >>ran
say() { echo "{\"event\":\"$1\",\"later\":1$2}" >&3; }
live() { while say alive "$1"; do sleep 0.02; done; }
`

// rig is a machine with 1.1 installed.
type rig struct {
	*testing.T
	launcher
	key      ssh.Signer
	executed string // the content of the program that has replaced the process
}

func newRig(t *testing.T) *rig {
	top := t.TempDir()
	t.Setenv("RIG", top)
	for _, name := range []string{api.KeyVariable, api.SocketVariable, api.RestartedVariable} {
		t.Setenv(name, "")
	}
	r := &rig{T: t}
	r.key, _ = ssh.NewSignerFromKey(ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)))
	r.Config = Config{
		DataDir: top, RunDir: top, KeysFile: filepath.Join(top, "keys"),
		Claim: func() (*os.File, io.Closer, error) {
			socket, err := os.Open(os.DevNull)
			return socket, io.NopCloser(nil), err
		},
		DiskBroken:  func(context.Context) bool { return false },
		LeaseEnding: func() bool { return false },
	}
	r.must(os.WriteFile(r.KeysFile, ssh.MarshalAuthorizedKey(r.key.PublicKey()), 0o600))
	r.dir, r.boot, r.limits = DirIn(top), "first", defaultLimits
	r.limits.tick = 10 * time.Millisecond
	r.self = Attach(release.Build{Version: "1.1"})
	r.self.execve = func(path string, _, _ []string) error {
		text, _ := os.ReadFile(path)
		r.executed = string(text)
		return ErrTooOld // which ends the launch, as an exec would
	}
	return r
}

func (r *rig) must(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

func (r *rig) await(what string, ok func() bool) {
	r.Helper()
	for deadline := time.Now().Add(time.Minute); !ok(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(deadline) {
			r.Fatalf("timed out waiting until %s", what)
		}
	}
}

func digestOf(script string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(prelude+script))) }

// store stores a script as version 1.2.
func (r *rig) store(script string) upgrade.Program {
	p := upgrade.Program{Attempt: "a", Version: "1.2", Dir: "new", SHA256: digestOf(script)}
	r.must(releasetest.Store(r.dir.path(p.Dir), []byte(prelude+script), release.Statement{Build: p.Build()}, r.key))
	return p
}

func (r *rig) putOnTrial(script string) upgrade.Program {
	p := r.store(script)
	r.must(r.dir.save(upgrade.State{Staged: p, Trial: upgrade.Trial{Program: p}}))
	return p
}

func (r *rig) damage() { r.must(os.WriteFile(r.dir.path("new/warren"), []byte(prelude+"#"), 0o700)) }

func (r *rig) tryStart(ctx context.Context) (*Upgrader, error) {
	fresh := r.launcher
	return fresh.launch(ctx)
}

func (r *rig) start() *Upgrader {
	r.Helper()
	u, err := r.tryStart(r.Context())
	r.must(err)
	return u
}

func (r *rig) read(name string) string {
	text, _ := os.ReadFile(filepath.Join(r.DataDir, name))
	return string(text)
}

func (r *rig) stored() upgrade.State {
	s, _ := r.dir.load()
	return s
}

func order(step v1.UpgradeStep) v1.UpgradeOrder {
	return v1.UpgradeOrder{Attempt: "a", Version: "1.2", Step: step}
}

func (r *rig) awaitAnswer(u *Upgrader, step v1.UpgradeStep, want v1.UpgradeState) {
	r.Helper()
	r.await(fmt.Sprintf("%s is answered with %s", step, want), func() bool { return u.Follow(order(step)).State == want })
}
