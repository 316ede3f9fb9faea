package gitops

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-logr/logr/testr"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

// failing is a server that is to be left alone for ten minutes after each request.
type failing struct {
	Repositories
	asked atomic.Int64
}

func (f *failing) Sync(context.Context, *v1.GitSource) (Fetched, error) {
	f.asked.Add(1)
	return Fetched{Wait: 10 * time.Minute}, errors.New("it is down")
}

func TestFailedServerIsLeftAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all, server := memstore.New(), &failing{}
		s := meta.New[v1.GitSource]("site")
		s.Spec.URL = "https://git.example.org/site.git"
		put := func() {
			op := store.Op{Verb: store.Put, Key: s.Key(), Object: s.Clone(), Guard: store.Any}
			if _, err := store.Admit(all, v1.Kinds, time.Now).Commit(t.Context(), op); err != nil {
				t.Fatal(err)
			}
		}
		put()
		e := &control.Engine{Store: all, Kinds: v1.Kinds, Log: testr.New(t), Controllers: []control.Controller{Controller{Repositories: server}}}
		go func() { _ = e.Run(t.Context()) }()
		if time.Sleep(25 * time.Minute); server.asked.Load() != 3 {
			t.Errorf("it was asked %d times in 25 minutes", server.asked.Load())
		}
		s.Metadata.Annotate(v1.AnnotationSyncAt, "now")
		put()
		if time.Sleep(time.Second); server.asked.Load() != 4 {
			t.Error("gitops sync has to wait")
		}
	})
}
