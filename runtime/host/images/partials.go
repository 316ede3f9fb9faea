package images

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/containerd/containerd/v2/core/leases"
	"github.com/containerd/errdefs"
)

// partials keeps what unfinished pulls have fetched. A lease in containerd, named after the image, holds it: the lease survives a failed try, a
// kill and a reboot, and the next try resumes in the middle of a layer. It ends with the pull, or when nobody has wanted the image for
// PartialPullTTL.
type partials struct {
	leases  leases.Manager
	pulling func(name string) bool

	mu       sync.Mutex
	expiring map[string]*time.Timer // by image; nil after close
}

// PartialPullTTL is how long partial content stays after the last one who wanted the image has given up. Tests shorten it.
var PartialPullTTL = time.Hour

const (
	labelPull    = "warren.io/pull"          // on the lease of a pull: the name of the image
	labelExpires = "containerd.io/gc.expire" // on leases that containerd's own code makes for one call
)

func pullLease(name string) leases.Lease {
	sum := sha256.Sum256([]byte(name))
	return leases.Lease{ID: "pull-" + hex.EncodeToString(sum[:16])}
}

// hold returns a context in which all content that is fetched belongs to the pull of an image.
func (p *partials) hold(ctx context.Context, name string) (context.Context, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if t := p.expiring[name]; t != nil {
		t.Stop()
		delete(p.expiring, name)
	}
	id := pullLease(name).ID
	_, err := p.leases.Create(ctx, leases.WithID(id), leases.WithLabel(labelPull, name))
	if err != nil && !errdefs.IsAlreadyExists(err) {
		return nil, err
	}
	return leases.WithLease(ctx, id), nil
}

// release ends the hold after a pull: at once if that has succeeded or never can, later if it may be tried again.
func (p *partials) release(ctx context.Context, name string, err error) {
	if err != nil && !errors.As(err, new(*PlatformError)) {
		p.expireLater(context.WithoutCancel(ctx), name)
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if t := p.expiring[name]; t != nil { // of an earlier try
		t.Stop()
		delete(p.expiring, name)
	}
	_ = p.leases.Delete(context.WithoutCancel(ctx), pullLease(name)) // or the next start finds it
}

// expireLater deletes partial content unless somebody wants the image again before.
func (p *partials) expireLater(ctx context.Context, name string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.expiring == nil {
		return
	}
	if t := p.expiring[name]; t != nil {
		t.Stop()
	}
	var t *time.Timer
	t = time.AfterFunc(PartialPullTTL, func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		if p.expiring[name] != t || p.pulling(name) {
			return // the next try has begun, and releases it when it ends
		}
		delete(p.expiring, name)
		_ = p.leases.Delete(ctx, pullLease(name), leases.SynchronousDelete)
	})
	p.expiring[name] = t
}

// waits reports whether a pull has ended too early and not been repeated.
func (p *partials) waits(name string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.expiring[name] != nil
}

// drop deletes at once the partial content of images that are not wanted.
func (p *partials) drop(ctx context.Context, wanted func(name string) bool) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	var errs []error
	for name, timer := range p.expiring {
		if !wanted(name) {
			timer.Stop()
			delete(p.expiring, name)
			errs = append(errs, ignoreNotFound(p.leases.Delete(ctx, pullLease(name), leases.SynchronousDelete)))
		}
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("delete partial content: %w", err)
	}
	return nil
}

// adopt looks after what an earlier run has left, before anything else is done. Partial content expires as usual. Leases that containerd's code
// made for one call of that run protect nothing of use. An existing containerd has no other leases in our namespace.
func (p *partials) adopt(ctx context.Context) error {
	all, err := p.leases.List(ctx)
	if err != nil {
		return fmt.Errorf("list leases: %w", err)
	}
	for _, l := range all {
		if name := l.Labels[labelPull]; name != "" {
			p.expireLater(ctx, name)
		} else if l.Labels[labelExpires] != "" {
			err = errors.Join(err, ignoreNotFound(p.leases.Delete(ctx, l)))
		}
	}
	return err
}

func (p *partials) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, t := range p.expiring {
		t.Stop()
	}
	p.expiring = nil
}
