package containers

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"syscall"
	"time"

	"github.com/containerd/containerd/v2/pkg/namespaces"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containers/lifecycle"
	"warren.io/warren/runtime/host/images"
	"warren.io/warren/runtime/host/images/ociarchive"
	"warren.io/warren/runtime/host/images/registry"
	"warren.io/warren/runtime/internal/delay"
)

// pullService pulls images on request. The host embeds it, so its exported methods are public API.
type pullService struct {
	puller      puller
	inNamespace string
	tasks       lifecycle.TaskSource
}

// newPullService returns a pullService for a namespace of containerd, which uses the credentials of these tasks.
func newPullService(p puller, namespace string, tasks lifecycle.TaskSource) *pullService {
	return &pullService{puller: p, inNamespace: namespace, tasks: tasks}
}

// credentialsFor returns the logins of the newest task on this node that names an image and has some.
func (s *pullService) credentialsFor(ref string) (registry.TaskCredentials, error) {
	var newest host.Task
	for _, task := range s.tasks().Tasks {
		t := task.Want
		if t != nil && t.UID > newest.UID && t.Template.ImageCredentials != "" && v1.ImageName(t.Template.Image) == v1.ImageName(ref) {
			newest = *t
		}
	}
	return s.puller.Credentials(newest)
}

// platformFor returns the platform of the newest task on this node that names an image.
func (s *pullService) platformFor(ref string) string {
	var newest host.Task
	for _, task := range s.tasks().Tasks {
		if t := task.Want; t != nil && t.UID > newest.UID && v1.ImageName(t.Template.Image) == v1.ImageName(ref) {
			newest = *t
		}
	}
	return newest.Template.Platform
}

// ResolveImage implements host.Images.
func (s *pullService) ResolveImage(ctx context.Context, ref string) (string, error) {
	creds, err := s.credentialsFor(ref)
	if err != nil {
		return "", err
	}
	return s.puller.Store.Resolve(ctx, ref, creds)
}

// FindImage returns nil if the registry has an image. login are the values of a Secret with credentials, or nil.
func (s *pullService) FindImage(ctx context.Context, ref string, login v1.Values) (err error) {
	var creds registry.TaskCredentials
	if login != nil {
		if creds, err = registry.ReadTaskCredentials(login); err != nil {
			return err
		}
	}
	_, err = s.puller.Store.Resolve(ctx, ref, creds)
	return err
}

// PullImage implements host.Images.
func (s *pullService) PullImage(ctx context.Context, r host.PullRequest, progress func(host.Pull) error) (host.Image, error) {
	if !r.Registry {
		return s.puller.Store.PullImage(ctx, r, progress)
	}
	creds, err := s.credentialsFor(r.Image)
	if err != nil {
		return host.Image{}, err
	}
	if r.Digest == "" {
		return host.Image{}, fmt.Errorf("pull %s: no digest was given", r.Image)
	}
	return s.puller.Store.PullTag(images.WithPlatform(ctx, s.platformFor(r.Image)), r, creds, progress)
}

// Prefetch implements host.Prefetcher.
func (s *pullService) Prefetch(ctx context.Context, p host.Prefetch) (string, error) {
	img, err := s.prefetch(images.WithPlatform(namespaces.WithNamespace(ctx, s.inNamespace), p.Platform), p)
	if err == nil {
		return img.Digest, nil
	}
	if closed, ok := errors.AsType[registry.ClosedError](err); ok {
		return "", host.PostponedError{Reason: closed.Error()}
	}
	if other, ok := errors.AsType[*images.PlatformError](err); ok {
		return "", fmt.Errorf("%w: it has %v", host.ErrOtherPlatform, other.Platforms)
	}
	message := stablePullError(err.Error())
	if pullReason(err) == "" {
		return "", host.PostponedError{Reason: message}
	}
	return "", errors.New(message)
}

func (s *pullService) prefetch(ctx context.Context, p host.Prefetch) (_ *images.Image, err error) {
	task := host.Task{
		Template:   v1.TaskTemplate{Image: p.Image, ImageCredentials: p.Credentials},
		PullPolicy: p.PullPolicy, Sources: p.Sources,
	}
	added := s.puller.Store.Added()
	choice := images.Choice{Digest: p.Digest}
	if p.Digest == "" {
		query := images.TagQuery{Ref: p.Image, Policy: p.PullPolicy, Last: p.LastDigest}
		query.Credentials = func() (registry.TaskCredentials, error) { return s.puller.Credentials(task) }
		if choice, err = s.puller.Store.Choose(ctx, query); err != nil {
			return nil, err
		}
	}
	task.ImageDigest = choice.Digest
	if img, err := s.puller.Store.Find(ctx, p.Image, choice.Digest); !errors.Is(err, host.ErrNotFound) {
		return img, err
	}
	name, err := ociarchive.FullName(p.Image, choice.Digest)
	if err != nil {
		return nil, err
	}
	var watching sync.WaitGroup
	defer watching.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	return s.puller.Pull(ctx, task, choice.PeersOnly, added, func(known *images.Image) {
		if known != nil {
			p.OnFound(known.Digest)
			watching.Go(func() { s.reportProgress(ctx, name, p.OnProgress) })
		}
	})
}

// minProgressTotal is more than the metadata of an image. Until its layers are known, a pull seems nearly complete.
const minProgressTotal = 256 << 10

func (s *pullService) reportProgress(ctx context.Context, name string, report func(done, total int64)) {
	_ = s.puller.Store.WatchPulls(ctx, func(all []host.Pull) error { // it only ends with ctx
		for _, pull := range all {
			if pull.Name == name && pull.Total >= minProgressTotal {
				report(pull.Done, pull.Total)
			}
		}
		return nil
	})
}

// releaseResumes is how often a download is resumed before its error is reported. A lasting fault may let each try
// receive something.
const releaseResumes = 5

// FetchRelease implements release.Images. As for a task, a closed pull window or a broken connection is no failure.
func (s *pullService) FetchRelease(ctx context.Context, image string) (string, error) {
	for resumes := 0; ; {
		digest, err := s.puller.Store.PullRelease(ctx, image)
		if err == nil || ctx.Err() != nil {
			return digest, err
		}
		closed, isClosed := errors.AsType[registry.ClosedError](err)
		wasInterrupted := errors.As(err, new(images.PartialPullError)) && !errors.Is(err, syscall.ENOSPC)
		wait := time.Second
		switch {
		case isClosed:
			wait = closed.Wait()
		case wasInterrupted && resumes < releaseResumes:
			resumes++
		default: // the text goes into the status of the node, which must not change with each try
			return "", errors.New(stablePullError(err.Error()))
		}
		if !delay.Sleep(ctx, wait) {
			return "", ctx.Err()
		}
	}
}
