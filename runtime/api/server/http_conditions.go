package server

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/manifest"
)

// conditionFields are those of meta.Condition.
var conditionFields = []string{"type", "status", "reason", "message", "transitionTime"}

// conditionHints are for the fields that conditions have in Kubernetes.
var conditionHints = map[string]string{
	"lastTransitionTime": "write transitionTime",
	"observedGeneration": "write status.observedGeneration, next to the conditions",
}

// checkConditionFields reports the fields of an object's conditions that decoding would drop. The rest of a custom
// status keeps any field.
func checkConditionFields(p *meta.Problems, object []byte) {
	var o struct {
		Status struct {
			Conditions []map[string]json.RawMessage `json:"conditions"`
		} `json:"status"`
	}
	_ = json.Unmarshal(object, &o) // decoding reports wrong types
	for i, condition := range o.Status.Conditions {
		for _, name := range meta.SortedKeys(condition) {
			if slices.Contains(conditionFields, name) || len(p.List) >= manifest.MaxShown {
				continue
			}
			hint, ok := conditionHints[name]
			if !ok {
				hint = "use one of " + strings.Join(conditionFields, ", ")
			}
			p.Add(fmt.Sprintf("status.conditions[%d].%.80s", i, name), "unknown field; %s", hint)
		}
	}
}
