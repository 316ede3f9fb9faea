package secrets

import (
	"context"
	"fmt"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

// This file keeps all secrets encrypted with the newest data key. It rotates the key when the Cluster asks for that, and reports
// the rotation as complete once every secret has been encrypted again.

// DataKeyName is the name of the controller.
const DataKeyName = "datakey"

// DataKeys does what needs the data keys.
type DataKeys interface {
	// IsCurrent reports whether a value is encrypted with the present data key. It does not block.
	IsCurrent(sealed string) bool
	// Reencrypt makes a new data key if the present one has a lower number, and then encrypts with the present one whatever is not. It
	// continues where an earlier call has stopped.
	Reencrypt(ctx context.Context, number int) error
}

// DataKey rotates the data key. Nothing waits for it: whoever meets a secret with an unknown key gets that key from the store.
type DataKey struct {
	Keys  DataKeys
	Kinds meta.Kinds // all of the store; those without secrets are ignored
}

// Contract implements control.Controller.
func (c DataKey) Contract() control.Contract {
	contract := control.Contract{
		Name: DataKeyName, Runs: control.OnLeader,
		Reads:  []control.Input{{Kind: "Cluster"}, {Kind: "Authority"}},
		Writes: []string{"Cluster.status.dataKey"},
		// The engine cannot write these: a secret is bound to the generation of its object, which has to stay.
		Commits: c.Kinds.WithSecrets(),
	}
	for _, kind := range contract.Commits {
		if kind != v1.AuthorityKind.Name {
			contract.Reads = append(contract.Reads, control.Input{Kind: kind, Items: c.ifOutdated})
		}
	}
	return contract
}

// ifOutdated triggers a run for a write by a manager that has not heard of the new key yet, and none for the writes of the work.
func (c DataKey) ifOutdated(old, new meta.Object) []string {
	if new == nil || !c.outdated(new) {
		return nil
	}
	return control.One(old, new)
}

func (c DataKey) outdated(o meta.Object) bool {
	for _, x := range meta.SecretsOf(o) {
		if x.Sealed != "" && !c.Keys.IsCurrent(x.Sealed) {
			return true
		}
	}
	return false
}

// Reconcile implements control.Controller.
func (c DataKey) Reconcile(_ context.Context, tx *control.Tx, _ string) (control.Result, error) {
	cluster, ok := control.Get[v1.Cluster](tx, v1.ClusterName)
	if !ok {
		return control.Result{}, nil
	}
	number := 0
	if cluster.Spec.DataKey > cluster.Status.DataKey {
		number = cluster.Spec.DataKey
	}
	// Without an Authority nothing is encrypted yet, and the first key will be new.
	if _, ok := control.Get[v1.Authority](tx, v1.AuthorityName); ok && !c.reencrypt(tx, number).Want(tx).Done() {
		return control.Result{}, nil
	}
	if number > 0 {
		control.Modify(tx, cluster, func(x *v1.Cluster) { x.Status.DataKey = number })
	}
	return control.Result{}, nil
}

// reencrypt returns a pass over all secrets. Its key has the last write with a former data key, so that a pass which may have missed
// that write does not count, and a secret that cannot be opened causes only one.
func (c DataKey) reencrypt(tx *control.Tx, number int) control.Work[struct{}] {
	var last int64
	for _, kind := range c.Kinds.WithSecrets() {
		tx.Each(kind, func(o meta.Object) {
			if c.outdated(o) {
				last = max(last, o.Meta().Revision)
			}
		})
	}
	return control.Work[struct{}]{
		Key: fmt.Sprintf("key %d, revision %d", number, last),
		Run: func(ctx context.Context) (struct{}, error) { return struct{}{}, c.Keys.Reencrypt(ctx, number) },
	}
}
