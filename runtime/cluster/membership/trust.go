package membership

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/durable"
)

// Trust keeps the certificates of this node, and the authorities that it trusts, as the cluster has them. It implements the agent's TrustStore.
type Trust struct {
	*Member
	// Signer returns the authority that has signed the certificate of a worker, and Renew renews that if another one signs now.
	Signer func() string
	Renew  func()

	secrets  *Secrets
	status   chan v1.ClusterStatus // the newest one that Follow has not seen
	dataKey  int                   // the number of the data key that Follow has seen
	tls      atomic.Pointer[pki.ServerTLS]
	onChange atomic.Pointer[func()]

	announced [2]string // the last State that Follow has announced
}

// SetClusterStatus implements the agent's TrustStore. State shows what came of it.
func (t *Trust) SetClusterStatus(status v1.ClusterStatus) {
	for {
		select {
		case t.status <- status:
			return
		case <-t.status: // an older one
		}
	}
}

// State implements the agent's TrustStore.
func (t *Trust) State() (trusts, signer string) {
	trusts = pki.TrustBundleID(t.KeysDir())
	if t.IsWorker() {
		return trusts, t.Signer()
	}
	own := t.tls.Load()
	switch {
	case own == nil:
		return trusts, ""
	case !t.HasPeers():
		return trusts, own.Signer()
	}
	if id, err := pki.OpenNode(t.KeysDir()); err != nil || id.Signer() != own.Signer() {
		return t.trusted, ""
	}
	return t.trusted, own.Signer()
}

// Locked implements the agent's TrustStore.
func (t *Trust) Locked() bool { return t.secrets.Locked() }

// OnChange sets a function that is called when State or Locked may have changed.
func (t *Trust) OnChange(f func()) { t.onChange.Store(&f) }

// Changed has State and Locked read again.
func (t *Trust) Changed() {
	if f := t.onChange.Load(); f != nil {
		(*f)()
	}
}

// Follow does what the status of the cluster asks for, until ctx ends.
func (t *Trust) Follow(ctx context.Context) {
	for {
		select {
		case status := <-t.status:
			for status.DataKey != t.dataKey && !t.IsWorker() {
				err := t.secrets.open(ctx, false)
				if err == nil {
					t.dataKey = status.DataKey
				}
				if !errors.Is(err, store.ErrUnavailable) || !delay.Sleep(ctx, retryInterval) || len(t.status) > 0 {
					break
				}
			}
			for status.Authorities != "" {
				err := t.adopt(ctx, status)
				if err == nil || ctx.Err() != nil {
					break
				}
				t.Log.Error(err, "cannot load the authorities of the cluster yet, trying again")
				if delay.Sleep(ctx, retryInterval); len(t.status) > 0 {
					break
				}
			}
		case <-ctx.Done():
			return
		}
	}
}

// adopt takes over the authorities of the cluster. etcd reads them only when it starts, so a manager with others restarts when it is its turn.
func (t *Trust) adopt(ctx context.Context, status v1.ClusterStatus) error {
	if t.IsWorker() {
		if err := pki.SetTrustBundle(t.KeysDir(), status.Authorities); err != nil {
			return err
		}
		t.Renew()
		t.announce()
		return nil
	}
	if t.tls.Load() == nil && status.Rotation == "" {
		return nil
	}
	own, err := t.ServerTLS(ctx) // a rotation also waits for a manager that has no port
	if err != nil {
		return err
	}
	want := v1.Fingerprints(status.Authorities)
	if has, _ := os.ReadFile(filepath.Join(t.KeysDir(), "ca.crt")); string(has) != status.Authorities || own.Signer() != want[0] {
		if err := t.reissue(ctx, own); err != nil {
			return err
		}
	}
	slices.Sort(want)
	id := strings.Join(want, ",")
	if t.HasPeers() && status.Turn == t.Name && t.trusted != id && pki.TrustBundleID(t.KeysDir()) == id {
		t.Log.Info("restarting to trust the authorities of the cluster", "trusted", id)
		t.Restart(ErrRestart)
	}
	t.announce()
	return nil
}

// announce calls Changed only if State is new. The agent answers each call with SetClusterStatus, so that the two
// would otherwise wake each other for ever.
func (t *Trust) announce() {
	trusts, signer := t.State()
	if state := [2]string{trusts, signer}; state != t.announced {
		t.announced = state
		t.Changed()
	}
}

// reissue takes over the Authority in the store, and makes new certificates for this manager.
func (t *Trust) reissue(ctx context.Context, own *pki.ServerTLS) error {
	t.secrets.syncing.Lock()
	err := t.secrets.sync(ctx, t.Etcd.Load().Store())
	t.secrets.syncing.Unlock()
	if err != nil {
		return err
	}
	if t.HasPeers() {
		if _, _, err := pki.OpenPeerCert(t.KeysDir(), t.Name); err != nil {
			return err
		}
	}
	return own.Reload()
}

// ServerTLS returns the certificate of this manager's API. One that has no port gets it now.
func (t *Trust) ServerTLS(ctx context.Context) (*pki.ServerTLS, error) {
	if own := t.tls.Load(); own != nil {
		return own, nil
	}
	own, err := t.OpenServerTLS(ctx)
	if err != nil {
		return nil, err
	}
	// Without a certificate, Follow has skipped a rotation that is under way.
	if o, err := t.Etcd.Load().Local().Get(ctx, meta.Key{Kind: v1.ClusterKind.Name, Name: v1.ClusterName}); err == nil {
		t.SetClusterStatus(o.(*v1.Cluster).Status)
	}
	t.Changed()
	return own, nil
}

// OpenServerTLS makes the certificate that this manager shows at its port. It waits while the disk takes no files, and while the manager is locked
// and has never had a certificate.
func (t *Trust) OpenServerTLS(ctx context.Context) (*pki.ServerTLS, error) {
	for full := false; ; {
		change := t.secrets.LockChange()
		own, err := pki.OpenServerTLS(t.KeysDir(), t.Name, hostOf(t.Listen), hostOf(t.Advertise))
		var retry <-chan time.Time
		switch {
		case err == nil:
			if full {
				t.SetHealth("listen", nil)
			}
			t.tls.Store(own)
			return own, nil
		case errors.Is(err, pki.ErrLocked):
		case durable.IsDiskError(err):
			if !full {
				t.Log.Error(err, "cannot write the keys of this manager yet, trying again; tasks keep running")
			}
			full = true
			t.SetHealth("listen", err)
			retry = time.After(retryInterval)
		default:
			return nil, err
		}
		t.API.SetReason(err.Error())
		select {
		case <-change:
		case <-retry:
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}
