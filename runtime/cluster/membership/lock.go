package membership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"warren.io/warren/apis/rpc"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/encryption"
	"warren.io/warren/runtime/explain/why"
	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/store"
)

const (
	// passTimeout is how long another manager may take to try a key. On a small machine that needs some tenths of a second.
	passTimeout = 10 * time.Second
	// maxLockAttempts are needed if the leader writes the same objects at the same time.
	maxLockAttempts = 10
)

// Autolock lets managers start locked until people bring the unlock key.
type Autolock struct {
	*Secrets
	// OnChange is told of changes that are not made through the API store.
	OnChange func(why.UserChange)
}

// Unlock implements server.Membership.
func (l *Autolock) Unlock(ctx context.Context, p rpc.UnlockParams) ([]rpc.UnlockResult, error) {
	if l.IsWorker() {
		return nil, l.Redirect()
	}
	if _, err := l.etcd(); err != nil {
		return nil, err
	}
	if p.Next && p.OnDisk {
		if err := l.open(ctx, false); err != nil { // so that the key that is valid now does not depend on that file
			return nil, err
		}
		return nil, pki.SaveNextUnlockKey(l.KeysDir(), p.Text)
	}
	if p.Next {
		return nil, pki.SetNextUnlockKey(l.KeysDir(), p.Text)
	}
	if err := l.unlock(ctx, p.Text); err != nil {
		if !errors.Is(err, encryption.ErrWrongUnlockKey) {
			return nil, err
		}
		l.Log.Info("refused a wrong unlock key", "by", store.Author(ctx))
		return nil, fmt.Errorf("%w: %w", store.ErrForbidden, err)
	}
	all := []rpc.UnlockResult{{Manager: l.Name}}
	if !p.Passed {
		all = append(all, l.passKey(ctx, rpc.UnlockParams{Text: p.Text, Passed: true})...)
	}
	return all, nil
}

// passKey gives the other managers an unlock key. Each gets a connection of its own: a shared one that has failed while the manager was off would
// wait before it is tried again, and whoever unlocks has just switched the manager on.
func (l *Autolock) passKey(ctx context.Context, p rpc.UnlockParams) []rpc.UnlockResult {
	ctx, cancel := context.WithTimeout(ctx, passTimeout)
	defer cancel()
	as, err := pki.OpenNode(l.KeysDir())
	others := l.OtherMembers()
	out := make([]rpc.UnlockResult, len(others))
	var all sync.WaitGroup
	for i, m := range others {
		all.Go(func() {
			err := err
			if err == nil {
				_, err = call(ctx, addressOf(m), as, func(ctx context.Context, c *client.Store) ([]rpc.UnlockResult, error) {
					return c.Membership.Unlock(ctx, p)
				})
			}
			if out[i].Manager = m.Name; err != nil {
				out[i].Problem = err.Error()
			}
		})
	}
	all.Wait()
	slices.SortFunc(out, func(a, b rpc.UnlockResult) int { return cmp.Compare(a.Manager, b.Manager) })
	return out
}

// Lock implements server.Membership.
func (l *Autolock) Lock(ctx context.Context, p *rpc.LockParams) (rpc.LockStatus, error) {
	if l.IsWorker() {
		return rpc.LockStatus{}, l.Redirect()
	}
	m, err := l.etcd()
	if err != nil {
		return rpc.LockStatus{}, err
	}
	if p == nil || p.Key == "" {
		now, err := pki.ReadLock(ctx, l.KeysDir(), m.Store())
		if errors.Is(err, store.ErrNotFound) {
			err = nil // nothing is encrypted yet
		}
		if err == nil && p != nil && p.Auto {
			err = l.Await(ctx, writeSecretTimeout) // it makes the authority if there has been no secret
		}
		if err != nil || p == nil || p.Auto || !now.Autolock {
			return rpc.LockStatus{Auto: now.Autolock, Key: now.UnlockKey}, err
		}
	}
	return l.setLock(ctx, m.Store(), *p)
}

// spreadKey brings the next unlock key to the disks of all other managers. Nobody could enter it on one that has missed it.
func (l *Autolock) spreadKey(ctx context.Context, key string) error {
	for _, r := range l.passKey(ctx, rpc.UnlockParams{Text: key, Next: true, OnDisk: true}) {
		if r.Problem != "" {
			return fmt.Errorf("the unlock key is unchanged, since manager %s did not get the new one: %s\n"+
				"try: again when it runs, or if it is gone: warrenctl node rm %[1]s", r.Manager, r.Problem)
		}
	}
	return nil
}

// setLock changes whether managers start locked. The other managers get the new key before it counts, so that none is locked out.
func (l *Autolock) setLock(ctx context.Context, cluster store.Store, p rpc.LockParams) (rpc.LockStatus, error) {
	out := rpc.LockStatus{Auto: p.Auto, Key: p.Key}
	if p.Auto {
		if err := l.Await(ctx, writeSecretTimeout); err != nil {
			return out, err
		}
		if err := pki.SetNextUnlockKey(l.KeysDir(), p.Key); err != nil {
			return out, err
		}
		l.passKey(ctx, rpc.UnlockParams{Text: p.Key, Next: true})
	} else if p.Key != "" {
		if err := l.spreadKey(ctx, p.Key); err != nil {
			return out, err
		}
	}
	field := "spec.autolock"
	if p.Auto == pki.Autolock(l.KeysDir()) {
		field = "spec.dataKey"
	}
	err := store.RetryOnConflict(maxLockAttempts, func() error {
		return pki.SetLock(ctx, l.KeysDir(), cluster, pki.LockSettings{Autolock: p.Auto, UnlockKey: p.Key})
	})
	if err = errors.Join(err, l.open(ctx, false)); err != nil { // open in any case: the commit may have been made
		return out, err
	}
	l.Log.Info("changed the lock of the managers", "locked", p.Auto, "by", store.Author(ctx))
	l.OnChange(why.UserChange{At: time.Now(), Author: store.Author(ctx), Verb: "changed", Key: authorityKey, Fields: []string{field}})
	if p.Key != "" {
		for _, r := range l.passKey(ctx, rpc.UnlockParams{Text: p.Key, Passed: true}) {
			if r.Problem != "" {
				out.Missed = append(out.Missed, r)
			}
		}
	}
	return out, nil
}
