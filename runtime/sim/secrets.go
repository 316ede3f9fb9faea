package sim

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/store"
)

// sealed is the encryption in the simulation: the result names the key and the content.
func sealed(key string, plain, about []byte) (string, error) {
	return fmt.Sprintf("%s: %s: %s", key, about, plain), nil
}

// usesSecrets reports whether services use secrets and configs in this cluster.
func (w scenario) usesSecrets() bool { return w.Seed%3 == 1 }

// useSecrets makes some new services use secrets and configs, and changes these from time to time.
func (w scenario) useSecrets(ops []store.Op) {
	if !w.usesSecrets() {
		return
	}
	if w.chance(300) || !w.has(meta.Key{Kind: "Secret", Name: "db"}) {
		w.keepSecret(fmt.Sprint(w.rng.IntN(3)))
	}
	if key := (meta.Key{Kind: "Config", Name: "web"}); w.chance(300) || !w.has(key) {
		c := meta.New[v1.Config](key.Name)
		c.Spec.Data = map[string]string{"a": fmt.Sprint(w.rng.IntN(3))}
		_, err := store.Admit(w.store, v1.Kinds, w.Now).Commit(context.Background(), store.Op{Verb: store.Put, Key: key, Object: c, Guard: store.Any})
		if err != nil {
			w.fail("user: %v", err)
		}
	}
	for _, op := range ops {
		if s, ok := op.Object.(*v1.Service); ok && w.chance(700) {
			s.Spec.Mounts = []v1.Mount{{Config: "web", Path: "/etc/web", OnChange: v1.ChangeSignals}}
			if w.chance(500) {
				s.Spec.Mounts = append(s.Spec.Mounts, v1.Mount{Secret: "db"})
			}
		}
	}
}

// keepSecret stores a secret like admission does, but with a fixed MAC key, so that equal seeds have equal histories.
func (w scenario) keepSecret(value string) {
	c := v1.Content{Values: v1.Values{"password": []byte(value)}, MAC: []byte("key")}
	s := meta.New[v1.Secret]("db")
	if old, err := w.store.Get(context.Background(), s.Key()); err == nil {
		s = old.Clone().(*v1.Secret)
	}
	if text := c.Encode(); !bytes.Equal(s.Spec.Content.Plain, text) {
		s.Spec.Keys, s.Spec.Content.Plain = c.Keys(), text
		s.Metadata.Generation++
	}
	if _, err := w.store.Commit(context.Background(), store.Op{Verb: store.Put, Key: s.Key(), Object: s, Guard: store.Any}); err != nil {
		w.fail("user: %v", err)
	}
}

func (w scenario) has(key meta.Key) bool {
	_, err := w.store.Get(context.Background(), key)
	return err == nil
}

// checkSources checks that a task starts with all of its secrets and configs, in the right version and readable for its node.
func (c *checker) checkSources(n *node, want host.Task) {
	t := c.tasks[want.Name]
	if t == nil || t.Metadata.UID != want.UID {
		return // the node does not know yet that it was deleted
	}
	// A task that follows its sources may be pinned later, which its node may not have heard yet.
	isPinned := func(o meta.Object) bool { return o.Meta().Annotations[v1.AnnotationExactSources] != "" }
	if view := n.engine.Snapshot(); view != nil && isPinned(t) {
		if known, ok := view.Get(t.Key()); ok && known.Meta().UID == want.UID && !isPinned(known) {
			t = known.(*v1.Task)
		}
	}
	exact := func(s v1.Source) bool { return s.Version > 0 && isPinned(t) }
	for _, s := range t.Spec.Sources {
		i := slices.IndexFunc(want.Sources, func(x host.Source) bool {
			return x.Key() == s.Key() && (x.Version == s.Version || x.Version > s.Version && !exact(s))
		})
		if i < 0 {
			c.w.fail("%s starts without %s of version %d: %+v", t.Key(), s.Key(), s.Version, want.Sources)
		} else if x := want.Sources[i]; !strings.HasPrefix(x.Sealed, fmt.Sprintf("%s: %s: ", n.sealKey, x.AssociatedData(n.name))) {
			c.w.fail("%s starts with %s, which its node cannot open: %s", t.Key(), s.Key(), x.Sealed)
		}
	}
}

// checkDeliveries returns which deliveries are missing or superfluous.
func (c *convergence) checkDeliveries() error {
	all, _, err := c.w.store.List(context.Background())
	if err != nil {
		return err
	}
	on, unused := map[string][]*v1.Delivery{}, map[string]bool{}
	for _, o := range all {
		if d, ok := o.(*v1.Delivery); ok {
			on[d.Spec.Node] = append(on[d.Spec.Node], d)
			n := c.nodes[d.Spec.Node]
			kept := n != nil && n.Status.State == v1.NodeDown && d.Spec.Source.Kind != v1.ConfigKind.Name
			if !kept {
				unused[d.Metadata.Name] = true
			}
		}
	}
	for _, name := range meta.SortedKeys(c.tasks) {
		t := c.tasks[name]
		if t.Spec.Node == "" || t.Status.Phase.Terminal() {
			continue
		}
		for _, s := range t.Spec.Sources {
			d := v1.DeliveryFor(s, on[t.Spec.Node])
			if d == nil {
				return fmt.Errorf("%s: %s is not on %s", t.Key(), s.Key(), t.Spec.Node)
			}
			delete(unused, d.Metadata.Name)
			if o, err := c.w.store.Get(context.Background(), s.Key()); err == nil && s.Version == 0 && d.Spec.Source.Version != v1.ContentVersion(o) {
				return fmt.Errorf("%s follows %s and has version %d of %d", t.Key(), s.Key(), d.Spec.Source.Version, v1.ContentVersion(o))
			}
		}
	}
	if len(unused) > 0 {
		return fmt.Errorf("there are deliveries that no task uses: %v", meta.SortedKeys(unused))
	}
	return nil
}

// hash returns the template hash of a service with its current secrets and configs.
func (c *checker) hash(s *v1.Service) string {
	var digests []string
	_, pinned := s.Spec.Sources()
	for _, key := range pinned {
		if o, err := c.w.store.Get(context.Background(), key); err == nil {
			digests = append(digests, v1.DigestOf(o))
		}
	}
	return v1.TemplateHash(s, digests...)
}
