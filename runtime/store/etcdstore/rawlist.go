package etcdstore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/internal/compat"
	"warren.io/warren/runtime/store"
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
	var all []store.RawObject
	var rev store.Revision
	for _, prefix := range prefixes {
		err := s.readPages(ctx, prefix, &rev, func(resp *clientv3.GetResponse) error {
			all = slices.Grow(all, int(resp.Count)) // Count is what remains of the range, with this page
			for _, kv := range resp.Kvs {
				p, ok, err := s.rawObject(kv)
				if err != nil {
					return err
				}
				if ok {
					all = append(all, p)
				}
			}
			return nil
		})
		if err != nil {
			return nil, 0, err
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
	head := `{"apiVersion":"` + meta.APIVersion + `","kind":"` + key.Kind + `","metadata":{`
	if bytes.HasPrefix(kv.Value, []byte(head)) && !slices.Contains(s.options.Skippable, key.Kind) {
		out := make([]byte, 0, len(kv.Value)+64)
		out = append(out, head...)
		out = strconv.AppendInt(append(out, `"uid":`...), kv.CreateRevision, 10)
		out = strconv.AppendInt(append(out, `,"revision":`...), kv.ModRevision, 10)
		out = append(append(out, ','), kv.Value[len(head):]...)
		return store.RawObject{Key: key, JSON: compat.UnmarkJSON(key.Kind, out)}, true, nil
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
