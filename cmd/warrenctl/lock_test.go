package warrenctl

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"warren.io/warren/apis/rpc"
	"warren.io/warren/runtime/encryption"
	"warren.io/warren/runtime/store"
)

func init() {
	type line = struct {
		args string
		asks bool
	}
	right["cluster update"] = line{"--autolock", true}
	right["cluster unlock"] = line{"--key-file testdata/unlock.key", true}
	right["cluster unlock-key"] = line{"", true}
	right["node secrets"] = line{"n1", true}
}

// testUnlockKey opens two managers of which nobody has locked any.
var testUnlockKey = strings.Repeat("A", 52)

// someLock is that of two managers; one cannot be reached any more when the key is replaced.
type someLock struct {
	now  rpc.LockStatus
	keys int
}

func (l *someLock) others() []rpc.UnlockResult {
	if l.keys > 1 {
		return []rpc.UnlockResult{{Manager: "n2", Problem: "it cannot be reached"}}
	}
	return nil
}

func (l *someLock) Unlock(_ context.Context, key rpc.UnlockParams) ([]rpc.UnlockResult, error) {
	if key.Text != l.now.Key && key.Text != testUnlockKey {
		return nil, fmt.Errorf("%w: %w", store.ErrForbidden, encryption.ErrWrongUnlockKey)
	}
	return append([]rpc.UnlockResult{{Manager: "n1"}}, l.others()...), nil
}

func (l *someLock) Lock(_ context.Context, w *rpc.LockParams) (rpc.LockStatus, error) {
	if w == nil || w.Auto && w.Key == "" {
		return l.now, nil
	}
	l.keys++
	l.now = rpc.LockStatus{Auto: w.Auto, Key: cmp.Or(w.Key, l.now.Key)}
	return rpc.LockStatus{Auto: w.Auto, Key: w.Key, Missed: l.others()}, nil
}
