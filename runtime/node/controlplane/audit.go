package controlplane

import (
	"cmp"
	"context"
	"time"

	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/explain/why"
	"warren.io/warren/runtime/node/machine/nodeops"
	"warren.io/warren/runtime/store"
)

// revisionTimeout keeps a stalled disk from holding up a call.
const revisionTimeout = 2 * time.Second

// RecordCall adds an entry to the audit log. It gets the present revision, which orders the entries of all managers.
func (m *ControlPlane) RecordCall(c rpc.Change) {
	s := m.etcd()
	if s == nil {
		return
	}
	c.Time = time.Now().UTC()
	c.Key = cmp.Or(c.Key, v1.NodeKind.Name+"/"+m.Name)
	c.Revision, _ = nodeops.Within(context.Background(), revisionTimeout, func(context.Context) (store.Revision, error) {
		return s.Health().Revision, nil
	})
	m.Audit.AppendCall(c)
}

// RecordChange is like RecordCall, for a change that has succeeded without the API's store.
func (m *ControlPlane) RecordChange(c why.UserChange) {
	m.RecordCall(rpc.Change{Author: c.Author, Verb: c.Verb, Key: c.Key.String(), Fields: c.Fields})
}
