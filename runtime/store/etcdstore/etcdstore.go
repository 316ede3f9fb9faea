// Package etcdstore keeps resources in etcd: one key for each, one etcd transaction for each commit, one watch over all, which its readers share.
//
// The key of Service/web is /warren/v1/Service/web, its value the resource as JSON. Uid and revision are not in the value:
// they are etcd's create and mod revision of the key.
//
// What cannot be decoded (written by a newer version, or damaged) must not look as if it were gone, because somebody would
// then stop or replace what belongs to it. So:
//   - Get returns an UnreadableError.
//   - List returns all other objects and an UnreadableError that names the keys. Who acts on the cluster takes that as a
//     failure and leaves everything as it is; who only shows it can show the rest.
//   - Watch leaves the change out of its batch: readers keep the last version that they could read, and a write over it
//     conflicts. All other changes are delivered.
//   - Commit needs to read nothing, so such an object can always be overwritten or deleted with the guard Any.
//
// Kinds that this program does not know at all, and kinds named as expendable, are left out of lists without an error:
// nobody here acts on them. Every unreadable object is reported once for each of its revisions through Options.Unreadable.
package etcdstore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"encoding/json/jsontext"
	"encoding/json/v2"
	clientv3 "go.etcd.io/etcd/client/v3"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/migrations"
)

const (
	// Root is the prefix of all keys. A watch covers all of them, so that each revision gives a batch.
	Root         = "/warren/"
	objectPrefix = Root + "v1/"
	// LeaderKey is overwritten by each new leader. Its revision fences everything that the leader commits, and its value
	// includes a Stamp.
	LeaderKey = Root + "lead"
	// turnKey has no value. Its revision is that of the last commit with a store.TurnOp.
	turnKey = Root + "turn"
	// pageSize is how many objects List reads at once. A longer list is read in several steps at one revision.
	pageSize = 1000
)

// Options configures a Store. The zero value is valid.
type Options struct {
	// CheckRunning is called before each read and commit, and its error is returned. It is for an etcd that would no longer answer.
	CheckRunning func() error
	// CheckCommit is called before each commit, and its error is returned. It is for commits that must not reach etcd.
	CheckCommit func([]store.Op) error
	// AwaitLeader, if set, is called before each read and commit that needs a majority. It may wait, or fail. The context that it returns
	// ends, with a cause, when no answer can be expected any more. The function has to be called afterwards.
	AwaitLeader func(context.Context) (context.Context, func(), error)
	// UntilStalled, if set, returns a context that ends with a cause when the member stalls. Open reads, commits and
	// watches fail then. CheckRunning has to refuse new ones.
	UntilStalled func() context.Context
	// OnUnreadable is called for every object that cannot be decoded, once for each of its revisions.
	OnUnreadable func(key string, err error)
	// Skippable are the kinds of which lists leave out unreadable objects without an error.
	Skippable []string
	// OnCommit is called after every commit with writes, also if it was refused, for metrics.
	OnCommit func(store.Outcome)
}

// Store is a store.Store in etcd.
type Store struct {
	client   *clientv3.Client
	kinds    meta.Kinds
	options  Options
	fence    *fence
	local    bool
	reported *reportedRevs
	watches  *watchPool
	decoded  *pool
}

// fence is a key and the revision that every commit requires of it.
type fence struct {
	key string
	rev store.Revision
}

// New returns a store. It does not close the client.
func New(client *clientv3.Client, kinds meta.Kinds, options Options) *Store {
	return &Store{client: client, kinds: kinds, options: options, reported: &reportedRevs{revs: map[string]int64{}},
		watches: &watchPool{}, decoded: &pool{}}
}

// Fenced returns the same store, but its commits fail with store.ErrFenced unless a key has a certain revision.
func (s *Store) Fenced(key string, rev store.Revision) *Store {
	c := *s
	c.fence = &fence{key, rev}
	return &c
}

// Local returns the same store, but its reads are answered by this member alone: complete, in order and from one revision, but perhaps old.
func (s *Store) Local() *Store {
	c := *s
	c.local = true
	return &c
}

// Get implements store.Store. The answer is linearizable, except in a local store.
func (s *Store) Get(ctx context.Context, key meta.Key) (meta.Object, error) {
	if err := callIfSet(s.options.CheckRunning); err != nil {
		return nil, fmt.Errorf("get %s: %w", key, err)
	}
	resp, err := s.fetch(ctx, pathOf(key))
	if err != nil {
		return nil, fmt.Errorf("get %s: %w", key, err)
	}
	if len(resp.Kvs) == 0 {
		return nil, fmt.Errorf("%s: %w", key, store.ErrNotFound)
	}
	kv := resp.Kvs[0]
	o, err := s.decode(key, kv.Value, kv.CreateRevision, kv.ModRevision)
	if err != nil {
		return nil, fmt.Errorf("get %s: %w", key, &UnreadableError{Keys: []meta.Key{key}, Cause: err})
	}
	return o, nil
}

