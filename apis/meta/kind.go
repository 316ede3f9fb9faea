package meta

import (
	"encoding/json"
	"fmt"
	"sort"
	"strings"
)

// Kind describes a kind of resource to generic code.
type Kind struct {
	Name    string   // Service
	Plural  string   // services
	Short   []string // svc
	New     func() Object
	Columns []Column
	// Index returns the index entries by which a snapshot finds an object, beside its key. It may be nil.
	Index func(Object) []IndexEntry
	// UserWrites allows users to create, change and delete objects of this kind, UserUpdates to change existing ones, and UserDeletes
	// to delete them. Everything else is written by controllers.
	UserWrites, UserUpdates, UserDeletes bool
	// UserRequests allows users to create and change objects through the API, but not in manifests: each asks for something to be done
	// once, and a manifest is applied again and again.
	UserRequests bool
	// Custom marks the Go type of a kind that a CustomResourceDefinition declares. runtime/client translates its objects.
	Custom bool
	// CheckImmutable, if set, reports changes by a user to fields that are immutable.
	CheckImmutable func(old, new Object, p *Problems)
	// CheckChange, if set, reports changes by a user that do not fit the objects of other kinds, which list returns.
	CheckChange func(old, new Object, list func(kind string) []Object, p *Problems)
	// CheckDelete, if set, returns why a user cannot delete an object now, or "".
	CheckDelete func(Object) string
	// Claims, if set, returns what an object claims for itself alone.
	Claims func(Object) []Claim
	// CheckPermissions, if set, reports what an object asks for and other objects do not allow. get returns an object, or nil if it
	// does not exist. old is the object that o replaces, nil for a new one.
	CheckPermissions func(old, o Object, get func(Key) Object, p *Problems)
	// HostedOn, if set, returns the object that the holders of an object's finalizers run on, or the zero key. When that object is
	// gone, so are they.
	HostedOn func(Object) Key
	// Sort, if set, is the order of lists. The default is by name.
	Sort func(a, b Object) bool
}

// Column is a column of a table.
type Column struct {
	Name  string
	Wide  bool // only shown with -o wide
	Value func(o Object, now Clock) string
}

// IndexEntry is a value under which an index finds an object, such as node n1.
type IndexEntry struct{ Index, Value string }

// UserWritable reports whether users write objects of this kind, or change those that the system created.
func (k *Kind) UserWritable() bool { return k.UserWrites || k.UserUpdates }

// Define returns the description of a kind whose resources are of type Resource[S, T].
func Define[S, T any](k Kind) *Kind {
	k.New = func() Object {
		r := &Resource[S, T]{}
		r.setType("")
		return r
	}
	k.Name = k.New().Key().Kind
	if k.Plural == "" {
		k.Plural = strings.ToLower(k.Name) + "s"
	}
	return &k
}

// Kinds are the kinds that a program knows, in display order.
type Kinds []*Kind

// ByName finds a kind by its exact name.
func (ks Kinds) ByName(name string) (*Kind, bool) {
	for _, k := range ks {
		if k.Name == name {
			return k, true
		}
	}
	return nil, false
}

// misspelledKindError is the error for a word that is nearly the name of a kind.
type misspelledKindError struct{ word, suggestion string }

func (e misspelledKindError) Error() string {
	return fmt.Sprintf("unknown kind %q; did you mean %q?", e.word, e.suggestion)
}

// Suggestion returns what the user may have meant.
func (e misspelledKindError) Suggestion() string { return e.suggestion }

// Find finds a kind by what a user types: Service, service, services, svc.
func (ks Kinds) Find(word string) (*Kind, error) {
	w := strings.ToLower(word)
	var all []string
	for _, k := range ks {
		names := append([]string{strings.ToLower(k.Name), k.Plural}, k.Short...)
		for _, n := range names {
			if n == w {
				return k, nil
			}
		}
		all = append(all, k.Plural)
	}
	sort.Strings(all)
	if s := Suggest(w, all); s != "" {
		return nil, misspelledKindError{word: word, suggestion: s}
	}
	return nil, fmt.Errorf("unknown kind %q; use one of %s", word, strings.Join(all, ", "))
}

// Decode decodes an object that this program or a newer one wrote. Unknown fields are dropped.
func (ks Kinds) Decode(data []byte) (Object, error) {
	var t TypeMeta
	if err := json.Unmarshal(data, &t); err != nil {
		return nil, fmt.Errorf("decode object: %w", err)
	}
	k, ok := ks.ByName(t.Kind)
	isCustom := !ok && t.APIVersion == CustomAPIVersion
	if isCustom {
		k, ok = ks.ByName(envelopeKind)
	}
	if !ok {
		return nil, fmt.Errorf("decode object: unknown kind %q", t.Kind)
	}
	o := k.New()
	if err := json.Unmarshal(data, o); err != nil {
		return nil, fmt.Errorf("decode %s: %w", t.Kind, err)
	}
	if isCustom {
		wrap(o)
	}
	return o, nil
}

// Encode encodes an object as JSON.
func Encode(o Object) ([]byte, error) {
	data, err := json.Marshal(o)
	if err != nil {
		return nil, fmt.Errorf("encode %s: %w", o.Key(), err)
	}
	return data, nil
}

// KeyLess orders keys by kind, then name.
func KeyLess(a, b Key) bool {
	if a.Kind != b.Kind {
		return a.Kind < b.Kind
	}
	return a.Name < b.Name
}

// Claim is something that only one object can have. A Service and its VIP count as one.
type Claim struct {
	At     string // the field that makes the claim: spec.ports[0].hostPort
	What   string // for people: TCP port 80 of the nodes
	Shared bool   // several objects can have it if all of them share it
}

// Equal reports whether two claims are the same.
func (c Claim) Equal(o Claim) bool { return c.What == o.What && c.Shared == o.Shared }

// Conflicts reports whether two objects cannot have both claims.
func (c Claim) Conflicts(o Claim) bool { return c.What == o.What && !(c.Shared && o.Shared) }
