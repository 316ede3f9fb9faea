package sitebackups

import (
	"context"
	"errors"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/addons/backups"
	"warren.io/warren/controllers/addons/backups/backupseries"
	"warren.io/warren/runtime/backup"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

func TestOldKeyDoesNotBackUpNewPassphrase(t *testing.T) {
	grants, err := Unlock(backups.Settings{Cluster: "SHOP", URL: "node://m", Passphrase: []byte("old")})
	must(t, err)
	state := &backup.Backup{Header: backup.Header{Revision: 1}, Objects: []store.RawObject{{
		Key:  meta.Key{Kind: v1.ClusterKind.Name, Name: v1.ClusterName},
		JSON: []byte(`{"metadata": {"name": "` + v1.ClusterName + `", "uid": 1, "revision": 1}}`),
	}}}
	for passphrase, want := range map[string]error{"old\n": nil, "": nil, "new": errFormerPassphrase} {
		vault, to := meta.New[v1.Secret]("vault"), meta.New[v1.BackupTarget]("near")
		vault.Spec.Content.Plain = (&v1.Content{Values: v1.Values{"pass": []byte(passphrase)}, MAC: []byte("k")}).Encode()
		to.Spec.Passphrase = v1.BackupPassphrase{Secret: "vault", Key: "pass"}
		n, cluster := newNode(t, "m"), memstore.New()
		_, err := cluster.Commit(t.Context(), store.CreateOp(vault), store.CreateOp(to))
		must(t, err)
		n.OnBackup = func(string, int64, error) {}
		n.Store = func() (store.Store, error) { return cluster, nil }
		n.State = func(context.Context) (*backup.Backup, error) { return state, nil }
		n.Decrypt = func(host.Source) (map[string][]byte, error) { return grants(v1.BackupOfState, "") }
		series := meta.New[v1.BackupSeries]("state")
		series.Spec = v1.BackupSeriesSpec{Content: v1.BackupOfState, Target: "near"}
		var announced string
		unrecorded := errors.New("the store is full")
		n.BeforeState = func(_ context.Context, target string) error {
			announced = target
			return unrecorded
		}
		o := n.RunRound(t.Context(), backupseries.Round{Series: series, BackUp: true})
		if !errors.Is(o.Failed, unrecorded) || o.Found.Backups > 0 {
			t.Errorf("without a record: %d backups, %v", o.Found.Backups, o.Failed)
		}
		unrecorded = nil
		o = n.RunRound(t.Context(), backupseries.Round{Series: series, BackUp: true})
		if announced != "near" {
			t.Errorf("announced a backup to %q, want near", announced)
		}
		if made := o.Found.Backups > 0; !errors.Is(o.Failed, want) || made != (want == nil) {
			t.Errorf("with %q: %d backups, %v; want %v", passphrase, o.Found.Backups, o.Failed, want)
		}
	}
}
