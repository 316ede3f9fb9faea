//go:build e2e

package secrets

import (
	"context"
	"errors"
	"net"
	"path/filepath"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/encryption"
	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/store"
)

// roamer runs where the label is, with a secret that nobody else uses.
const roamer = `apiVersion: warren.io/v1
kind: Secret
metadata: {name: roam}
spec: {stringData: {text: CANARY-roam}}
---
apiVersion: warren.io/v1
kind: Service
metadata: {name: roamer}
spec:
  image: warren.io/hello:1
  placement: {constraints: [node.labels.zone == roof]}
  mounts: [{secret: roam}]
`

// workerCredentials is a worker's certificate in the hands of somebody else.
type workerCredentials struct {
	*harness.Node
	api *client.Store
	key *encryption.NodeKey
}

func credentials(m, manager *harness.Node) workerCredentials {
	m.T.Helper()
	keys := filepath.Join(m.DataDir, "keys")
	id, err := pki.OpenNode(keys)
	if err != nil {
		m.T.Fatal(err)
	}
	key, lost, err := pki.OpenSecretsKey(keys)
	if err != nil || lost {
		m.T.Fatal(lost, err)
	}
	dial := func(ctx context.Context) (net.Conn, error) { return m.Dial(ctx, "tcp", manager.APIAddress()) }
	api, err := client.Dial(manager.APIAddress(), client.Options{TLS: id.TLS(), Dial: dial})
	if err != nil {
		m.T.Fatal(err)
	}
	m.T.Cleanup(func() { api.Close() })
	return workerCredentials{m, api, key}
}

// sources reads everything that the certificate may, and returns the delivered sources and those used by the worker's tasks. It reports
// objects of other nodes.
func (x workerCredentials) sources() (delivered, used []meta.Key) {
	x.T.Helper()
	all, _, err := x.api.List(x.T.Context())
	if err != nil {
		x.T.Fatal(err)
	}
	for _, o := range all {
		switch o := o.(type) {
		case *v1.Secret, *v1.Config:
			x.T.Errorf("%s is shown %s", x.Name, o.Key())
		case *v1.Task:
			for _, s := range o.Spec.Sources {
				used = append(used, s.Key())
			}
		case *v1.Delivery:
			if _, err := x.key.Open(o.Spec.Sealed, o.Spec.Source.AssociatedData(x.Name)); err != nil || o.Spec.Node != x.Name {
				x.T.Errorf("%s is shown a delivery of %s to %s: %v", x.Name, o.Spec.Source.Name, o.Spec.Node, err)
			}
			delivered = append(delivered, o.Spec.Source.Key())
		}
	}
	for _, keys := range []*[]meta.Key{&delivered, &used} {
		slices.SortFunc(*keys, compareKeys)
		*keys = slices.Compact(*keys)
	}
	return delivered, used
}

func compareKeys(a, b meta.Key) int { return strings.Compare(a.String(), b.String()) }

// testDeliveryAccess checks that a worker's certificate reads only the deliveries of its own tasks, also while a task moves between nodes.
func (c *cluster) testDeliveryAccess(m, a, b *harness.Node) {
	c.T.Helper()
	from, to := credentials(a, m), credentials(b, m)
	roam := meta.Key{Kind: "Secret", Name: "roam"}
	m.Ctl("label", "node/a", "zone=roof")
	m.Apply(c.withCanary(roamer))
	awaitTasks(m, "roamer", 1)
	for range 2 {
		m.Ctl("label", "node/"+to.Name, "zone=roof")
		m.Ctl("label", "node/"+from.Name, "zone-")
		c.Await("the secret has gone with its task", func() bool {
			left, leaving := from.sources()
			came, coming := to.sources()
			if slices.Contains(came, roam) && !slices.Contains(coming, roam) {
				c.T.Errorf("%s reads a secret that none of its tasks uses", to.Name)
			}
			return slices.Equal(left, leaving) && slices.Equal(came, coming) && slices.Contains(came, roam) && !slices.Contains(left, roam)
		})
		for _, key := range []meta.Key{roam, {Kind: "Secret", Name: "db"}, {Kind: "Config", Name: "app"}, deliveries(m, "roam")[0].Key()} {
			if o, err := from.api.Get(c.T.Context(), key); !errors.Is(err, store.ErrNotFound) && !errors.Is(err, store.ErrForbidden) {
				c.T.Errorf("%s reads %s: %v %v", from.Name, key, o, err)
			}
		}
		from, to = to, from
	}
	m.Ctl("delete", "service/roamer", "secret/roam")
	c.Await("nobody has it any more", func() bool { return len(deliveries(m, "roam")) == 0 })
}
