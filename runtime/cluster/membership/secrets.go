package membership

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"sync"
	"time"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/encryption"
	"warren.io/warren/runtime/internal/chans"
	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/store"
)

// Secrets opens what the cluster has encrypted. The data key lies with the cluster's authority, which a manager that nobody can reach does not have
// before its first secret.
type Secrets struct {
	*Member
	// Keyring encrypts and decrypts the secrets of the cluster. It is locked until the authority is open.
	Keyring encryption.Keyring
	Trust   *Trust

	tried     chan struct{} // closed once Run has opened the authority, or knows why it cannot
	markTried func()

	failed  chan struct{} // an attempt to open the authority has failed
	syncing sync.Mutex    // held while the authority is exchanged with the store

	mu      sync.Mutex
	ctx     context.Context // of the node
	opening *attempt
	locked  bool          // waits for the unlock key
	lock    chan struct{} // closed when locked changes
}

// NewSecrets returns the secrets of a node that is starting.
func NewSecrets(m *Member) *Secrets {
	s := &Secrets{Member: m, tried: make(chan struct{}), failed: make(chan struct{}, 1), lock: make(chan struct{})}
	s.markTried = sync.OnceFunc(func() { close(s.tried) })
	s.Trust = &Trust{Member: m, secrets: s, status: make(chan v1.ClusterStatus, 1)}
	return s
}

// Start lets the keyring fetch data keys that it does not know, until ctx ends.
func (s *Secrets) Start(ctx context.Context) {
	s.ctx = ctx
	s.Keyring.OnUnknownKey(func() error { return s.Await(ctx, readSecretTimeout) })
}

// Locked reports whether this manager waits for the unlock key.
func (s *Secrets) Locked() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.locked
}

// LockChange returns a channel that is closed when this manager is locked or unlocked.
func (s *Secrets) LockChange() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.lock
}

// noteLock takes in the result of opening the authority, and reports in /readyz and the log whether this manager is locked.
func (s *Secrets) noteLock(err error) {
	locked := errors.Is(err, pki.ErrLocked)
	if err != nil && !locked {
		return
	}
	s.mu.Lock()
	changed := s.locked != locked
	if changed {
		close(s.lock)
		s.locked, s.lock = locked, make(chan struct{})
	}
	s.mu.Unlock()
	if !changed {
		return
	}
	s.SetHealth("authority", err)
	if locked {
		s.Log.Info("this manager is locked: until it has the unlock key, it decrypts no secrets and signs no certificates; everything else keeps working", "now", "warrenctl cluster unlock")
	} else {
		s.Log.Info("this manager is unlocked")
	}
	s.Trust.Changed()
}

const (
	// readSecretTimeout and writeSecretTimeout are how long somebody who reads or writes a secret waits for the authority. An attempt that fails
	// ends sooner; only a slow machine needs a minute for the 600,000 rounds.
	readSecretTimeout  = 10 * time.Second
	writeSecretTimeout = time.Minute
)

// errOpening is returned to those who have waited long enough.
var errOpening = store.Unavailablef("the key for secrets is still being created or opened; try again soon")

// attempt is one attempt to open the authority. All who need it wait for the same.
type attempt struct {
	done     chan struct{}
	err      error // readable once done is closed
	timedOut bool  // for somebody
}

