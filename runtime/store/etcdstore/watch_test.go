package etcdstore_test

import (
	"context"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store/etcdstore"
)

// stuck is the watcher of a member that broke: it neither answers nor ends.
type stuck struct{ clientv3.Watcher }

func (stuck) Watch(context.Context, string, ...clientv3.OpOption) clientv3.WatchChan {
	return make(chan clientv3.WatchResponse)
}

// Whoever ends a node waits for those that watch its store, also where the disk was full and etcd broke.
func TestWatchEndsWithItsContext(t *testing.T) {
	s := etcdstore.New(&clientv3.Client{KV: etcd(t).KV, Watcher: stuck{}}, v1.Kinds, etcdstore.Options{})
	ctx, cancel := context.WithCancel(t.Context())
	batches := s.Watch(ctx, 1)
	cancel()
	select {
	case b, open := <-batches:
		if open {
			t.Errorf("got %+v", b)
		}
	case <-time.After(time.Minute):
		t.Fatal("it goes on")
	}
}
