package images

import (
	"context"
	"fmt"
	"time"

	"github.com/containerd/containerd/v2/core/images"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host/images/registry"
)

// budgetOf returns how much may be downloaded for a blob, until a day has passed without any. The rest to three times
// its size is for the headers of packets, and for what is under way when a download is ended.
func budgetOf(d ocispec.Descriptor) int64 {
	budget := max(d.Size/4*11, 16<<10)
	if images.IsLayerType(d.MediaType) {
		return budget
	}
	// Each try needs the manifest and the configuration, also one that is then refused for lack of room.
	return max(budget, min(8*d.Size, 256<<10))
}

// budgetMeter charges the account of one blob.
type budgetMeter struct {
	ledger *retryLedger
	key    string
	size   int64
	budget int64
	// isRetry makes it save the account as it goes. A first download need not: its partial data shows what it has cost.
	isRetry bool
}

type meterKey struct{}

// fetchWithinBudget calls fetch for a blob, unless the rest of it would exceed its budget. present returns how much is here.
func fetchWithinBudget(ctx context.Context, d ocispec.Descriptor, present func() int64, fetch func(context.Context) error) error {
	a, ok := ctx.Value(attemptKey{}).(*pullAttempt)
	if !ok {
		return fetch(ctx)
	}
	have := present()
	m := a.meterOf(d, have)
	if err := m.afford(d.Size-have, nil); err != nil {
		return err
	}
	err := fetch(registry.WithCharge(context.WithValue(ctx, meterKey{}, m), m.charge))
	if err == nil || ctx.Err() != nil {
		return err
	}
	if spent := m.afford(d.Size-present(), err); spent != nil {
		return spent
	}
	return err
}

// affords reports whether the budget of the blob in a call of Fetch has so many bytes left.
func affords(ctx context.Context, bytes int64) bool {
	m, ok := ctx.Value(meterKey{}).(*budgetMeter)
	return !ok || m.afford(bytes, nil) == nil
}

func (a *pullAttempt) meterOf(d ocispec.Descriptor, have int64) *budgetMeter {
	l := a.ledger
	l.mu.Lock()
	defer l.mu.Unlock()
	m := &budgetMeter{ledger: l, key: a.keyOf(d.Digest), size: d.Size, budget: budgetOf(d)}
	a.blobs = append(a.blobs, m.key)
	if m.account().Spent == 0 && have > 0 && have < d.Size { // warren was killed during the first download
		l.entries.Blobs[m.key] = &account{Spent: have, At: time.Now()}
	}
	m.isRetry = m.account().Spent > 0
	return m
}

// account returns that of the blob, or a new one that is not in the ledger yet. The caller holds the lock.
func (m *budgetMeter) account() *account {
	if a := m.ledger.entries.Blobs[m.key]; a != nil && !hasPassed(day, a.At) {
		return a
	}
	return &account{}
}

// afford returns a spentError unless so many more bytes may be downloaded. cause may be nil.
func (m *budgetMeter) afford(bytes int64, cause error) error {
	m.ledger.mu.Lock()
	defer m.ledger.mu.Unlock()
	a := m.account()
	if bytes <= 0 || a.Spent+bytes <= m.budget {
		return nil
	}
	return spentError{cause: cause, spent: a.Spent, size: m.size, at: a.At}
}

// charge is a registry.Charge.
func (m *budgetMeter) charge(bytes int) (left int64) {
	l := m.ledger
	l.mu.Lock()
	defer l.mu.Unlock()
	a := m.account()
	if bytes > 0 {
		a.Spent, a.At = a.Spent+int64(bytes), time.Now()
		l.entries.Blobs[m.key] = a
	}
	isRepeated := m.isRetry || a.Spent > m.size
	if isRepeated && a.Spent-a.saved >= max(m.size/32, 256<<10) {
		l.save()
	}
	return m.budget - a.Spent
}

// spentError says that a blob has used up its budget.
type spentError struct {
	cause       error // of the last download, or nil
	spent, size int64
	at          time.Time
}

// Error implements error.
func (e spentError) Error() string {
	text := fmt.Sprintf("%s were downloaded in vain for a layer of %s", v1.Size(meta.Bytes(e.spent)), v1.Size(meta.Bytes(e.size)))
	if e.cause == nil {
		return text
	}
	return e.cause.Error() + "; " + text
}
