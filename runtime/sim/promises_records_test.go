package sim

import (
	"context"
	"maps"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/store"
)

const recordsStay = "Warren's records stay"

// recordCauses are the writes of a pipeline that knows nothing of Warren's annotations and labels.
var recordCauses = []*cause{
	{"unchanged specs put", nil, (*story).putUnchangedSpecs},
}

// putUnchangedSpecs writes every object that users may write, with the spec that it has.
func (s *story) putUnchangedSpecs(*application) {
	all, _, err := s.store.List(context.Background())
	if err != nil {
		s.fail("list: %v", err)
	}
	for _, was := range all {
		kind, _ := v1.Kinds.ByName(was.Key().Kind)
		if !kind.UserWritable() || !was.Meta().Deleted.IsZero() {
			continue
		}
		put := store.Op{Verb: store.Put, Key: was.Key(), Object: bodyOfPut(kind, was), Guard: store.Any}
		s.command(func(ctx context.Context, to store.Store) error {
			_, err := to.Commit(ctx, put)
			return err
		})
		if is, err := s.store.Get(context.Background(), was.Key()); err == nil {
			s.checkRecords(was, is)
		}
	}
}

// bodyOfPut returns the name and the spec of an object, with the labels and annotations that are not Warren's.
func bodyOfPut(kind *meta.Kind, o meta.Object) meta.Object {
	usersOf := func(all map[string]string) map[string]string {
		all = maps.Clone(all)
		maps.DeleteFunc(all, func(key, _ string) bool { return strings.Contains(key, "warren.io/") })
		return all
	}
	body, m := kind.New(), o.Meta()
	*body.Meta() = meta.Metadata{Name: m.Name, Labels: usersOf(m.Labels), Annotations: usersOf(m.Annotations)}
	meta.CopySpec(body, meta.Redact(o).Clone())
	return body
}

// checkRecords checks that writing an unchanged spec has lost nothing, and gives no controller a reason to act.
func (s *story) checkRecords(was, is meta.Object) {
	checkKept := func(before, after map[string]string) {
		for _, key := range meta.SortedKeys(before) {
			if after[key] != before[key] {
				s.violated(recordsStay, "%s has lost %s", was.Key(), key)
			}
		}
	}
	checkKept(was.Meta().Annotations, is.Meta().Annotations)
	checkKept(was.Meta().Labels, is.Meta().Labels)
	if svc, ok := was.(*v1.Service); ok && manifest.ReplacesTasks(svc, is.(*v1.Service)) {
		s.violated(recordsStay, "the tasks of %s are replaced, although its spec is the same", was.Key())
	}
}