// Await opens the authority, or makes it, and waits for that. A timeout ends only the waiting: a machine that needs longer than anybody waits would
// otherwise never finish. Run repeats what fails.
func (s *Secrets) Await(ctx context.Context, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	s.mu.Lock()
	a := s.opening
	if a == nil {
		if err := s.ctx.Err(); err != nil { // the node is stopping, and would wait for the attempt
			s.mu.Unlock()
			return err
		}
		a = &attempt{done: make(chan struct{})}
		s.opening = a
		s.Go(func() { s.try(a) })
	}
	s.mu.Unlock()
	if chans.Wait(ctx, a.done) {
		return a.err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.opening == a && !pki.AuthoritySealed(s.KeysDir()) {
		a.timedOut = true
		s.SetHealth("authority", errSealing)
	}
	return fmt.Errorf("%w: %w", errOpening, ctx.Err())
}

var errSealing = errors.New("is being sealed")

func (s *Secrets) try(a *attempt) {
	a.err = s.open(s.ctx, true)
	s.mu.Lock()
	s.opening = nil
	if a.timedOut && a.err == nil {
		s.SetHealth("authority", nil)
	}
	s.mu.Unlock()
	if a.err != nil {
		chans.Notify(s.failed)
	}
	close(a.done)
}

// open opens the authority in the store, if there is one or create is set.
func (s *Secrets) open(ctx context.Context, create bool) error {
	locked := s.Keyring.Locked()
	s.syncing.Lock()
	defer s.syncing.Unlock()
	if locked && !s.Keyring.Locked() {
		return nil // by somebody else meanwhile
	}
	cluster := s.Etcd.Load().Store()
	if !create {
		if _, err := cluster.Get(ctx, authorityKey); errors.Is(err, store.ErrNotFound) {
			return nil
		} else if err != nil {
			return err
		}
	}
	return s.sync(ctx, cluster)
}

// sync exchanges the authority with the store. The mutex syncing is held.
func (s *Secrets) sync(ctx context.Context, cluster store.Store) error {
	err := pki.SyncAuthority(ctx, s.KeysDir(), cluster, &s.Keyring)
	s.noteLock(err)
	return err
}

// unlock opens the authority with an unlock key, if it is the right one. Without a majority, the store of this manager decides that.
func (s *Secrets) unlock(ctx context.Context, key string) error {
	m := s.Etcd.Load()
	if err := pki.Unlock(ctx, s.KeysDir(), key, impatient{m.Store()}, m.Local()); err != nil {
		return err
	}
	within, cancel := context.WithTimeout(ctx, leaderTimeout)
	defer cancel()
	if err := s.open(within, false); err != nil && !errors.Is(err, pki.ErrLocked) { // Run goes on when it can
		s.noteLock(pki.CheckAuthority(s.KeysDir()))
	}
	return ctx.Err()
}

// impatient is a store that does not wait long for a majority.
type impatient struct{ store.Store }

// Get implements store.Store.
func (i impatient) Get(ctx context.Context, key meta.Key) (meta.Object, error) {
	ctx, cancel := context.WithTimeout(ctx, leaderTimeout)
	defer cancel()
	return i.Store.Get(ctx, key)
}

// Check reports in /readyz whether the authority opens. If it does not, this manager does everything else.
func (s *Secrets) Check(ctx context.Context) {
	err := pki.CheckAuthority(s.KeysDir())
	if err != nil && pki.SyncAuthority(ctx, s.KeysDir(), s.Etcd.Load().Local(), &s.Keyring) == nil { // the copy on disk was damaged
		err = nil
	}
	switch {
	case errors.Is(err, pki.ErrLocked):
		s.noteLock(err)
	case err != nil:
		s.reportUnusable(err)
	case !pki.AuthoritySealed(s.KeysDir()):
		s.SetHealth("authority", errSealing)
	default:
		s.SetHealth("authority", nil)
	}
}

func (s *Secrets) reportUnusable(err error) {
	s.SetHealth("authority", err)
	s.Log.Error(err, "cannot use the authority's key: no machine can join and no certificate is renewed; everything else keeps working")
}

// Run seals the authority's key into the store, or opens the one that is there, and repeats what fails. Without a quorum it waits, and the copy of
// this manager signs meanwhile. A locked manager waits for Unlock, or for the end of the lock. A manager that nobody can reach makes an
// authority only with its first secret, or if an earlier start has begun that.
func (s *Secrets) Run(ctx context.Context) {
	create := s.Listen != "" || pki.AuthorityUnsealed(s.KeysDir())
	for reported := false; ctx.Err() == nil; delay.Sleep(ctx, retryInterval) {
		err := s.open(ctx, create)
		if !errors.Is(err, store.ErrUnavailable) {
			s.markTried()
		}
		switch {
		case errors.Is(err, pki.ErrLocked):
		case err == nil:
			if create {
				s.SetHealth("authority", nil)
			}
			reported = false
			create = s.awaitFailure(ctx) || create
		case errors.Is(err, encryption.ErrWrongUnlockKey), errors.Is(err, encryption.ErrDamaged):
			s.reportUnusable(err)
			return
		case ctx.Err() != nil:
		case s.Listen != "" && s.lostKey(err):
			if s.fetchKey(ctx) != nil && !reported {
				reported = true
				s.reportUnusable(err)
			}
		case create && !pki.AuthoritySealed(s.KeysDir()):
			s.SetHealth("authority", fmt.Errorf("is not sealed yet, trying again: %w", err))
			if !reported {
				reported = true
				s.Log.Error(err, "cannot seal the authority's key yet, so no secret can be written; trying again")
			}
		}
	}
}

// awaitFailure returns when this manager is locked, because it has not heard of a new unlock key, or with true when Await has failed.
func (s *Secrets) awaitFailure(ctx context.Context) bool {
	for {
		change := s.LockChange()
		if s.Locked() {
			return false
		}
		select {
		case <-change:
		case <-s.failed:
			return true
		case <-ctx.Done():
			return false
		}
	}
}

// lostKey reports whether another manager may have the unlock key: a bad disk has lost it here, or managers no longer start locked.
func (s *Secrets) lostKey(err error) bool {
	unusable := pki.CheckAuthority(s.KeysDir())
	return unusable != nil && (errors.Is(err, fs.ErrNotExist) || !errors.Is(unusable, pki.ErrLocked))
}

// fetchKey gets the unlock key from another manager.
func (s *Secrets) fetchKey(ctx context.Context) error {
	as, err := pki.OpenNode(s.KeysDir())
	if err != nil {
		return err
	}
	csr, err := as.CSR()
	if err != nil {
		return err
	}
	err = errors.New("there is no other manager")
	for _, address := range s.Identity().Managers {
		var r rpc.RenewResult
		r, err = call(ctx, address, as, func(ctx context.Context, c *client.Store) (rpc.RenewResult, error) {
			return c.Membership.Renew(ctx, csr)
		})
		switch {
		case err != nil:
		case r.Authority == nil:
			err = fmt.Errorf("the manager at %s did not send the unlock key", address)
		default:
			s.Log.Info("lost the unlock key; fetching it from another manager", "manager", address)
			return pki.ImportAuthority(s.KeysDir(), r.Authority)
		}
	}
	return err
}

// Prepare opens the authority, or makes it, before an object that has secrets is written.
func (s *Secrets) Prepare(ctx context.Context, o meta.Object) error {
	if o == nil || len(meta.SecretsOf(o)) == 0 {
		return nil
	}
	if err := s.PrepareKeyring(ctx); err != nil {
		return fmt.Errorf("write %s: %w", o.Key(), err)
	}
	return nil
}

// PrepareKeyring opens the authority, or makes it, unless secrets can be written already.
func (s *Secrets) PrepareKeyring(ctx context.Context) error {
	if !s.Keyring.Locked() {
		return nil
	}
	if err := s.Await(ctx, writeSecretTimeout); err != nil {
		return fmt.Errorf("%w: %w", encryption.ErrLocked, err)
	}
	return nil
}

// AwaitReadable returns when controllers can read the secrets in the store, or cannot soon, which Run reports.
func (s *Secrets) AwaitReadable(ctx context.Context, cluster store.Store) {
	if all, _, err := store.ListRaw(ctx, cluster, v1.SecretKind.Name, v1.IssuerKind.Name); err == nil && len(all) > 0 && s.Keyring.Locked() {
		_ = s.open(ctx, false)
	}
}
