package target

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"
)

// ErrPast is the answer to a change of a location with VersionAt.
var ErrPast = errors.New("a URL with versionAt can only be read")

// pastBucket is the backend for a bucket as it was at some time, by the server's clock.
type pastBucket struct {
	bucket *bucket
	at     time.Time
	ids    sync.Map // of the versions that were listed, by name
}

func (p *pastBucket) find(ctx context.Context, prefix string) (found []Object, err error) {
	all, err := p.bucket.listVersions(ctx, prefix)
	if err != nil {
		return nil, err
	}
	for name, versions := range all {
		i := slices.IndexFunc(versions, func(v version) bool { return !v.Modified.After(p.at) })
		if i >= 0 && !versions[i].deleted {
			p.ids.Store(name, versions[i].id)
			found = append(found, versions[i].Object)
		}
	}
	return found, nil
}

func (p *pastBucket) list(ctx context.Context, folder, _ string) (page []Object, more []string, err error) {
	page, err = p.find(ctx, strings.TrimPrefix(folder+"/", "/"))
	return page, nil, err
}

func (p *pastBucket) get(ctx context.Context, name string, offset, length int64) ([]byte, error) {
	if _, listed := p.ids.Load(name); !listed {
		if _, err := p.find(ctx, name); err != nil {
			return nil, err
		}
	}
	id, existed := p.ids.Load(name)
	if !existed {
		return nil, ErrNotFound
	}
	return p.bucket.getVersion(ctx, name, id.(string), offset, length)
}

func (*pastBucket) put(context.Context, string, []byte) error { return ErrPast }

func (*pastBucket) remove(context.Context, string) error { return ErrPast }

func (p *pastBucket) Close() error { return p.bucket.Close() }
