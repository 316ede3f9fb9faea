// Package bundles takes bundles, signed files with manifests and images: those that people upload and those that appear in a directory or
// on a stick. It imports the images, and submits the manifests as a revision of a set.
package bundles

import (
	"context"
	"errors"
	"fmt"
	"io"
	"reflect"
	"strings"
	"time"

	"github.com/go-logr/logr"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/addons/gitops/sets"
	"warren.io/warren/runtime/bundle"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/store"
)

// Applier applies bundles to the cluster of a manager.
type Applier struct {
	Node, Cluster string
	KeysDir       string // with the key that signs receipts
	Log           logr.Logger

	Store store.Store // the cluster, without admission
	Sets  sets.Store
	// Images are those of this node. It returns an error until containers are up.
	Images func() (host.ContentStore, error)
	// Dial returns the API of another node.
	Dial   func(node string) (*client.Store, error)
	Record func(context.Context, control.Event)
}

// errOutdated is part of the error for bundles older than the one that the cluster has.
var errOutdated = errors.New("only newer ones are accepted")

// Apply applies a bundle. Until all of it has been read and verified nothing changes but unused content in the image store; then its
// manifests are submitted, and it waits until the cluster has them. One that has failed is tried again.
func (a *Applier) Apply(ctx context.Context, from io.Reader) (rpc.AppliedBundle, error) {
	return (&operation{Applier: a, retries: true}).run(ctx, from)
}

func (x *operation) run(ctx context.Context, from io.Reader) (rpc.AppliedBundle, error) {
	err := x.apply(ctx, from)
	if err != nil && ctx.Err() == nil {
		x.reject(ctx, err)
	}
	return x.out, err
}

// operation applies one bundle.
type operation struct {
	*Applier
	in     *bundle.Reader
	source *v1.Bundle // what the cluster allows for bundles of this name
	out    rpc.AppliedBundle
	files  manifest.Listing
	// retries is set if somebody asks for the bundle. One that lies on a stick is not applied again after it has failed.
	retries bool
}

func (x *operation) apply(ctx context.Context, from io.Reader) (err error) {
	if x.in, err = x.open(ctx, from); err != nil {
		return err
	}
	x.out.Name, x.out.Number, x.out.Signer = x.in.Name, x.in.Number, x.in.Signer.String()
	if x.in.Cluster != "" && x.in.Cluster != x.Cluster {
		return fmt.Errorf("the bundle is for cluster %s, but this is %s", x.in.Cluster, x.Cluster)
	}
	if x.out.Again, err = x.isApplied(ctx); err != nil {
		return err
	} else if x.out.Again {
		x.receipt(ctx)
		return nil
	}
	objects, err := x.manifests(ctx)
	if err != nil {
		return err
	}
	notes := len(x.out.Notes)
	if err := x.preview(ctx, objects); err != nil { // refuse what can be refused before images arrive, which takes long
		return err
	}
	x.out.Notes = x.out.Notes[:notes] // the images can change the findings
	if err := x.importImages(ctx); err != nil {
		return err
	}
	if objects, err = x.Sets.PinImages(ctx, objects); err != nil {
		return err
	}
	if err := x.Sets.NoteImports(ctx, objects); err != nil {
		return err
	}
	if err := x.submit(ctx, objects); err != nil {
		return err
	}
	x.Log.Info("bundle applied", "name", x.in.Name, "number", x.in.Number, "signer", x.out.Signer, "objects", len(objects))
	x.receipt(ctx)
	return nil
}

func (x *operation) open(ctx context.Context, from io.Reader) (*bundle.Reader, error) {
	return bundle.Open(from, func(name string) ([]pki.SigningKey, error) { return x.signers(ctx, name) })
}

// signers returns the keys that may sign bundles of a name.
func (x *operation) signers(ctx context.Context, name string) ([]pki.SigningKey, error) {
	o, err := x.Store.Get(ctx, meta.Key{Kind: v1.BundleKind.Name, Name: name})
	if errors.Is(err, store.ErrNotFound) {
		return nil, fmt.Errorf("%w: this cluster accepts no bundles called %q\ntry: warrenctl get bundles for the names that it accepts, and bundle create --name; "+
			"warrenctl help bundles explains how an administrator can allow others", store.ErrForbidden, name)
	}
	if err != nil {
		return nil, err
	}
	x.source = o.(*v1.Bundle)
	var keys []pki.SigningKey
	for _, text := range x.source.Spec.Verify {
		more, wrong := pki.ParseSigningKeys(text)
		if keys = append(keys, more...); wrong != nil { // the other keys still count
			err = fmt.Errorf("%s: spec.verify: %w", x.source.Key(), wrong)
		}
	}
	if len(keys) > 0 {
		err = nil
	}
	return keys, err
}

// checkKeys refuses a bundle with unreadable keys for the next one: no other bundle could correct them.
func checkKeys(objects []meta.Object) error {
	for _, o := range objects {
		if b, ok := o.(*v1.Bundle); ok {
			if _, err := pki.ParseSigningKeys(strings.Join(b.Spec.Verify, "\n")); err != nil {
				return fmt.Errorf("%s: spec.verify: %w", b.Key(), err)
			}
		}
	}
	return nil
}

// checkNumber refuses a bundle that is not newer than the one that the cluster has.
func (x *operation) checkNumber(now *v1.Bundle) error {
	if has := now.Status.Number; x.in.Number <= has {
		return fmt.Errorf("%w: this is bundle %s %d, and the cluster has %d, made at %s\ntry: warrenctl bundle create --number %d, if it is newer after all",
			errOutdated, x.in.Name, x.in.Number, has, now.Status.Made.UTC().Format(time.RFC3339), has+1)
	}
	return nil
}

// reject records what was wrong with a bundle. Outdated ones are no news: they lie on sticks for years.
func (x *operation) reject(ctx context.Context, wrong error) {
	if x.source == nil || errors.Is(wrong, errOutdated) || errors.As(wrong, new(setError)) || temporary(wrong) {
		return
	}
	text, _, _ := strings.Cut(wrong.Error(), "\ntry: ")
	x.Log.Error(errors.New(text), "a bundle was refused; the cluster stays as it is", "name", x.source.Metadata.Name)
	if o, err := x.Store.Get(ctx, x.source.Key()); err == nil {
		now := o.Clone().(*v1.Bundle)
		now.Status.Conditions = now.Status.Conditions.With(meta.Condition{Type: v1.ConditionApplied, Status: meta.False, Reason: "Refused", Message: text}, time.Now().UTC())
		if reflect.DeepEqual(o, now) {
			return // recorded by an earlier try
		}
		_, _ = x.Store.Commit(ctx, store.UpdateOp(now)) // the event has the same text
	}
	x.Record(ctx, control.Event{About: x.source.Key(), Warning: true, Reason: "Refused", Message: text})
}

// temporary reports whether an error says nothing about a bundle and is over soon.
func temporary(err error) bool {
	return errors.Is(err, host.ErrNotReady) || sets.IsTemporary(err)
}