// List implements store.Store. For unreadable objects, see the package comment.
func (s *Store) List(ctx context.Context) ([]meta.Object, store.Revision, error) {
	if err := callIfSet(s.options.CheckRunning); err != nil {
		return nil, 0, fmt.Errorf("list: %w", err)
	}
	for range 3 {
		all, rev, err := s.listOnce(ctx)
		if !errors.Is(err, store.ErrCompacted) { // the history was compacted between two pages
			return all, rev, err
		}
	}
	return s.listOnce(ctx)
}

func (s *Store) listOnce(ctx context.Context) ([]meta.Object, store.Revision, error) {
	var (
		all []meta.Object
		bad UnreadableError
		rev store.Revision
	)
	err := s.readPages(ctx, &rev, func(resp *clientv3.GetResponse) error {
		all = slices.Grow(all, int(resp.Count)) // Count is what remains of the range, with this page
		for _, kv := range resp.Kvs {
			if o, err := s.read(kv); err == nil {
				all = append(all, o)
			} else {
				s.skip(&bad, string(kv.Key), err)
			}
		}
		return nil
	})
	if err != nil {
		return nil, 0, err
	}
	return all, rev, bad.orNil()
}

// readPages reads all objects at one revision: rev, or if that is 0, the revision of the first page, to which it is set.
func (s *Store) readPages(ctx context.Context, rev *store.Revision, each func(*clientv3.GetResponse) error) error {
	from, end := objectPrefix, clientv3.GetPrefixRangeEnd(objectPrefix)
	for {
		resp, err := s.fetch(ctx, from, clientv3.WithRange(end), clientv3.WithLimit(pageSize), clientv3.WithRev(*rev))
		if err != nil {
			return fmt.Errorf("list: %w", err)
		}
		if *rev == 0 {
			*rev = resp.Header.Revision
		}
		if err := each(resp); err != nil || !resp.More {
			return err
		}
		from = string(resp.Kvs[len(resp.Kvs)-1].Key) + "\x00"
	}
}

// callIfSet calls a function of the options if it is set.
func callIfSet(f func() error) error {
	if f == nil {
		return nil
	}
	return f()
}

func pathOf(key meta.Key) string { return objectPrefix + key.Kind + "/" + key.Name }

func keyOf(path string) (meta.Key, bool) {
	rest, ok := strings.CutPrefix(path, objectPrefix)
	kind, name, cut := strings.Cut(rest, "/")
	return meta.Key{Kind: kind, Name: name}, ok && cut && kind != "" && name != ""
}

// encode returns an object without the metadata that etcd keeps itself.
func encode(o meta.Object) ([]byte, error) {
	return meta.Encode(meta.WithRevision(o, 0, 0))
}

// lenient accepts what the first version of encoding/json does, which takes twice the time.
var lenient = json.JoinOptions(jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))

// decode returns an object in today's shape. It is read before a leader has migrated the store, too, and beside managers
// of the last release.
func (s *Store) decode(key meta.Key, value []byte, uid, rev store.Revision) (meta.Object, error) {
	o, err := s.decodeAsStored(key, value, uid, rev)
	if err == nil {
		migrations.All.Object(o)
	}
	return o, err
}

func (s *Store) decodeAsStored(key meta.Key, value []byte, uid, rev store.Revision) (meta.Object, error) {
	k, ok := s.kinds.ByName(key.Kind)
	if !ok {
		return nil, errUnknownKind
	}
	o := k.New()
	if err := json.Unmarshal(value, o, lenient); err != nil {
		return nil, err
	}
	if o.Key() != key {
		return nil, fmt.Errorf("the stored object is %s", o.Key())
	}
	m := o.Meta()
	m.UID, m.Revision = uid, rev
	return o, nil
}

// reportedRevs are the revisions of unreadable objects that were reported.
type reportedRevs struct {
	sync.Mutex
	revs map[string]int64
}

func (r *reportedRevs) first(key string, rev int64) bool {
	r.Lock()
	defer r.Unlock()
	if r.revs[key] == rev {
		return false
	}
	r.revs[key] = rev
	return true
}
