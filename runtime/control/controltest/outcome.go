package controltest

import (
	"encoding/json"
	"fmt"
	"strings"

	"sigs.k8s.io/yaml"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/store"
)

// outcome is the result of a reconcile.
type outcome struct {
	kinds  meta.Kinds
	snap   *control.Snapshot
	ops    []store.Op
	notes  []control.Event
	result control.Result
	err    error
}

// report is the format of out.yaml.
type report struct {
	Error   string                    `json:"error,omitempty"`
	After   string                    `json:"after,omitempty"`
	Created []any                     `json:"created,omitempty"`
	Changed map[string]map[string]any `json:"changed,omitempty"`
	Deleted []string                  `json:"deleted,omitempty"`
	Events  []string                  `json:"events,omitempty"`
	Host    any                       `json:"host,omitempty"`
}

func (d *outcome) String(host any) string {
	s := report{Host: host}
	if d.err != nil {
		s.Error = d.err.Error()
	}
	if d.result.After > 0 {
		s.After = d.result.After.String()
	}
	for _, op := range d.ops {
		old, had := d.snap.Get(op.Key)
		switch {
		case op.Verb == store.Delete:
			s.Deleted = append(s.Deleted, op.Key.String())
		case !had:
			s.Created = append(s.Created, d.plain(op.Object))
		default:
			meta.SetEntry(&s.Changed, op.Key.String(), fields(old, op.Object))
		}
	}
	for _, n := range d.notes {
		kind := v1.EventNormal
		if n.Warning {
			kind = v1.EventWarning
		}
		s.Events = append(s.Events, fmt.Sprintf("%s %s %s: %s", kind, n.About, n.Reason, n.Message))
	}
	data, err := yaml.Marshal(s)
	if err != nil {
		return err.Error()
	}
	return string(data)
}

// plain returns an object without the fields that all new objects have.
func (d *outcome) plain(o meta.Object) any {
	o = o.Clone()
	o.Meta().Generation = 0
	m := tree(o)
	delete(m, "apiVersion")
	delete(m["metadata"].(map[string]any), "created")
	if len(o.Key().Kind) > 0 && fmt.Sprint(m["status"]) == fmt.Sprint(tree(d.empty(o))["status"]) {
		delete(m, "status")
	}
	return m
}

func (d *outcome) empty(o meta.Object) meta.Object {
	k, _ := d.kinds.ByName(o.Key().Kind)
	return k.New()
}

// fields returns the new value of each changed field; null if it was removed.
func fields(old, new meta.Object) map[string]any {
	out, t := map[string]any{}, tree(new)
	for _, path := range meta.Diff(old, new) {
		if path == "metadata.generation" {
			continue
		}
		var v any = t
		for name := range strings.SplitSeq(path, ".") {
			m, _ := v.(map[string]any)
			v = m[name]
		}
		out[path] = v
	}
	return out
}

func tree(o meta.Object) map[string]any {
	var m map[string]any
	data, err := meta.Encode(o)
	if err == nil {
		err = json.Unmarshal(data, &m)
	}
	if err != nil {
		panic(err) // resources can always be encoded
	}
	return m
}
