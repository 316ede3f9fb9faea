// Package control runs controllers. A controller declares what it reads and which fields it writes, and reconciles one work item at a
// time in one transaction. The engine keeps a snapshot of the store up to date, decides which controller runs next, checks every write
// against the declaration, and commits it.
package control

import (
	"cmp"
	"context"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
)

// Controller moves a part of the cluster towards its desired state.
type Controller interface {
	Contract() Contract
	// Reconcile takes the next step for a work item. It reads one snapshot. Its writes to tx are committed as a whole after it returns
	// nil, or not at all. It must not block (see Work), keep tx, or depend on anything but tx and its own host. Another run without changes must
	// write nothing.
	Reconcile(ctx context.Context, tx *Tx, name string) (Result, error)
}

// Result is the result of a reconcile.
type Result struct {
	// After requests another run after this time. 0 means only when an input changes.
	After time.Duration
}

// Contract declares what a controller does. The engine enforces it.
type Contract struct {
	Name string
	// Kind of the work items. If it is "", there is a single item named "".
	Kind string
	// OtherItems, if set, returns work items that are no objects of Kind. They run whenever all items do.
	OtherItems func(*Snapshot) []string
	// Reads are the kinds that the controller reads. Changes trigger the work items that Items returns.
	Reads []Input
	// Writes are the kinds that it creates and deletes ("Task") and the fields that it changes ("Task.spec.node",
	// "Node.status.{state,subnet}"). No two controllers write the same field. "Service.metadata.annotations[NAME]" is a single
	// annotation, which the controller that writes the others has to leave alone.
	Writes []string
	// Owns are kinds of which it creates and deletes only the objects whose owner is of the contract's Kind. Another controller may
	// have such a kind in Writes, for the other objects.
	Owns []string
	// Commits names what the controller's Work writes to the store by itself, as kinds or as Manifests. The engine cannot check those
	// commits, so they have to be guarded by the revisions that they were planned on.
	Commits []string
	// Finalizer lists the kinds whose deleted objects it keeps until it has cleaned up. The finalizer has the name of the controller.
	Finalizer []string
	// Batch lets the engine commit the reconciles of several items together, if none reads what another writes. It discards one that does,
	// and runs it again later, as after a failed commit.
	Batch bool
	// Runs is where the controller runs.
	Runs string
}

// Manifests in Contract.Commits stands for whatever users can write, through the same admission as theirs.
const Manifests = "manifests"

// The values of Contract.Runs.
const (
	OnLeader    = "leader"
	OnEveryNode = "every node"
	// OnManagers is for writers that are no controllers, and that each manager needs for itself.
	OnManagers = "every manager"
	// Outside is a program of its own, whose store is the API. It can write what users can. For custom kinds it
	// also has status, finalizers and events, and their objects can own what it creates.
	Outside = "outside"
)

// Input is a kind that a controller reads.
type Input struct {
	Kind string
	// Items returns the work items that a change concerns. old is nil for a new object, new for a deleted one. By default it is the
	// object itself if it is of the contract's Kind, and the single item if the contract has no Kind.
	Items func(old, new meta.Object) []string
	// Dependents returns the work items that use an object, if that only follows from other objects. The snapshot includes the change.
	Dependents func(s *Snapshot, key meta.Key) []string
	// Same, if set, reports whether an update leaves an object the same for this input, and so concerns no work item.
	Same func(old, new meta.Object) bool
}

// NoItems is for inputs whose changes do not trigger a run.
func NoItems(_, _ meta.Object) []string { return nil }

// One is for inputs of which any change triggers the single item.
func One(_, _ meta.Object) []string { return oneItem }

// All is returned by Items if a change concerns every work item.
var All = []string{everything}

const everything = "*" // not a valid name

var oneItem = []string{""}

func (in Input) items(c *Contract, s *Snapshot, old, new meta.Object) []string {
	o := new
	if o == nil {
		o = old
	}
	switch {
	case in.Same != nil && old != nil && new != nil && in.Same(old, new):
		return nil
	case in.Dependents != nil:
		return in.Dependents(s, o.Key())
	case in.Items != nil:
		return in.Items(old, new)
	case c.Kind == "":
		return oneItem
	case in.Kind == c.Kind:
		return []string{o.Key().Name}
	}
	return nil
}

// expand expands "Node.status.{state,subnet}" to two paths.
func expand(writes []string) []string {
	var out []string
	for _, w := range writes {
		head, fields := splitWrite(w)
		for f := range strings.SplitSeq(fields, ",") {
			out = append(out, head+strings.TrimSpace(f))
		}
	}
	return out
}

// splitWrite splits "Node.status.{state,subnet}" into "Node.status." and "state,subnet".
func splitWrite(w string) (head, fields string) {
	head, fields, _ = strings.Cut(w, "{")
	return head, strings.TrimSuffix(fields, "}")
}

// covers reports whether a declared path contains another one.
func covers(declared, path string) bool {
	rest, ok := strings.CutPrefix(path, declared)
	return ok && (rest == "" || rest[0] == '.')
}

