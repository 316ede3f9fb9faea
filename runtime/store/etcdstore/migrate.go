package etcdstore

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"encoding/json/v2"
	clientv3 "go.etcd.io/etcd/client/v3"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/migrations"
)

// Stamp is the part of the value of LeaderKey that has the version of the store. No call of the API reaches it. A leader
// that knows no versions, and may write old shapes, erases it by taking the lead.
type Stamp struct {
	Version string `json:"version,omitempty"`
}

// VersionIn returns the version in a value of LeaderKey, or "".
func VersionIn(value []byte) string {
	var s Stamp
	_ = json.Unmarshal(value, &s) // without a version, all migrations run again
	return s.Version
}

// Version returns the version of the store as this member has it, or "".
func (s *Store) Version(ctx context.Context) (string, error) {
	resp, err := s.Local().fetch(ctx, LeaderKey)
	if err != nil || len(resp.Kvs) == 0 {
		return "", err
	}
	return VersionIn(resp.Kvs[0].Value), nil
}

// Migrate rewrites the objects that a store of a version has in an old shape. Afterwards, the caller may stamp it with
// migrations.Version. Others may write meanwhile, and a call that is interrupted can be repeated.
func (s *Store) Migrate(ctx context.Context, version string) error {
	if !meta.IsOlder(version, migrations.Version) {
		return nil
	}
	err := store.RetryOnConflict(store.RetryForever, func() error {
		ops, err := s.planMigration(ctx, migrations.All.From(version))
		for _, op := range ops {
			// An object that has grown too large is still converted when it is read, and must not cost the cluster its leader.
			if _, err := s.Commit(ctx, op); err != nil && !errors.Is(err, store.ErrTooLarge) {
				return err
			}
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("migrate the store: %w", err)
	}
	return nil
}

// planMigration returns a guarded operation for each object that changes or goes.
func (s *Store) planMigration(ctx context.Context, pending migrations.List) (ops []store.Op, err error) {
	all, err := s.listAsStored(ctx)
	if err != nil {
		return nil, err
	}
	before, removals := map[meta.Key][]byte{}, map[meta.Key]store.Op{}
	for _, o := range all {
		if before[o.Key()], err = encode(o); err != nil {
			return nil, err
		}
		removals[o.Key()] = store.DeleteOp(o)
	}
	for _, o := range pending.Store(all) {
		after, err := encode(o)
		if err != nil {
			return nil, err
		}
		if !bytes.Equal(after, before[o.Key()]) {
			ops = append(ops, store.UpdateOp(o))
		}
		delete(removals, o.Key())
	}
	for _, op := range removals {
		ops = append(ops, op)
	}
	return ops, nil
}

// listAsStored returns objects that nobody else holds. It leaves out the unreadable ones, which List reports.
func (s *Store) listAsStored(ctx context.Context) (all []meta.Object, err error) {
	err = s.readPages(ctx, new(store.Revision), func(resp *clientv3.GetResponse) error {
		for _, kv := range resp.Kvs {
			key, _ := keyOf(string(kv.Key))
			if o, err := s.decodeAsStored(key, kv.Value, kv.CreateRevision, kv.ModRevision); err == nil {
				all = append(all, o)
			}
		}
		return nil
	})
	return all, err
}
