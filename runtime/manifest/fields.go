package manifest

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/mask"
)

// FieldChange is a changed field. Values are as in JSON, strings without quotes; "" means that there is none.
// They can be whole files, so use Diff to show them.
type FieldChange struct {
	Path, From, To string
}

// Changes returns the fields written by users that differ between two states of an object, sorted by path.
func Changes(from, to meta.Object) []FieldChange {
	a, b := flat(from), flat(to)
	shownA, shownB := a, b
	if mask.HasAddress(to.Key().Kind) { // changes end up in events, and in the logs of CI jobs
		shownA, shownB = flat(mask.Addresses(from)), flat(mask.Addresses(to))
	}
	both := maps.Clone(a)
	maps.Copy(both, b)
	var out []FieldChange
	for _, path := range slices.Sorted(maps.Keys(both)) {
		_, was := a[path]
		_, is := b[path]
		if was != is || a[path] != b[path] {
			c := FieldChange{Path: path, From: shownA[path], To: shownB[path]}
			if c.From != "" && !isPrivate(path, c.From) && isPrivate(path, c.To) { // the former value may still be the password
				c.From = "(hidden)"
			}
			out = append(out, c)
		}
	}
	return out
}

// isPrivate reports whether a value from flat is taken from a Secret, or a part of it.
func isPrivate(path, value string) bool {
	return v1.RefersToPrivate(value) || strings.Contains(path, ".env[") && strings.Contains(value, " of secret/")
}

// flat returns the leaves of spec, labels and annotations by path.
func flat(o meta.Object) map[string]string {
	out := map[string]string{}
	user := map[string]any{
		"metadata": map[string]any{"labels": o.Meta().Labels, "annotations": o.Meta().Annotations},
		"spec":     o.SpecOf(),
	}
	data, err := json.Marshal(user)
	var tree map[string]any
	if err == nil {
		dec := json.NewDecoder(bytes.NewReader(data))
		dec.UseNumber() // keep numbers exact
		err = dec.Decode(&tree)
	}
	if err != nil { // all kinds can be encoded; a test checks that
		panic(fmt.Sprintf("manifest: encode %s: %v", o.Key(), err))
	}
	switch o.(type) {
	case *v1.CustomResource, *v1.CustomResourceDefinition:
		exactLeaves(out, "spec", tree["spec"].(map[string]any))
		delete(tree, "spec")
	}
	leaves(out, "", tree)
	return out
}

// exactLeaves is leaves for fields whose meaning is not known. Every difference counts, such as that between 1 and "1",
// an empty map, or the order of a list.
func exactLeaves(out map[string]string, path string, fields map[string]any) {
	for name, value := range fields {
		at := path + "." + name
		if strings.ContainsAny(name, ".[") {
			at = fmt.Sprintf("%s[%q]", path, name)
		}
		inner, _ := value.(map[string]any)
		text, _ := value.(string)
		switch {
		case len(inner) > 0:
			exactLeaves(out, at, inner)
		case text != "" && !json.Valid([]byte(text)):
			out[at] = text
		default:
			out[at] = string(asJSON(value))
		}
	}
}

func leaves(out map[string]string, path string, v any) {
	switch v := v.(type) {
	case map[string]any:
		for k, x := range v {
			at := k
			if path != "" {
				at = path + "." + k
			}
			leaves(out, at, x)
		}
	case []any:
		listLeaves(out, path, v)
	case string:
		out[path] = v
	case nil:
	default:
		data, _ := json.Marshal(v) // a number or a boolean
		out[path] = string(data)
	}
}

// listLeaves adds a list of words as a whole. Items with a name, like variables, are identified by it instead of their index.
func listLeaves(out map[string]string, path string, items []any) {
	var words []string
	for i, item := range items {
		switch x := item.(type) {
		case map[string]any:
			name, ok := x["name"].(string)
			value, single := oneValue(x)
			switch {
			case ok && single:
				leaves(out, fmt.Sprintf("%s[%s]", path, name), value)
			default:
				leaves(out, fmt.Sprintf("%s[%d]", path, i), x)
			}
		default:
			words = append(words, string(asJSON(x)))
		}
	}
	if len(words) > 0 {
		out[path] = "[" + strings.Join(words, ", ") + "]"
	}
}

// oneValue returns the value of a named item if it can be said in a few words.
func oneValue(x map[string]any) (string, bool) {
	value, plain := x["value"].(string)
	secret, hidden := x["secret"].(string)
	digest, sealed := x["digest"].(string)
	switch {
	case hidden:
		return fmt.Sprintf("%v of secret/%s", x["key"], secret), true
	case sealed:
		size := x["size"]
		if size == nil {
			size = 0
		}
		return fmt.Sprintf("%v bytes, digest %s", size, digest), true
	}
	return value, plain && len(x) == 2
}
