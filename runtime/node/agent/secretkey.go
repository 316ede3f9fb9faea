package agent

import (
	"context"
	"fmt"
	"time"

	"golang.org/x/sys/unix"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/pki"
)

// openSecretKey reads or makes the key that decrypts the secrets delivered to this node. From then on the kernel writes no core file of
// this process, which would contain them.
func (a *Agent) openSecretKey(ctx context.Context) {
	if err := unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0); err != nil {
		a.Log.Error(err, "a core file of warren would contain secrets")
	}
	key, lost, err := pki.OpenSecretsKey(a.KeysDir)
	if a.secretKey = key; err != nil {
		a.Log.Error(err, "cannot save the key that decrypts secrets, trying again; without it the next start makes a new one")
		a.SetHealth("secrets-key", err)
		a.work.Go(func() {
			for err != nil && delay.Sleep(ctx, time.Second) {
				err = pki.SaveSecretsKey(a.KeysDir, key)
				a.SetHealth("secrets-key", err)
			}
		})
	}
	if lost {
		a.OnEvent(host.Event{Warning: true, Reason: "SealKeyLost",
			Message: "the key that decrypts secrets on this node was damaged; it has a new one, and the managers deliver them again"})
	}
}

// Decrypt opens what was delivered to this node.
func (a *Agent) Decrypt(s host.Source) (map[string][]byte, error) {
	plain, err := a.secretKey.Open(s.Sealed, s.AssociatedData(a.Controllers.Node.Node))
	if err != nil {
		return nil, fmt.Errorf("%w; the managers will deliver it again", err)
	}
	return v1.DecodeValues(plain)
}
