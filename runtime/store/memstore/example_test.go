package memstore_test

import (
	"context"
	"errors"
	"fmt"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

// An object is read, cloned, changed and written back. The write is refused if somebody else was faster.
func Example() {
	ctx, s := context.Background(), memstore.New()
	web := meta.New[v1.Service]("web")
	web.Spec.Image = "nginx:1.27"
	created, err := s.Commit(ctx, store.CreateOp(web))
	fmt.Println("created:", err)

	read, err := s.Get(ctx, web.Key())
	if err != nil {
		panic(err)
	}
	next := read.Clone().(*v1.Service)
	next.Spec.Image = "nginx:1.28"
	_, err = s.Commit(ctx, store.UpdateOp(next))
	fmt.Println("updated:", err)

	_, err = s.Commit(ctx, store.DeleteOp(read)) // read is the older version
	fmt.Println("deleted:", err, errors.Is(err, store.ErrConflict))

	batch := <-s.Watch(ctx, created)
	fmt.Println("watched:", batch.Changes[0].Object.(*v1.Service).Spec.Image)
	// Output:
	// created: <nil>
	// updated: <nil>
	// deleted: Service/web was changed by someone else in the meantime true
	// watched: nginx:1.28
}
