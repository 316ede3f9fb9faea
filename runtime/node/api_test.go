package node

import (
	"context"
	"errors"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/store"
)

// packer is a store that can pack and complains when it has to decode.
type packer struct {
	store.Store
	t *testing.T
}

func (p packer) List(context.Context) ([]meta.Object, store.Revision, error) {
	p.t.Error("a list was decoded by the server, which has only to pass it on")
	return nil, 1, nil
}

func (p packer) ListRaw(context.Context, ...string) ([]store.RawObject, store.Revision, error) {
	return []store.RawObject{{Key: meta.Key{Kind: "Task", Name: "web-1-1"}, JSON: []byte("{}")}}, 1, nil
}

// No wrapper around the store keeps lists from being passed on as they lie there: with 10,000 tasks that is half of the time.
func TestListsArePassedOn(t *testing.T) {
	n := New(t.Context(), Config{})
	several := &store.Fallback{Store: packer{t: t}, Patience: time.Minute}
	n.Store.Open(n.ControlPlane.Admit(store.Encrypt(several, &n.Secrets.Keyring)))
	if all, _, err := store.ListRaw(t.Context(), n.Store, "Task"); err != nil || len(all) != 1 {
		t.Errorf("%v %v", all, err)
	}
}

// The API answers while the node starts, before it has a store or a link to its managers.
func TestCallsBeforeTheStart(t *testing.T) {
	n := New(t.Context(), Config{})
	if err := n.Link.AskManager(); !errors.Is(err, store.ErrForbidden) {
		t.Errorf("a call that is for managers: %v", err)
	}
}
