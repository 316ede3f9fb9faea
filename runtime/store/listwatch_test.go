package store

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// scripted is a store whose lists and changes come from the test. A nil list fails.
type scripted struct {
	Store
	lists   chan []meta.Object
	batches chan Batch
}

func (s scripted) List(context.Context) ([]meta.Object, Revision, error) {
	if all := <-s.lists; all != nil {
		return all, 1, nil
	}
	return nil, 0, ErrUnavailable
}

func (s scripted) Watch(context.Context, Revision) <-chan Batch { return s.batches }

func TestFollowCatchesUpAfterALostWatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := scripted{lists: make(chan []meta.Object), batches: make(chan Batch)}
		ctx, cancel := context.WithCancel(t.Context())
		var got []string
		set := func(name string, o meta.Object) {
			if o == nil {
				name = "no " + name
			}
			got = append(got, name)
		}
		go Follow(ctx, s, v1.UserKind.Name, time.Second, set, func() { got = append(got, "synced") })

		began := time.Now()
		ann, bob, node := meta.New[v1.User]("ann"), meta.New[v1.User]("bob"), meta.New[v1.Node]("n1")
		s.lists <- []meta.Object{ann, node}
		s.batches <- Batch{Changes: []Change{{Key: bob.Key(), Object: bob}, {Key: node.Key()}, {Key: ann.Key()}}}
		s.batches <- Batch{Err: ErrCompacted}
		s.lists <- nil // must not be taken for an empty one
		s.lists <- []meta.Object{ann}
		cancel()
		close(s.batches)
		synctest.Wait()

		if want := []string{"ann", "synced", "bob", "no ann", "ann", "no bob", "synced"}; !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
		if took := time.Since(began); took != 2*time.Second {
			t.Errorf("two pauses took %v", took)
		}
	})
}
