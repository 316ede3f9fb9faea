package server

import (
	"encoding/json"
	"slices"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

// filter selects the objects that a reader wants. The zero filter selects all.
type filter struct {
	kinds  []string // as they are stored
	named  []string // as the reader has named them, which may be declared kinds
	name   string
	labels meta.Selector // nil selects all
	// declared is the declared kind in the path of an HTTP request.
	declared string
}

func newFilter(f *rpc.Filter) (filter, error) {
	sel, err := meta.ParseSelector(f.GetLabels())
	if err != nil {
		return filter{}, rpc.Invalid("%v", err)
	}
	kinds := f.GetKinds()
	mayBeDeclared := func(kind string) bool { return v1.WrapKey(meta.Key{Kind: kind}).Kind != kind }
	if slices.ContainsFunc(kinds, mayBeDeclared) && !slices.Contains(kinds, v1.CustomResourceKind.Name) {
		kinds = append(slices.Clone(kinds), v1.CustomResourceKind.Name)
	}
	return filter{kinds: kinds, named: f.GetKinds(), name: f.GetName(), labels: sel}, nil
}

// requiredKinds returns the kinds that the reader expects to see. The name of a CustomResource has its declared kind.
func (f filter) requiredKinds() []string {
	kinds := slices.Clone(f.named)
	if i := slices.Index(kinds, v1.CustomResourceKind.Name); i >= 0 && f.name != "" {
		kinds[i] = meta.Key{Kind: kinds[i], Name: f.name}.Unwrap().Kind
	}
	return kinds
}

func (f filter) selectsAll() bool { return len(f.kinds) == 0 && f.name == "" && f.labels == nil }

// matchKey reports whether an object may be selected, by its key alone.
func (f filter) matchKey(k meta.Key) bool {
	kinds := f.named
	if kinds == nil {
		kinds = f.kinds
	}
	hasKind := len(kinds) == 0 || slices.Contains(kinds, k.Kind) || slices.Contains(kinds, k.Unwrap().Kind)
	return hasKind && (f.name == "" || f.name == k.Name)
}

// matchJSON reports whether an object is selected by its labels. One whose labels cannot be read has none.
func (f filter) matchJSON(data []byte) bool {
	if f.labels == nil {
		return true
	}
	var o struct {
		Metadata struct {
			Labels map[string]string `json:"labels"`
		} `json:"metadata"`
	}
	_ = json.Unmarshal(data, &o)
	return f.labels.Matches(o.Metadata.Labels)
}

// watchFilter filters a watch. An object whose labels do not match is reported as deleted, since it may have matched before; out has those that were
// reported, so that each is reported once.
type watchFilter struct {
	filter
	out map[meta.Key]bool
}

func (f filter) watch() *watchFilter { return &watchFilter{filter: f, out: map[meta.Key]bool{}} }

// apply returns the changes to report.
func (c *watchFilter) apply(in []store.Change) []store.Change {
	if c.selectsAll() {
		return in
	}
	var out []store.Change
	for _, x := range in {
		if !c.matchKey(x.Key) {
			continue
		}
		known := c.out[x.Key]
		switch {
		case x.Object == nil:
			delete(c.out, x.Key)
		case c.labels.Matches(x.Object.Meta().Labels):
			delete(c.out, x.Key)
			known = false
		default:
			c.out[x.Key] = true
			x.Object = nil
		}
		if !known {
			out = append(out, x)
		}
	}
	return out
}
