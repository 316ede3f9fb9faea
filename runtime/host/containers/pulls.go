package containers

import (
	"context"
	"errors"
	"fmt"
	"regexp"

	"github.com/distribution/reference"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containers/sources"
	"warren.io/warren/runtime/host/images"
	"warren.io/warren/runtime/host/images/registry"
)

// This file pulls images with the credentials of tasks.

// puller pulls the images of tasks.
type puller struct {
	Store   *images.Store
	Sources sources.Store
}

// Credentials returns the logins that a task has for registries.
func (p puller) Credentials(want host.Task) (creds registry.TaskCredentials, err error) {
	key := sources.SecretKey(want.Template.ImageCredentials)
	if key.Name == "" {
		return creds, nil
	}
	values, err := p.Sources.Read(want, key)
	if err != nil {
		return creds, undeliveredError{fmt.Errorf("log in to the registry: %w", err)}
	}
	if creds, err = registry.ReadTaskCredentials(values); err != nil {
		return creds, fmt.Errorf("log in to the registry with %s: %w", key, err)
	}
	return creds, nil
}

// Pull pulls the image of a task with the credentials that the task has.
func (p puller) Pull(ctx context.Context, want host.Task, peersOnly bool, added <-chan struct{}, news func(*images.Image)) (*images.Image, error) {
	if peersOnly || want.PullPolicy == v1.PullNever {
		img, err := p.Store.Pull(ctx, want.Template.Image, want.ImageDigest, images.Origin{PeersOnly: true}, added, news)
		if err != nil && want.PullPolicy == v1.PullNever {
			err = fmt.Errorf("%w; the pull policy is %s", err, v1.PullNever)
		}
		return img, err
	}
	creds, err := p.Credentials(want)
	if err != nil {
		return nil, err
	}
	key := sources.SecretKey(want.Template.ImageCredentials)
	img, err := p.Store.Pull(ctx, want.Template.Image, want.ImageDigest, images.Origin{Credentials: creds}, added, news)
	if err == nil || ctx.Err() != nil || key.Name == "" || errors.As(err, new(*images.RetryError)) {
		return img, err
	}
	if ref, invalid := reference.ParseDockerRef(want.Template.Image); invalid == nil && !creds.Has(ref.Name()) {
		err = fmt.Errorf("%w; %s has no login for %s", err, key, reference.Domain(ref))
	}
	return nil, err
}

// undeliveredError says that a pull has not begun for lack of a Secret. That says nothing against this node.
type undeliveredError struct{ error }

// Unwrap returns the cause.
func (e undeliveredError) Unwrap() error { return e.error }

// pullReason returns the reason to publish for a failed pull. One that has fetched something has none: it goes on, and with a reason the task would
// move to another node, which begins from nothing, whenever a slow link breaks.
func pullReason(err error) string {
	if errors.As(err, new(registry.ClosedError)) {
		return v1.ReasonPullWindow
	}
	if errors.As(err, new(images.MovedTagError)) || errors.As(err, new(*images.RetryError)) {
		return host.ReasonImagePull
	}
	if errors.As(err, new(images.PartialPullError)) || errors.As(err, new(undeliveredError)) {
		return ""
	}
	return host.ReasonImagePull
}

// localPort matches the port of this machine in errors of connections, which is another one each time.
var localPort = regexp.MustCompile(`:\d+->`)

// stablePullError takes out of the text of an error what changes with each try.
func stablePullError(text string) string { return localPort.ReplaceAllString(text, "->") }
