package images

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"syscall"
	"time"

	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/containerd/v2/core/leases"
	"github.com/containerd/errdefs"
	"github.com/opencontainers/go-digest"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/internal/chans"
)

// upload is a blob that a client pushes. Its file stays open from one request to the next: containerd reads a file from the beginning to
// continue it.
type upload struct {
	pushes   *pushes
	ref      string         // in containerd
	turn     chan struct{}  // has an element during a request
	requests int            // with those that wait for their turn; pushes.mu guards it
	idle     *time.Timer    // runs while there are none
	writer   content.Writer // nil while the file is closed
	// isRefused says that its current request has found no room. pushes.mu guards it.
	isRefused bool
}

// uploadRequest is one request for an upload. It implements host.Upload.
type uploadRequest struct {
	*upload
	ctx        context.Context //nolint:containedctx // that of the request, which holds the content
	id         string
	repository string
	release    func()
}

// OpenUpload implements host.ImageRegistry.
func (p *pushes) OpenUpload(ctx context.Context, repository, id string) (host.Upload, error) {
	begins := id == ""
	if begins {
		id = rand.Text()
	}
	held, release, err := p.hold(ctx, repository)
	if err != nil {
		return nil, err
	}
	r := &uploadRequest{upload: p.upload(pushPrefix + repository + " " + id), ctx: held, id: id, repository: repository, release: release}
	if !chans.Send(ctx, r.turn, struct{}{}) {
		r.end()
		return nil, ctx.Err()
	}
	if err := r.open(begins || repository == host.ArchiveRepository); err != nil {
		_ = r.Close()
		return nil, fmt.Errorf("upload %s: %w", id, err)
	}
	return r, nil
}

// upload returns the upload with a ref, which may not exist in containerd, for one more request.
func (p *pushes) upload(ref string) *upload {
	p.mu.Lock()
	defer p.mu.Unlock()
	u := p.uploads[ref]
	if u == nil {
		u = &upload{pushes: p, ref: ref, turn: make(chan struct{}, 1)}
		u.idle = time.AfterFunc(pushPause, u.rest)
		p.uploads[ref] = u
	}
	u.requests++
	u.isRefused = false
	u.idle.Stop()
	return u
}

// rest closes the file of an upload to which nobody writes.
func (u *upload) rest() {
	u.pushes.mu.Lock()
	defer u.pushes.mu.Unlock()
	if u.requests > 0 {
		return
	}
	u.closeWriter()
	if u.pushes.uploads[u.ref] == u {
		delete(u.pushes.uploads, u.ref)
	}
}

// end ends a request, whether it had its turn or not.
func (r *uploadRequest) end() {
	r.pushes.mu.Lock()
	defer r.pushes.mu.Unlock()
	if r.requests--; r.requests == 0 {
		r.idle.Reset(pushPause)
	}
	r.release()
}

func (u *upload) closeWriter() {
	if u.writer != nil {
		_ = u.writer.Close()
		u.writer = nil
	}
}

// open opens the file, which must exist unless the upload begins.
func (r *uploadRequest) open(begins bool) error {
	if r.writer != nil {
		return nil
	}
	cs := r.pushes.client.ContentStore()
	if !begins {
		if _, err := cs.Status(r.ctx, r.ref); errdefs.IsNotFound(err) {
			return host.ErrNotFound
		} else if err != nil {
			return err
		}
	}
	var err error
	r.writer, err = cs.Writer(context.WithoutCancel(r.ctx), content.WithRef(r.ref))
	return err
}

// ID implements host.Upload.
func (r *uploadRequest) ID() string { return r.id }

// Size implements host.Upload.
func (r *uploadRequest) Size() int64 {
	if r.writer == nil {
		return 0
	}
	s, _ := r.writer.Status()
	return s.Offset
}

// Write implements io.Writer.
func (r *uploadRequest) Write(b []byte) (int, error) {
	if r.writer == nil {
		return 0, errors.New("the upload has ended")
	}
	n, err := r.writer.Write(b)
	switch {
	case errors.Is(err, syscall.ENOSPC): // others need what is left of it
		failed := r.Cancel(r.ctx)
		r.pushes.abandon(r)
		if lack, ok := errors.AsType[*RoomError](err); ok {
			err = lack.AfterCleanup()
		}
		err = errors.Join(err, failed)
	case err != nil: // the file tells how much it has
		r.closeWriter()
	}
	return n, err
}

// Commit implements host.Upload.
func (r *uploadRequest) Commit(_ context.Context, sum string) error {
	if r.writer == nil {
		return errors.New("the upload has ended")
	}
	err := r.writer.Commit(context.WithoutCancel(r.ctx), 0, digest.Digest(sum))
	r.writer = nil // it is closed in any case
	switch {
	case err == nil, errdefs.IsAlreadyExists(err):
		return nil
	case errdefs.IsFailedPrecondition(err):
		err = fmt.Errorf("%w: %w", host.ErrDigest, err)
	}
	return errors.Join(err, r.Cancel(r.ctx))
}

// Cancel implements host.Upload.
func (r *uploadRequest) Cancel(context.Context) error {
	r.closeWriter()
	return ignoreNotFound(r.pushes.client.ContentStore().Abort(context.WithoutCancel(r.ctx), r.ref))
}

// Close implements io.Closer.
func (r *uploadRequest) Close() error {
	<-r.turn
	r.end()
	return nil
}

// abandon deletes what was sent of an image for which a request has found no room, unless other requests are at work
// on it. If they find none either, the last one does it.
func (p *pushes) abandon(r *uploadRequest) {
	name := pushPrefix + r.repository
	p.Store.mu.Lock()
	isImporting := p.imports > 0 && r.repository == host.ArchiveRepository
	p.Store.mu.Unlock()
	p.mu.Lock()
	defer p.mu.Unlock()
	r.isRefused = true
	for ref, u := range p.uploads {
		if isImporting || strings.HasPrefix(ref, name+" ") && u.requests > 0 && !u.isRefused {
			return
		}
	}
	for ref, u := range p.uploads {
		if strings.HasPrefix(ref, name+" ") && u.requests == 0 {
			u.closeWriter()
		}
	}
	_ = p.client.LeasesService().Delete(context.WithoutCancel(r.ctx), pullLease(name), leases.SynchronousDelete) // or it expires
}

// releaseArchives lets go of the blobs of archives at the end of an import, unless another one may need them.
// Otherwise a refused archive would keep its space, and so would an image that is removed.
func (p *pushes) releaseArchives(ctx context.Context, result error) {
	const name = pushPrefix + host.ArchiveRepository
	p.Store.mu.Lock()
	alone := p.imports == 1
	p.Store.mu.Unlock()
	p.mu.Lock()
	defer p.mu.Unlock()
	if !alone {
		return
	}
	for ref, u := range p.uploads {
		if !strings.HasPrefix(ref, name) {
			continue
		}
		if u.requests > 0 {
			return
		}
		u.closeWriter()
	}
	var how []leases.DeleteOpt
	if result != nil {
		how = append(how, leases.SynchronousDelete)
	}
	delete(p.current, host.ArchiveRepository)
	_ = p.client.LeasesService().Delete(ctx, pullLease(name), how...) // there is none after a stream
}
