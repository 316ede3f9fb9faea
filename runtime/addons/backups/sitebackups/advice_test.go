package sitebackups

import (
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/addons/backups/repository"
	"warren.io/warren/runtime/addons/backups/target"
)

func TestRightsAreTestedOnce(t *testing.T) {
	var requests atomic.Int64
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		requests.Add(1)
		w.WriteHeader(http.StatusForbidden)
	}))
	defer server.Close()
	login := target.Credentials{target.KeyAccessKeyID: []byte("ID"), target.KeySecretAccessKey: []byte("KEY")}
	to, err := target.Open(target.Location{Kind: target.S3, Host: "bucket", Region: "x", Endpoint: server.URL}, target.Options{Credentials: login})
	must(t, err)
	defer to.Close()
	r := round{target: to, versions: new(versionCheck)}
	r.Series = meta.New[v1.BackupSeries]("state")
	r.Series.Spec.Content = v1.BackupOfState
	for i, c := range []struct {
		key, request string
		asks         bool
	}{{"first", "", true}, {"first", "", false}, {"second", "", true}, {"second", "now", true}, {"second", "now", false}} {
		r.Series.Spec.SealedFrom, r.Series.Spec.Request = c.key, c.request
		can := r.testRights(t.Context(), repository.Inventory{Kept: make([]repository.Backup, 1)})
		if asked := requests.Swap(0) > 0; asked != c.asks || can != (target.Rights{}) {
			t.Errorf("round %d: asked = %t, and found %+v; want %t, and no rights", i, asked, can, c.asks)
		}
	}
}
