package client_test

import (
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/api/server"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

// A preview does not contain secrets.
func TestPreview(t *testing.T) {
	o := meta.New[v1.Secret]("db")
	o.Spec.StringData.Values = map[string]string{"password": "s3cr3t"}
	got, err := onUnix(t, server.Config{Store: store.Admit(memstore.New(), v1.Kinds, time.Now)}).Preview(t.Context(), o)
	if err != nil || len(got.(*v1.Secret).Spec.Keys) != 1 || !got.(*v1.Secret).Spec.StringData.IsZero() {
		t.Errorf("%+v %v", got, err)
	}
}
