package removal

import (
	"context"
	"fmt"
	"time"

	"github.com/go-logr/logr"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

// maxRecordAttempts are needed if the leader writes the Authority at the same time.
const maxRecordAttempts = 10

// backupDelay is the longest that a backup waits for its record.
const backupDelay = 10 * time.Second

// Recorder is a store that records what a node knows before it is removed. A controller would come too late.
type Recorder struct {
	store.Store
	// Sealed is the store below all encryption, in which a locked manager can write the Authority, too.
	Sealed store.Store
	Log    logr.Logger
}

// ListRaw implements store.RawLister.
func (r Recorder) ListRaw(ctx context.Context, kinds ...string) ([]store.RawObject, store.Revision, error) {
	return store.ListRaw(ctx, r.Store, kinds...)
}

// Commit implements store.Store.
func (r Recorder) Commit(ctx context.Context, ops ...store.Op) (store.Revision, error) {
	for _, op := range ops {
		record := v1.FormerNode{Name: op.Key.Name}
		switch {
		case op.Key.Kind == v1.NodeKind.Name && op.Verb == store.Delete:
			record.Left = time.Now().UTC()
		case !r.drainsWorker(ctx, op):
			continue
		}
		change := func(objects []meta.Object) *v1.Authority { return withRecord(objects, record) }
		// A full store must not keep a stolen machine in the cluster.
		if err := store.RetryOnConflict(maxRecordAttempts, func() error { return r.save(ctx, change) }); err != nil {
			r.Log.Error(err, "cannot record which secrets a node knows", "node", record.Name)
		}
	}
	return r.Store.Commit(ctx, ops...)
}

// drainsWorker reports whether op is the first step of node rm --force, after which a worker has no deliveries.
func (r Recorder) drainsWorker(ctx context.Context, op store.Op) bool {
	n, ok := op.Object.(*v1.Node)
	if !ok || n.Spec.Drain != v1.DrainForce || n.Status.Role != v1.RoleWorker {
		return false
	}
	old, err := r.Get(ctx, op.Key)
	return err == nil && old.(*v1.Node).Spec.Drain != v1.DrainForce
}

// RecordBackup records what former managers can learn from a backup of the state to a target.
// It writes only if that is something new. After an error the backup has to wait, or those secrets would look safe.
func (r Recorder) RecordBackup(ctx context.Context, target string) error {
	ctx, cancel := context.WithTimeout(ctx, backupDelay)
	defer cancel()
	change := func(objects []meta.Object) *v1.Authority { return withBackup(objects, target) }
	if err := store.RetryOnConflict(maxRecordAttempts, func() error { return r.save(ctx, change) }); err != nil {
		return fmt.Errorf("record which secrets this backup reveals to former managers: %w", err)
	}
	return nil
}

func (r Recorder) save(ctx context.Context, change func([]meta.Object) *v1.Authority) error {
	raw, _, err := store.ListRaw(ctx, r.Sealed, append(knownSecretKinds(), v1.NodeKind.Name)...)
	if err != nil {
		return err
	}
	objects := make([]meta.Object, len(raw))
	for i := range raw {
		if objects[i], err = v1.Kinds.Decode(raw[i].JSON); err != nil {
			return err
		}
	}
	if a := change(objects); a != nil {
		_, err = r.Sealed.Commit(ctx, store.UpdateOp(a))
	}
	return err
}
