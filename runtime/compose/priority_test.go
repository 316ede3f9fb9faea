package compose_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"warren.io/warren/runtime/compose"
	"warren.io/warren/runtime/manifest"
)

func TestPriority(t *testing.T) {
	for keys, want := range map[string]string{
		"x-warren: {priority: 10}":            `"priority":10`,
		"x-warren: {priority: '${RANK:--5}'}": `"priority":-5`,
		"x-warren: {priority: high}":          "x-warren.priority: is not a whole number",
		"x-warren: {priority: 1.5}":           "x-warren.priority: is not a whole number",
		"x-warren: {priority: 1000000001}":    "x-warren.priority: is not a whole number",
		"x-warren: {prio: 1}":                 "the only key is priority",
		"x-warren: 10":                        "the only key is priority",
	} {
		text := fmt.Appendf(nil, "name: shop\nservices: {till: {image: a, %s}}", keys)
		p, err := compose.Load(t.Context(), []manifest.Text{{Name: "stdin", Data: text}}, compose.Options{})
		got := fmt.Sprint(err)
		if err == nil {
			data, _ := json.Marshal(p.Objects)
			got = fmt.Sprint(string(data), p.Warnings)
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s gives %s, want %s in it", keys, got, want)
		}
	}
}
