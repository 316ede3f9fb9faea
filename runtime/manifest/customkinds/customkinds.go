// Package customkinds checks the kinds that admins declare, and their objects: schemas, limits, and that no object
// loses its definition. See hack/design/customresources.md.
package customkinds

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"

	"github.com/santhosh-tekuri/jsonschema/v6"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

// Together the limits allow 25 MiB, a tenth of the store. So no write has to add up the sizes of other objects.
const (
	maxDefinitions    = 32
	maxDefinitionSize = 32 << 10
	maxObjects        = 1000 // of all kinds
	maxObjectSize     = 16 << 10
	maxStatusSize     = 8 << 10
)

// Validate returns the mistakes that a definition or a custom object has by itself. Other kinds have none.
func Validate(o meta.Object) []meta.Problem {
	var p meta.Problems
	m := o.Meta()
	switch o := o.(type) {
	case *v1.CustomResource:
		checkSize(&p, "spec", "labels and annotations", maxObjectSize, o.Spec, m.Labels, m.Annotations)
		checkSize(&p, "status", "finalizers and owner", maxStatusSize, o.Status, m.Finalizers, m.Owner)
	case *v1.CustomResourceDefinition:
		checkSize(&p, "spec", "labels and annotations", maxDefinitionSize, o.Spec, m.Labels, m.Annotations)
		if p.Err() == nil {
			_, p.List = compile(o)
		}
	}
	return p.List
}

func checkSize(p *meta.Problems, at, extras string, most int, parts ...any) {
	data, err := json.Marshal(parts)
	if err != nil {
		p.Add(at, "%v", err)
	} else if len(data) > most {
		p.Add(at, "has %d bytes as JSON, with the %s; at most %d are allowed", len(data), extras, most)
	}
}

// DefinitionOf returns the key of the definition for the key of a CustomResource.
func DefinitionOf(object meta.Key) meta.Key { return v1.DefinitionKey(object.Unwrap().Kind) }

// Checker checks objects against their definitions, and compiles each of those once.
type Checker struct {
	find    func(meta.Key) meta.Object
	schemas map[string]compiled // by kind
	err     error
}

// compiled has a schema, or else the reason why no object of a kind is valid.
type compiled struct {
	schema *jsonschema.Schema
	reason string
}

// NewChecker returns a Checker. find returns a definition, or nil.
func NewChecker(find func(meta.Key) meta.Object) *Checker {
	return &Checker{find: find, schemas: map[string]compiled{}}
}

// NewStoreChecker returns a Checker for the definitions that a store has after some writes.
func NewStoreChecker(ctx context.Context, s store.Store, writes []store.Op) *Checker {
	c := NewChecker(nil)
	c.find = func(key meta.Key) meta.Object {
		if op, ok := findOp(writes, key); ok {
			return op.Object
		}
		o, err := s.Get(ctx, key)
		if err != nil && !errors.Is(err, store.ErrNotFound) {
			c.err = err
		}
		return o
	}
	return c
}

// Err returns why a definition could not be read. The results of Check mean nothing then.
func (c *Checker) Err() error { return c.err }

// Check returns the mistakes in the spec of a custom object that replaces old. Either may be nil, or of another kind.
// A spec that stays as it is has none, so that a stricter schema blocks neither status nor finalizers.
func (c *Checker) Check(old, o meta.Object) []meta.Problem {
	r, ok := o.(*v1.CustomResource)
	if !ok || old != nil && !meta.SpecChanged(old, o) {
		return nil
	}
	s := c.schemaOf(r)
	if s.schema == nil {
		return []meta.Problem{{Path: "kind", Reason: s.reason}}
	}
	problems := checkValue(location{"spec", r.Spec.Map(), s.schema})
	stored, isUpdate := old.(*v1.CustomResource)
	if len(problems) == 0 || !isUpdate {
		return problems
	}
	// The writer has chosen neither an earlier default nor a new one, so these must not get its object refused.
	was, is := stored.Spec.Map(), r.Spec.Map()
	if new(filler).dropDefaulted(was, is, s.schema); reflect.DeepEqual(was, is) {
		return nil
	}
	return checkValue(location{"spec", is, s.schema})
}

func (c *Checker) schemaOf(r *v1.CustomResource) compiled {
	kind := r.Key().Unwrap().Kind
	s, ok := c.schemas[kind]
	if !ok {
		s = c.load(kind)
		c.schemas[kind] = s
	}
	return s
}

func (c *Checker) load(kind string) compiled {
	d, ok := c.find(v1.DefinitionKey(kind)).(*v1.CustomResourceDefinition)
	switch {
	case !ok || isLeaving(d):
		return compiled{reason: fmt.Sprintf("no CustomResourceDefinition declares %s; see warrenctl get crds", kind)}
	case d.Spec.KindName != kind:
		return compiled{reason: fmt.Sprintf("unknown kind %q; did you mean '%s'?", kind, d.Spec.KindName)}
	}
	schema, problems := compile(d)
	if schema == nil {
		return compiled{reason: fmt.Sprintf("%s is not valid: %s", d.Key(), problems[0])}
	}
	return compiled{schema: schema}
}

// isLeaving reports whether an object is deleted, or only waits for its finalizers.
func isLeaving(o meta.Object) bool { return o == nil || !o.Meta().Deleted.IsZero() }
