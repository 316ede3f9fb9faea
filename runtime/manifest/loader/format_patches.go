package loader

import (
	"maps"
	"slices"

	"go.yaml.in/yaml/v4"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest"
)

// Release 0.2.1 let the namespace of a target select objects that have none, and patched no generated objects. So a
// database may have been created with a password that its files do not give it.

// noteMisreadPatch notes the values that objects would have in that reading. It is called before the patch is applied.
func (l *loader) noteMisreadPatch(y *layer, to target, patch *yaml.Node) {
	if to == (target{}) {
		return
	}
	selects, _ := to.selector() // the caller has checked it
	anywhere := to
	anywhere.Namespace = ""
	selectsAnywhere, _ := anywhere.selector()
	found := false
	y.edit("", func(_ *text, _ *part, doc *yaml.Node) (*yaml.Node, bool) {
		switch id, history := identityOf(doc), l.state.history(doc); {
		case selects(history):
			found = true
		case id.namespace == "" && selectsAnywhere(history):
			found = true
			l.state.misreadings = append(l.state.misreadings, misreading{id, patchedValues(doc, patch)})
		}
		return doc, false
	})
	for _, g := range y.generated {
		if found && g.isSelected(selects) { // that release refused a patch that found nothing
			id := identity{kind: g.kind(), name: g.name}
			l.state.misreadings = append(l.state.misreadings, misreading{id, maps.Clone(g.values)})
		}
	}
}

// patchedValues returns the values and variables that a patch would change in a document.
func patchedValues(doc, patch *yaml.Node) v1.Values {
	patched, err := manifest.Expand(doc) // a copy
	if err != nil {
		return nil
	}
	before := namedValues(patched)
	if own, _ := manifest.Expand(patch); own.Kind == yaml.MappingNode {
		dropTarget(own)
		patched = mergerFor(doc).merge(patched, own, "")
	} else if applyOperations(patched, own) != nil {
		return nil
	}
	changed := v1.Values{}
	if patched != nil { // otherwise the patch deletes it
		for name, value := range namedValues(patched) {
			if value != before[name] {
				changed[name] = []byte(value)
			}
		}
	}
	return changed
}

// namedValues returns the values of a Secret or ConfigMap, or the variables of a workload.
func namedValues(n *yaml.Node) map[string]string {
	if slices.Contains([]string{"Secret", "ConfigMap"}, scalar(n, "kind")) {
		return dataOf(n)
	}
	all := map[string]string{}
	if env := manifest.Child(n, "env"); env != nil {
		for _, item := range env.Content {
			all[scalar(item, "name")] = scalar(item, "value")
		}
	}
	for _, child := range n.Content {
		maps.Copy(all, namedValues(child))
	}
	return all
}
