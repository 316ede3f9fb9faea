// Package bundles applies bundles, signed files with manifests and images, to a cluster: those that people upload and those that appear in a
// directory or on a stick.
package bundles

import (
	"context"
	"errors"
	"fmt"
	"io"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/go-logr/logr"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/bundle"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/server"
	"warren.io/warren/runtime/signature"
	"warren.io/warren/runtime/store"
)

// Applier applies bundles to the cluster of a manager.
type Applier struct {
	Node, Cluster string
	KeysDir       string // with the key that signs receipts
	Log           logr.Logger

	Store store.Store // the cluster, without admission
	API   store.Store // the cluster as people see it
	// Admit returns a store that checks what people write before it reaches the inner one.
	Admit func(store.Store) store.Store
	// Images are those of this node. It returns an error until containers are up.
	Images func() (host.ContentStore, error)
	// Dial returns the API of another node.
	Dial   func(node string) (*client.Store, error)
	Record func(context.Context, control.Event)
}

// errOutdated is part of the error for bundles older than the one that the cluster has.
var errOutdated = errors.New("only newer ones are taken")

// Apply applies a bundle. Until all of it has been read and verified nothing changes but unused content in the image store; then its
// manifests and its number are written in one commit.
func (a *Applier) Apply(ctx context.Context, from io.Reader) (server.AppliedBundle, error) {
	x := &operation{Applier: a}
	err := x.apply(ctx, from)
	if err != nil && ctx.Err() == nil {
		x.reject(ctx, err)
	}
	return x.out, err
}

// operation applies one bundle.
type operation struct {
	*Applier
	in      *bundle.Reader
	source  *v1.Bundle // what the cluster allows for bundles of this name
	out     server.AppliedBundle
	objects int // in its manifests
}

func (x *operation) apply(ctx context.Context, from io.Reader) (err error) {
	if x.in, err = x.open(ctx, from); err != nil {
		return err
	}
	x.out.Name, x.out.Number, x.out.Signer = x.in.Name, x.in.Number, x.in.Signer.String()
	if x.in.Cluster != "" && x.in.Cluster != x.Cluster {
		return fmt.Errorf("the bundle is for cluster %s, and this is %s", x.in.Cluster, x.Cluster)
	}
	if s := x.source.Status; s.Number == x.in.Number && s.Digest == x.in.Digest {
		x.out.Again = true
		x.receipt(ctx)
		return nil
	}
	if err := x.checkNumber(x.source); err != nil {
		return err
	}
	objects, err := x.manifests()
	if err != nil {
		return err
	}
	x.objects = len(objects)
	if len(objects) > 0 { // refuse what can be refused before images arrive, which takes long
		plan, err := manifest.Compare(ctx, x.API, objects, x.options())
		if err == nil {
			err = plan.DryRun(ctx, x.API, meta.Key{Kind: v1.ClusterKind.Name, Name: v1.ClusterName})
		}
		if err = errors.Join(err, checkKeys(objects)); err != nil {
			return x.hint(err)
		}
	}
	if err := x.importImages(ctx); err != nil {
		return err
	}
	if err := x.commit(ctx, objects); errors.Is(err, errApplied) { // somebody else has applied the same one meanwhile
		x.out.Again = true
		x.receipt(ctx)
		return nil
	} else if err != nil {
		return x.hint(err)
	}
	x.Log.Info("bundle applied", "name", x.in.Name, "number", x.in.Number, "signer", x.out.Signer, "objects", len(objects))
	x.Record(ctx, control.Event{About: x.source.Key(), Reason: "Applied", Message: fmt.Sprintf("bundle %d of %s: %d objects", x.in.Number, x.out.Signer, len(objects))})
	x.receipt(ctx)
	return nil
}

func (x *operation) open(ctx context.Context, from io.Reader) (*bundle.Reader, error) {
	return bundle.Open(from, func(name string) ([]signature.Key, error) { return x.signers(ctx, name) })
}

