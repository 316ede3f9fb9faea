package store

import (
	"context"
	"fmt"
	"maps"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// How many commits of outside controllers may concern one custom object, and one kind: so many at once, and then one
// in each interval. A controller that puts the time into a status triggers itself, and would wear out a flash card.
const (
	objectBurst, objectInterval = 60, 10 * time.Second
	kindBurst, kindInterval     = 5000, time.Second
)

// rateLimits has the token buckets of the objects and kinds that were written lately. The key of a kind has no name.
type rateLimits struct {
	mu      sync.Mutex
	buckets map[meta.Key]*rate.Limiter
	swept   time.Time
}

// limitedKeys returns the buckets that a commit takes from. Deletions are free, so that a cleanup is never held up.
func limitedKeys(ctx context.Context, ops []Op) map[meta.Key]bool {
	if ControllerOf(ctx) == "" {
		return nil
	}
	keys := map[meta.Key]bool{}
	for _, op := range ops {
		key := op.Key
		if event, ok := op.Object.(*v1.Event); ok {
			key = event.Spec.About
		}
		if op.Verb == Put && key.Kind == v1.CustomResourceKind.Name {
			keys[key.Unwrap()] = true
			keys[meta.Key{Kind: key.Unwrap().Kind}] = true
		}
	}
	return keys
}

// check fails if a bucket is empty. To wait instead would hold up the controller's other objects, and hide its mistake.
func (l *rateLimits) check(keys map[meta.Key]bool, now time.Time) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	for key := range keys {
		if b, ok := l.buckets[key]; !ok || b.TokensAt(now) >= 1 {
			continue
		}
		what := key.String()
		if key.Name == "" {
			what = "the kind " + key.Kind
		}
		burst, interval := limitOf(key)
		return fmt.Errorf("%w: controllers write %s too often; after %d commits the limit is one every %s",
			ErrForbidden, what, burst, interval)
	}
	return nil
}

// take counts a commit.
func (l *rateLimits) take(keys map[meta.Key]bool, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now.Sub(l.swept) > time.Minute {
		maps.DeleteFunc(l.buckets, func(_ meta.Key, b *rate.Limiter) bool { return b.TokensAt(now) >= float64(b.Burst()) })
		l.swept = now
	}
	for key := range keys {
		if l.buckets[key] == nil {
			burst, interval := limitOf(key)
			meta.SetEntry(&l.buckets, key, rate.NewLimiter(rate.Every(interval), burst))
		}
		l.buckets[key].ReserveN(now, 1)
	}
}

func limitOf(key meta.Key) (burst int, interval time.Duration) {
	if key.Name == "" {
		return kindBurst, kindInterval
	}
	return objectBurst, objectInterval
}

// commitLimited commits admitted operations within the rate limits.
func (a *admitted) commitLimited(ctx context.Context, ops []Op) (Revision, error) {
	keys := limitedKeys(ctx, ops)
	if len(keys) == 0 {
		return a.Store.Commit(ctx, ops...)
	}
	if err := a.limits.check(keys, a.now()); err != nil {
		return 0, err
	}
	rev, err := a.Store.Commit(ctx, ops...)
	if err == nil {
		a.limits.take(keys, a.now())
	}
	return rev, err
}
