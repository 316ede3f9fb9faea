package trials

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// revert returns an object without the effects of a change. Fields that were changed later stay. It returns nil if there is nothing to
// undo.
func revert(c v1.TrialChange, now meta.Object) (meta.Object, error) {
	var trees [3]any
	for i, o := range []meta.Object{c.Was, c.Is, now} {
		text, err := json.Marshal(map[string]any{"labels": o.Meta().Labels, "annotations": o.Meta().Annotations, "spec": o.SpecOf()})
		if err == nil {
			dec := json.NewDecoder(bytes.NewReader(text))
			dec.UseNumber() // a float would round the large integers of a custom object
			err = dec.Decode(&trees[i])
		}
		if err != nil {
			return nil, err
		}
	}
	merged := merge(trees[0], trees[1], trees[2])
	text, err := json.Marshal(map[string]any{"apiVersion": "warren.io/v1", "kind": now.Key().Kind, "metadata": map[string]any{"name": now.Key().Name}, "spec": merged.(map[string]any)["spec"]})
	if err != nil {
		return nil, err
	}
	out, err := v1.Kinds.Decode(text)
	if err != nil {
		return nil, err
	}
	*out.Meta() = *now.Clone().Meta()
	out.Meta().Labels, out.Meta().Annotations = texts(merged, "labels"), texts(merged, "annotations")
	meta.CopyStatus(out, now)
	if svc, ok := out.(*v1.Service); ok {
		keepLaterMigrations(svc, c.Is.(*v1.Service), now.(*v1.Service))
	}
	if x, y := out.Meta(), now.Meta(); !meta.SpecChanged(out, now) && maps.Equal(x.Labels, y.Labels) && maps.Equal(x.Annotations, y.Annotations) {
		return nil, nil
	}
	return out, nil
}

// keepLaterMigrations brings no earlier job back into the dependsOn of a service if a later change has replaced the job
// of the trial. The service has that later version, and would wait for ever for a job that has been pruned.
func keepLaterMigrations(reverted, tried, now *v1.Service) {
	isReplaced := func(on v1.Dependency) bool { return on.Job != "" && !slices.Contains(now.Spec.DependsOn, on) }
	if slices.ContainsFunc(tried.Spec.DependsOn, isReplaced) {
		reverted.Spec.DependsOn = slices.DeleteFunc(reverted.Spec.DependsOn, isReplaced)
	}
}

func texts(tree any, field string) map[string]string {
	m, _ := tree.(map[string]any)[field].(map[string]any)
	if len(m) == 0 {
		return nil
	}
	out := map[string]string{}
	for k, v := range m {
		out[k], _ = v.(string)
	}
	return out
}

// merge returns the earlier value of each part that is still as the change left it, and the current value of all others. The parts
// of a list are its items, as far as they can be told apart.
func merge(was, is, now any) any {
	if reflect.DeepEqual(now, is) {
		return was
	}
	if list, ok := mergeLists(was, is, now); ok {
		return list
	}
	w, ok1 := was.(map[string]any)
	i, ok2 := is.(map[string]any)
	n, ok3 := now.(map[string]any)
	if !ok1 && was != nil || !ok2 || !ok3 {
		return now
	}
	out := map[string]any{}
	for _, m := range []map[string]any{w, i, n} {
		for k := range m {
			if v := merge(w[k], i[k], n[k]); v != nil {
				out[k] = v
			}
		}
	}
	if len(out) == 0 && was == nil {
		return nil
	}
	return out
}

// mergeLists is merge for lists. Items keep the order that they have now, and those that come back follow their earlier predecessor.
func mergeLists(was, is, now any) (merged any, ok bool) {
	var ids [3][]string
	var items [3]map[string]any
	for n, tree := range []any{was, is, now} {
		list, ok := tree.([]any)
		if !ok && (tree != nil || n == 2) {
			return nil, false
		}
		items[n] = map[string]any{}
		for _, item := range list {
			id := identify(item, ids[n])
			ids[n], items[n][id] = append(ids[n], id), item
		}
	}
	order := slices.Clone(ids[2])
	for n, id := range ids[0] {
		if !slices.Contains(order, id) && n == 0 {
			order = slices.Insert(order, 0, id)
		} else if !slices.Contains(order, id) {
			order = slices.Insert(order, slices.Index(order, ids[0][n-1])+1, id)
		}
	}
	var out []any
	for _, id := range order {
		if item := merge(items[0][id], items[1][id], items[2][id]); item != nil {
			out = append(out, item)
		}
	}
	if len(out) == 0 {
		return nil, true
	}
	return out, true
}

// identify returns what tells an item of a list from the others, which are given: the name of a variable, the path of a mount, a port,
// or the text itself.
func identify(item any, others []string) string {
	id := fmt.Sprint(item)
	if m, ok := item.(map[string]any); ok {
		for _, field := range []string{"name", "path", "port"} {
			if v, ok := m[field]; ok {
				id = fmt.Sprint(field, " ", v, " ", m["protocol"])
				break
			}
		}
	}
	for slices.Contains(others, id) {
		id += " again"
	}
	return id
}
