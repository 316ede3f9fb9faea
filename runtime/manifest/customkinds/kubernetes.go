package customkinds

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// maxTranslatedSize leaves a definition room for its names, columns, labels and annotations.
const maxTranslatedSize = maxDefinitionSize - 3<<10

// Losses has the fields of a spec that have lost something in a translation, by what they have lost.
type Losses map[string][]string

// Translate returns the schema of a definition for the OpenAPI schema that a Kubernetes definition has for its spec.
// To make a large one fit, it shortens the descriptions, then drops them, and then leaves deep fields unchecked.
func Translate(source map[string]any) (schema v1.JSONObject, lost Losses) {
	const deepest = 14 // each level of a spec takes two of the 32 that a schema may have
	tries := []translator{{depth: deepest}, {depth: deepest, descriptions: firstSentences}}
	for depth := deepest; depth >= 0; depth-- {
		tries = append(tries, translator{depth: depth, descriptions: noDescriptions})
	}
	for _, t := range tries {
		t.lost = Losses{}
		data, err := json.Marshal(t.schema(source, "spec", 0, false))
		if lost = t.lost; err == nil && len(data) <= maxTranslatedSize && json.Unmarshal(data, &schema) == nil {
			break
		}
	}
	return schema, lost
}

// descriptions says how much of them a translation keeps.
type descriptions int

const (
	wholeDescriptions descriptions = iota
	firstSentences
	noDescriptions
)

type translator struct {
	depth        int // of the deepest fields that are checked
	descriptions descriptions
	lost         Losses
}

// forSize ends the losses that make a schema fit.
var forSize = fmt.Sprintf(", since a definition has at most %d KiB", maxDefinitionSize>>10)

func (t translator) lose(at, format string, args ...any) {
	what := fmt.Sprintf(format, args...)
	t.lost[what] = append(t.lost[what], at)
}

// schema translates the schema of a field. What is malformed stays as it is, for Validate to report.
func (t translator) schema(value any, at string, depth int, isProperty bool) any {
	in, ok := value.(map[string]any)
	if !ok {
		return value
	}
	out := map[string]any{}
	for _, keyword := range meta.SortedKeys(in) {
		if keyword == "default" && !isProperty {
			t.lose(at, "default is dropped, since only a named field can have one")
		} else if in[keyword] != nil {
			t.keyword(in, out, keyword, at)
		}
	}
	if in["x-kubernetes-preserve-unknown-fields"] == true && in["additionalProperties"] == nil {
		out["additionalProperties"] = true
	}
	if in["x-kubernetes-embedded-resource"] == true { // apiVersion, kind and metadata need not be listed
		out["additionalProperties"] = true
	}
	setType(in, out)
	t.children(out, at, depth)
	return out
}

// keyword translates a keyword that does not depend on the fields below it.
func (t translator) keyword(in, out map[string]any, keyword, at string) {
	switch value := in[keyword]; keyword {
	case "nullable", "x-kubernetes-int-or-string", "x-kubernetes-preserve-unknown-fields", "x-kubernetes-embedded-resource":
	case "x-kubernetes-list-map-keys": // it goes with the list type map
	case "x-kubernetes-map-type": // it says only who owns which field in a server-side apply
	case "x-kubernetes-list-type":
		if value == "set" || value == "map" {
			out["uniqueItems"] = true
		}
		if value == "map" {
			t.lose(at, "x-kubernetes-list-map-keys is dropped, so items must differ but may share a key")
		}
	case "x-kubernetes-validations":
		t.lose(at, "x-kubernetes-validations is dropped, so its rules are not checked")
	case "description":
		t.describe(out, value, at)
	case "example":
		out["examples"] = []any{value}
	case "minimum", "maximum": // in OpenAPI 3.0 a flag makes them exclusive
		if exclusive := "exclusiveM" + keyword[1:]; in[exclusive] == true {
			keyword = exclusive
		}
		out[keyword] = value
	case "exclusiveMinimum", "exclusiveMaximum":
		if _, isFlag := value.(bool); !isFlag {
			out[keyword] = value
		}
	case "allOf", "anyOf", "oneOf", "not", "externalDocs":
		if keyword != "anyOf" || in["x-kubernetes-int-or-string"] != true {
			t.lose(at, "%s is dropped", keyword)
		}
	case "format", "enum", "pattern":
		var p meta.Problems
		if checkKeyword(&p, keyword, value, at); p.Err() == nil {
			out[keyword] = value
		} else if keyword == "format" {
			t.lose(at, "the format %v is dropped", value)
		} else {
			t.lose(at, "%s is dropped: %s", keyword, p.List[0].Reason)
		}
	default:
		out[keyword] = value
	}
}

func (t translator) describe(out map[string]any, value any, at string) {
	text, isText := value.(string)
	first, _, hasMore := strings.Cut(strings.Join(strings.Fields(text), " "), ". ")
	switch {
	case t.descriptions == noDescriptions:
		t.lose(at, "the description is dropped%s", forSize)
	case t.descriptions == firstSentences && isText && hasMore:
		t.lose(at, "the description is cut to its first sentence%s", forSize)
		out["description"] = first + "."
	default:
		out["description"] = value
	}
}

// setType writes as a list of types what OpenAPI has other keywords for.
func setType(in, out map[string]any) {
	var types []any
	switch {
	case in["x-kubernetes-int-or-string"] == true:
		types = []any{"integer", "string"}
	case in["type"] != nil:
		types = []any{in["type"]}
	case in["x-kubernetes-preserve-unknown-fields"] == true || len(in) == 0:
		types, out["additionalProperties"] = []any{"object", "array", "string", "number", "boolean"}, true
	default:
		return
	}
	if in["nullable"] == true {
		types = append(types, "null")
		if values, ok := out["enum"].([]any); ok && !slices.Contains(values, nil) {
			out["enum"] = append(slices.Clone(values), nil)
		}
	}
	if out["type"] = types; len(types) == 1 {
		out["type"] = types[0]
	}
}

// children translates the schemas below one, or leaves them unchecked if they are too deep.
func (t translator) children(out map[string]any, at string, depth int) {
	properties, _ := out["properties"].(map[string]any)
	others, _ := out["additionalProperties"].(map[string]any)
	if depth >= t.depth && (len(properties) > 0 || others != nil) {
		t.lose(at, "the fields below it are not checked and get no defaults%s", forSize)
		delete(out, "properties")
		delete(out, "required")
		out["additionalProperties"] = true
		return
	}
	properties = maps.Clone(properties)
	for _, name := range meta.SortedKeys(properties) {
		properties[name], out["properties"] = t.schema(properties[name], at+"."+name, depth+1, true), properties
	}
	if others != nil {
		out["additionalProperties"] = t.schema(others, at+".*", depth+1, false)
	}
	if items := out["items"]; items != nil {
		out["items"] = t.schema(items, at+"[]", depth, false)
	}
}
