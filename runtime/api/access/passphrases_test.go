package access

import (
	"errors"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

func TestOperatorsCannotReachPassphrasesAndLogins(t *testing.T) {
	cluster, target := memstore.New(), meta.New[v1.BackupTarget]("offsite")
	target.Spec.Passphrase.Secret = "vault"
	settings := meta.New[v1.Cluster](v1.ClusterName)
	settings.Spec.NodeSettings = []v1.NodeSettingsRule{{Set: v1.NodeSettings{RegistryLogins: []string{"docker.io=hub"}}}}
	if _, err := cluster.Commit(t.Context(), store.CreateOp(target), store.CreateOp(settings)); err != nil {
		t.Fatal(err)
	}
	operator := person{cluster, Caller{Name: "anna", Role: v1.RoleOperator}, func(Caller, error) {}}
	for secret, want := range map[string]error{"vault": store.ErrForbidden, "hub": store.ErrForbidden, "other": nil} {
		service, job := meta.New[v1.Service]("web"), meta.New[v1.Job]("once")
		service.Spec.Mounts, job.Spec.ImageCredentials = []v1.Mount{{Path: "/s", Secret: secret}}, secret
		share, trial := meta.New[v1.Volume]("share"), meta.New[v1.Trial]("web")
		share.Spec.Credentials = secret
		local := meta.New[v1.Volume]("local")
		local.Spec.Backup.Passphrase.Secret = secret
		if err := trial.Spec.SetChanges([]v1.TrialChange{{Was: service, Is: meta.New[v1.Service]("web")}}); err != nil {
			t.Fatal(err)
		}
		for _, o := range []meta.Object{meta.New[v1.Secret](secret), service, job, share, local, trial} {
			if _, err := operator.Commit(t.Context(), store.CreateOp(o)); !errors.Is(err, want) {
				t.Errorf("%s with secret %s: error = %v, want %v", o.Key(), secret, err, want)
			}
		}
	}
}
