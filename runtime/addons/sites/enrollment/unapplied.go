package enrollment

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"time"

	"go.yaml.in/yaml/v4"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/records"
)

var clusterKey = meta.Key{Kind: v1.ClusterKind.Name, Name: v1.ClusterName}

// recordUnapplied makes the site unhealthy after the manifests of its approval have failed.
func recordUnapplied(ctx context.Context, s store.Store, manifests []byte, cause error) {
	if ctx.Err() != nil { // the next start applies them again
		return
	}
	files := records.Unapplied{Cause: truncate(cause.Error(), maxError)}
	for _, key := range keysIn(manifests) {
		if _, err := s.Get(ctx, key); err != nil {
			files.Missing = append(files.Missing, key)
		}
	}
	setUnapplied(ctx, s, files.Encode())
}

// keysIn reads only kinds and names, since the manifests may have failed for a field that this release lacks. It leaves
// out custom objects, which have other keys in the store. Their definitions stand for them.
func keysIn(manifests []byte) (keys []meta.Key) {
	for decoder := yaml.NewDecoder(bytes.NewReader(manifests)); ; {
		var head struct {
			Kind     string
			Metadata struct{ Name string }
		}
		if decoder.Decode(&head) != nil {
			return keys
		}
		if _, isBuiltIn := v1.Kinds.ByName(head.Kind); isBuiltIn {
			keys = append(keys, meta.Key{Kind: head.Kind, Name: head.Metadata.Name})
		}
	}
}

// setUnapplied returns when the Cluster has the annotation, or ctx ends. An empty value removes it.
func setUnapplied(ctx context.Context, s store.Store, value string) {
	for failures := 1; ; failures++ {
		o, err := s.Get(ctx, clusterKey)
		if err == nil {
			o = o.Clone()
			o.Meta().Annotate(records.AnnotationUnapplied, value)
			_, err = s.Commit(ctx, store.UpdateOp(o))
		}
		if !isPassing(err) || !delay.Sleep(ctx, delay.Backoff(failures, 100*time.Millisecond, 10*time.Second)) {
			return
		}
	}
}

// isPassing reports whether a write may succeed if it is repeated.
func isPassing(err error) bool {
	return errors.Is(err, store.ErrUnavailable) || errors.Is(err, store.ErrConflict) || errors.Is(err, store.ErrNoSpace) ||
		errors.Is(err, store.ErrUnknown)
}

// FollowUnapplied ends the report of an approval's failed manifests once all their objects exist. Each manager runs it.
func FollowUnapplied(ctx context.Context, s store.Store) {
	stop, followed := func() {}, ""
	defer func() { stop() }()
	store.Follow(ctx, s, v1.ClusterKind.Name, time.Second, func(_ string, o meta.Object) {
		c, _ := o.(*v1.Cluster)
		files, _ := records.UnappliedOf(c)
		if files.Encode() == followed {
			return
		}
		stop()
		stop, followed = func() {}, files.Encode()
		if len(files.Missing) > 0 {
			stop = background(ctx, func(ctx context.Context) {
				if awaitObjects(ctx, s, files.Missing) {
					setUnapplied(store.WithAuthor(ctx, "enrollment"), s, "")
				}
			})
		}
	}, func() {})
}

// awaitObjects reports whether each of some objects has appeared before ctx has ended.
func awaitObjects(ctx context.Context, s store.Store, keys []meta.Key) bool {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var kinds []string
	missing := map[meta.Key]bool{}
	for _, key := range keys {
		missing[key] = true
		if !slices.Contains(kinds, key.Kind) {
			kinds = append(kinds, key.Kind)
		}
	}
	store.FollowKinds(ctx, s, kinds, time.Second, func(key meta.Key, o meta.Object) {
		if o != nil {
			delete(missing, key)
		}
		if len(missing) == 0 {
			cancel()
		}
	}, func() {})
	return len(missing) == 0
}
