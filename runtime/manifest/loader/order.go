package loader

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v4"

	"warren.io/warren/apis/meta"
)

// orders has the patched lists of Kubernetes manifests, each with the IDs of its items in the order of their arrival.
//
// kustomize puts the items of a patch first, and later operations count on that. Where the order means nothing,
// lists return to that of arrival in the end. It is part of the stored templates, so another would replace tasks, and
// run jobs again.
type orders map[*yaml.Node][]string

// moveToFront puts the items of a merged list in the order of kustomize.
func (o orders) moveToFront(list *yaml.Node, field string, patched []string) {
	now := itemIDs(list, field)
	present, known := positions(now), positions(o[list])
	o[list] = slices.DeleteFunc(o[list], func(id string) bool { return present[id] == 0 })
	o[list] = append(o[list], slices.DeleteFunc(now, func(id string) bool { return known[id] != 0 })...)
	sortItems(list, field, patched)
}

func (o orders) restore(y *layer) {
	for _, t := range y.texts {
		for _, p := range t.parts {
			for _, doc := range p.docs {
				o.restoreBelow(doc, "")
			}
		}
	}
}

func (o orders) restoreBelow(n *yaml.Node, field string) {
	if ids := o[n]; ids != nil {
		earlier := &yaml.Node{Kind: n.Kind, Content: slices.Clone(n.Content)}
		sortItems(earlier, field, ids)
		if meaningOf(earlier, field) == meaningOf(n, field) {
			n.Content = earlier.Content
		}
	}
	key := ""
	for _, child := range n.Content {
		o.restoreBelow(child, key)
		key = child.Value
	}
}

func itemIDs(list *yaml.Node, field string) (ids []string) {
	for _, item := range list.Content {
		ids = append(ids, itemID(item, field))
	}
	return ids
}

// positions returns the positions of IDs, counted from the end. They are negative, so an unknown ID sorts last.
func positions(ids []string) map[string]int {
	all := map[string]int{}
	for i, id := range ids {
		all[id] = i - len(ids)
	}
	return all
}

func sortItems(list *yaml.Node, field string, first []string) {
	at := positions(first)
	slices.SortStableFunc(list.Content, func(a, b *yaml.Node) int { return at[itemID(a, field)] - at[itemID(b, field)] })
}

var variableReference = meta.Pattern(`\$\(([^()]+)\)`)

// meaningOf returns the value of a field without what makes no difference to Kubernetes: quotes, empty values, and
// the order of keys and of most merged lists. Init containers run in order, and a variable sees only those before it.
func meaningOf(n *yaml.Node, field string) string {
	var items []string
	switch {
	case n.Kind == yaml.MappingNode:
		for pair := range slices.Chunk(n.Content, 2) {
			if value := meaningOf(pair[1], pair[0].Value); value != "" {
				items = append(items, strconv.Quote(pair[0].Value)+":"+value)
			}
		}
		slices.Sort(items)
	case n.Kind == yaml.SequenceNode:
		seen := map[string]int{}
		for _, item := range n.Content {
			name := scalar(item, "name")
			var sees []int
			if field == "env" {
				sees = append(sees, seen[name])
				for _, reference := range variableReference().FindAllStringSubmatch(scalar(item, "value"), -1) {
					sees = append(sees, seen[reference[1]])
				}
			}
			seen[name]++
			items = append(items, fmt.Sprint(meaningOf(item, ""), sees))
		}
		if mergeKeys[field] != nil && field != "initContainers" {
			slices.Sort(items)
		}
	case n.ShortTag() == "!!int": // after a JSON patch, kustomize writes the mode 0644 as 420
		if number, err := strconv.ParseInt(n.Value, 0, 64); err == nil {
			return strconv.Quote(strconv.FormatInt(number, 10))
		}
		return strconv.Quote(n.Value)
	case n.ShortTag() == "!!float": // and 1.0 as 1
		if number, err := strconv.ParseFloat(n.Value, 64); err == nil {
			return strconv.Quote(strconv.FormatFloat(number, 'f', -1, 64))
		}
		return strconv.Quote(n.Value)
	case n.ShortTag() != "!!null":
		return strconv.Quote(n.Value)
	}
	if len(items) == 0 {
		return ""
	}
	return "(" + strings.Join(items, ",") + ")"
}