// signers returns the keys that may sign bundles of a name.
func (x *operation) signers(ctx context.Context, name string) ([]signature.Key, error) {
	o, err := x.Store.Get(ctx, meta.Key{Kind: v1.BundleKind.Name, Name: name})
	if errors.Is(err, store.ErrNotFound) {
		return nil, fmt.Errorf("%w: this cluster takes no bundles called %q\ntry: warrenctl help bundles, which says how an administrator allows them", store.ErrForbidden, name)
	}
	if err != nil {
		return nil, err
	}
	x.source = o.(*v1.Bundle)
	var keys []signature.Key
	for _, text := range x.source.Spec.Verify {
		more, wrong := signature.ParseKeys(text)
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
			if _, err := signature.ParseKeys(strings.Join(b.Spec.Verify, "\n")); err != nil {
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

// manifests reads the manifests, which come first. Errors name their files.
func (x *operation) manifests() ([]meta.Object, error) {
	var texts []manifest.Text
	for _, f := range x.in.Files {
		if !f.IsManifest() {
			break
		}
		if f.Size > manifest.MaxFile {
			return nil, fmt.Errorf("%s is larger than %s", f.Name, meta.Bytes(manifest.MaxFile))
		}
		_, r, err := x.in.Next()
		if err != nil {
			return nil, err
		}
		data, err := io.ReadAll(r)
		if err != nil {
			return nil, err
		}
		texts = append(texts, manifest.Text{Name: strings.TrimPrefix(f.Name, bundle.Manifests), Data: data})
	}
	if len(texts) == 0 {
		return nil, nil // it has only images
	}
	docs, err := manifest.Reader{}.Parse(texts...)
	return manifest.Objects(docs), err
}

func (x *operation) options() manifest.Options {
	return manifest.Options{Set: "bundle." + x.in.Name, Prune: x.in.Prune, KeepData: true, Guard: manifest.GuardShrink}
}

// hint adds what to do where somebody has to decide.
func (x *operation) hint(err error) error {
	if errors.Is(err, manifest.ErrPruneTooMuch) {
		return fmt.Errorf("%w\ntry: if that is intended, tar -xf FILE manifests, warrenctl apply -R -f manifests --set %s --prune --force, and then the bundle again", err, x.options().Set)
	}
	return err
}

// commit writes the manifests and the number of the bundle in one commit: a new leader or a power cut leaves both or neither.
func (x *operation) commit(ctx context.Context, objects []meta.Object) error {
	author := fmt.Sprintf("bundle %s %d of %s", x.in.Name, x.in.Number, x.out.Signer)
	if by := store.Author(ctx); by != "" {
		author += ", brought by " + by
	}
	if len(objects) > 0 {
		plan, err := manifest.Apply(store.WithAuthor(ctx, author), x.Admit(withStatus{x.Store, x}), objects, x.options())
		if err != nil {
			return err
		}
		for _, s := range plan.Steps {
			x.out.Steps = append(x.out.Steps, fmt.Sprintf("%s/%s %s", strings.ToLower(s.Key.Kind), s.Key.Name, s.Action))
		}
	}
	for {
		op, err := x.status(ctx)
		if errors.Is(err, errApplied) {
			return nil
		}
		if err == nil { // no manifest had to change
			_, err = x.Store.Commit(ctx, op)
		}
		if err == nil || !errors.Is(err, store.ErrConflict) && !errors.Is(err, store.ErrUnknown) {
			return err
		}
	}
}

// errApplied means that the cluster has the bundle by now.
var errApplied = errors.New("the bundle has been applied already")

// status returns the operation that records that the cluster has the bundle.
func (x *operation) status(ctx context.Context) (op store.Op, err error) {
	o, err := x.Store.Get(ctx, x.source.Key())
	if err != nil {
		return op, err
	}
	now := o.Clone().(*v1.Bundle)
	if now.Status.Number == x.in.Number && now.Status.Digest == x.in.Digest {
		return op, errApplied
	}
	if now.Metadata.Generation != x.source.Metadata.Generation || now.Metadata.UID != x.source.Metadata.UID {
		return op, fmt.Errorf("%s was changed meanwhile; apply the bundle again", now.Key())
	}
	if err := x.checkNumber(now); err != nil {
		return op, err
	}
	at := time.Now().UTC()
	now.Status = v1.BundleStatus{Number: x.in.Number, Digest: x.in.Digest, Signer: x.out.Signer, Made: x.in.Made, Applied: at, Objects: x.objects,
		Conditions: now.Status.Conditions.With(meta.Condition{Type: v1.ConditionApplied, Status: meta.True, Reason: "Applied", Message: "the cluster has what the bundle has"}, at)}
	return store.UpdateOp(now), nil
}

// withStatus adds the status of the bundle to each commit.
type withStatus struct {
	store.Store
	of *operation
}

// Commit implements store.Store.
func (s withStatus) Commit(ctx context.Context, ops ...store.Op) (store.Revision, error) {
	if len(ops) == 0 { // admission asks for the revision before it checks a published port
		return s.Store.Commit(ctx)
	}
	op, err := s.of.status(ctx)
	if err != nil {
		return 0, err
	}
	own := slices.IndexFunc(ops, func(o store.Op) bool { return o.Key == op.Key })
	switch {
	case own < 0:
		return s.Store.Commit(ctx, append(ops, op)...)
	case ops[own].Verb != store.Put:
		return 0, fmt.Errorf("%w: the bundle would delete %s, without which the cluster takes no other one; put that into the manifests again", store.ErrForbidden, op.Key)
	}
	ops = slices.Clone(ops) // it has new keys for the next bundle
	now := ops[own].Object.Clone().(*v1.Bundle)
	now.Status = op.Object.(*v1.Bundle).Status
	ops[own].Object = now
	return s.Store.Commit(ctx, ops...)
}

// reject records what was wrong with a bundle. Outdated ones are no news: they lie on sticks for years.
func (x *operation) reject(ctx context.Context, wrong error) {
	if x.source == nil || errors.Is(wrong, errOutdated) || temporary(wrong) {
		return
	}
	text, _, _ := strings.Cut(wrong.Error(), "\ntry: ")
	x.Log.Error(errors.New(text), "a bundle is refused; the cluster stays as it is", "name", x.source.Metadata.Name)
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
	return slices.ContainsFunc([]error{host.ErrNotReady, store.ErrUnavailable, store.ErrUnknown, store.ErrConflict, store.ErrFenced},
		func(e error) bool { return errors.Is(err, e) })
}