// CheckContracts rejects contracts that cannot be enforced: two writers of a field, missing or duplicate names, unknown kinds, and
// fields of kinds that are not read.
func CheckContracts(kinds meta.Kinds, all []Contract) error {
	type claim struct{ by, path string }
	var claims []claim
	seen := map[string]bool{}
	for _, c := range all {
		if c.Name == "" || seen[c.Name] {
			return fmt.Errorf("contract of controller %q: name is empty or used twice", c.Name)
		}
		seen[c.Name] = true
		if err := checkKinds(kinds, c); err != nil {
			return err
		}
		if err := checkOutside(kinds, c); err != nil {
			return err
		}
		for _, path := range expand(c.Writes) {
			for _, other := range claims {
				if overlap(other.path, path) {
					return fmt.Errorf("contracts of %s and %s overlap: both write %s", other.by, c.Name, path)
				}
			}
			claims = append(claims, claim{c.Name, path})
		}
	}
	return nil
}

// overlap reports whether two controllers would write the same. Creating and deleting a kind is a different right than changing its
// fields.
func overlap(a, b string) bool {
	if !strings.Contains(a, ".") || !strings.Contains(b, ".") {
		return a == b
	}
	return covers(a, b) || covers(b, a)
}

func checkKinds(kinds meta.Kinds, c Contract) error {
	reads := map[string]bool{}
	for _, in := range c.Reads {
		if _, ok := kinds.ByName(in.Kind); !ok {
			return fmt.Errorf("contract of %s: reads unknown kind %q", c.Name, in.Kind)
		}
		reads[in.Kind] = true
	}
	if c.Kind != "" && !reads[c.Kind] {
		return fmt.Errorf("contract of %s: works on %s but does not read it", c.Name, c.Kind)
	}
	for _, kind := range c.Finalizer {
		if !reads[kind] {
			return fmt.Errorf("contract of %s: finalizes %s but does not read it", c.Name, kind)
		}
	}
	for _, path := range slices.Concat(expand(c.Writes), c.Owns) {
		name, rest, part := strings.Cut(path, ".")
		if strings.HasPrefix(rest, "metadata.annotations[") {
			rest = "metadata.annotations"
		}
		if !reads[name] {
			return fmt.Errorf("contract of %s: writes %s but does not read %s", c.Name, path, name)
		}
		if kind, _ := kinds.ByName(name); part && !hasField(kind, rest) {
			return fmt.Errorf("contract of %s: writes %s, which is not a field", c.Name, path)
		}
	}
	return nil
}

func (c *Contract) reads(kind string) bool {
	return slices.ContainsFunc(c.Reads, func(in Input) bool { return in.Kind == kind })
}

// MayCreate reports whether the controller may create and delete objects of a kind.
func (c *Contract) MayCreate(kind string) bool { return slices.Contains(c.Writes, kind) }

// mayCreateObject reports whether the controller may create and delete an object.
func (c *Contract) mayCreateObject(o meta.Object) bool {
	kind := o.Key().Kind
	return c.MayCreate(kind) || slices.Contains(c.Owns, kind) && o.Meta().Owner.Kind == c.Kind
}

// MayChange reports whether a field of a kind may be changed.
func (c *Contract) MayChange(kind, path string) bool {
	field := kind + "." + path
	for _, w := range c.Writes { // without expand, which allocates: this runs for each field of each write
		head, fields := splitWrite(w)
		rest, ok := strings.CutPrefix(field, head)
		if !ok {
			continue
		}
		for f := range strings.SplitSeq(fields, ",") {
			f = strings.TrimSpace(f)
			namesField := len(head)+len(f) > len(kind) // a bare kind is the right to create and delete
			if namesField && covers(f, rest) {
				return true
			}
		}
	}
	return false
}

// Finalizes reports whether the controller has a finalizer on objects of a kind.
func (c *Contract) Finalizes(kind string) bool { return slices.Contains(c.Finalizer, kind) }

// hasField reports whether a kind has a field at a path like status.subnet.
func hasField(kind *meta.Kind, path string) bool {
	t := reflect.TypeOf(kind.New()).Elem()
	for name := range strings.SplitSeq(path, ".") {
		f, ok := field(t, name)
		if !ok {
			return false
		}
		if t = f; t.Kind() == reflect.Pointer {
			t = t.Elem()
		}
	}
	return true
}

// field returns the type of a struct field by its JSON name.
func field(t reflect.Type, name string) (reflect.Type, bool) {
	if t.Kind() != reflect.Struct {
		return nil, false
	}
	for i := range t.NumField() {
		f := t.Field(i)
		tag, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		if tag == name && name != "" {
			return f.Type, true
		}
		if f.Anonymous && tag == "" {
			if inner, ok := field(f.Type, name); ok {
				return inner, true
			}
		}
	}
	return nil, false
}

// Graph returns a line of text for each contract: name, place, work items, reads, writes.
func Graph(all []Contract) []string {
	var out []string
	for _, c := range all {
		work := cmp.Or(c.Kind, "one")
		var reads []string
		for _, in := range c.Reads {
			reads = append(reads, in.Kind)
		}
		writes := cmp.Or(strings.Join(slices.Concat(c.Owns, c.Writes, c.Commits), " "), "-")
		out = append(out, fmt.Sprintf("%s\t%s\t%s\t%s\t%s", c.Name, c.Runs, work, strings.Join(reads, " "), writes))
	}
	return out
}

// ContractsOf returns the contracts of some controllers.
func ContractsOf(all ...Controller) []Contract {
	out := make([]Contract, len(all))
	for i, c := range all {
		out[i] = c.Contract()
	}
	return out
}
