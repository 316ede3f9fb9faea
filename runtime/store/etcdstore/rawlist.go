package etcdstore

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/migrations"
)

// ListRaw implements store.Store. Unlike List, it returns unreadable objects, except those of skippable kinds.
func (s *Store) ListRaw(ctx context.Context, kinds ...string) ([]store.RawObject, store.Revision, error) {
	if err := callIfSet(s.options.CheckRunning); err != nil {
		return nil, 0, fmt.Errorf("list: %w", err)
	}
	for range 3 {
		all, rev, err := s.listRawOnce(ctx, kinds)
		if !errors.Is(err, store.ErrCompacted) {
			return all, rev, err
		}
	}
	return s.listRawOnce(ctx, kinds)
}

func (s *Store) listRawOnce(ctx context.Context, kinds []string) ([]store.RawObject, store.Revision, error) {
	prefixes := []string{objectPrefix}
	if len(kinds) > 0 {
		prefixes = nil
		for _, k := range slices.Compact(slices.Sorted(slices.Values(kinds))) {
			prefixes = append(prefixes, objectPrefix+k+"/")
		}
	}
	version, err := s.Version(ctx)
	if err != nil {
		return nil, 0, fmt.Errorf("list: %w", err)
	}
	pending := migrations.All.From(version) // to decode the other kinds would cost more than the rest of the list
	var all []store.RawObject
	var rev store.Revision
	for _, prefix := range prefixes {
		// Pages would save no memory, since all values are kept, and etcd counts the rest of the range for each.
		resp, err := s.fetch(ctx, prefix, clientv3.WithPrefix(), clientv3.WithRev(rev))
		if err != nil {
			return nil, 0, fmt.Errorf("list: %w", err)
		}
		rev = cmp.Or(rev, resp.Header.Revision)
		all = slices.Grow(all, len(resp.Kvs))
		for _, kv := range resp.Kvs {
			p, ok, err := s.rawObject(kv)
			if err != nil {
				return nil, 0, err
			}
			if ok {
				p.JSON = pending.JSON(p.JSON)
				all = append(all, p)
			}
		}
	}
	return all, rev, nil
}

// rawObject inserts UID and revision into the value, where meta.Encode would put them. It decodes values that do not begin as expected.
func (s *Store) rawObject(kv *mvccpb.KeyValue) (store.RawObject, bool, error) {
	key, ok := keyOf(string(kv.Key))
	if _, known := s.kinds.ByName(key.Kind); !ok || !known {
		s.report(kv, errUnknownKind)
		return store.RawObject{}, false, nil
	}
	head := append(make([]byte, 0, 128), `{"apiVersion":"`+meta.APIVersion+`","kind":"`...)
	head = append(append(head, key.Kind...), `","metadata":{`...)
	if bytes.HasPrefix(kv.Value, head) && !slices.Contains(s.options.Skippable, key.Kind) {
		fields := make([]byte, 0, 64)
		fields = strconv.AppendInt(append(fields, `"uid":`...), kv.CreateRevision, 10)
		fields = strconv.AppendInt(append(fields, `,"revision":`...), kv.ModRevision, 10)
		kv.Value = insert(kv.Value, len(head), append(fields, ','))
		return store.RawObject{Key: key, JSON: kv.Value}, true, nil
	}
	var bad UnreadableError
	o, err := s.read(kv)
	if err != nil {
		s.skip(&bad, string(kv.Key), err)
		return store.RawObject{}, false, bad.orNil()
	}
	data, err := meta.Encode(o)
	return store.RawObject{Key: key, JSON: data}, true, err
}

// insert works in place if it can: etcd copies a value for each read, and most allocations have some bytes to spare.
func insert(value []byte, at int, text []byte) []byte {
	if len(value)+len(text) <= cap(value) {
		return slices.Insert(value, at, text...)
	}
	return slices.Concat(value[:at], text, value[at:]) // Insert would leave room for much more
}
