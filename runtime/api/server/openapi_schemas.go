package server

import (
	"crypto/sha256"
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"strings"

	"warren.io/warren/apis/meta"
)

type digestOfTree = [sha256.Size]byte

// schemas are the named schemas of a document. Generators make a type of each, and equal ones share their name.
type schemas struct {
	byName map[string]json.RawMessage
	names  map[digestOfTree]string
}

// add returns the name of a schema, which has a number if the wanted one is taken.
func (s schemas) add(wanted string, schema jsonTree) string {
	data := encodeTree(schema)
	sum := sha256.Sum256(data)
	if name, ok := s.names[sum]; ok {
		return name
	}
	name := wanted
	for i := 2; s.byName[name] != nil; i++ {
		name = wanted + strconv.Itoa(i)
	}
	s.byName[name], s.names[sum] = data, name
	return name
}

func schemaReference(name string) jsonTree { return jsonTree{"$ref": "#/components/schemas/" + name} }

// sameKeywords mean in OpenAPI 3.0 what they do in JSON Schema. readOnly is left out, since clients would not send
// metadata.revision or a status then.
var sameKeywords = strings.Fields(`description title default enum format pattern required multipleOf minimum maximum
	minLength maxLength minItems maxItems uniqueItems minProperties maxProperties`)

// convert turns a JSON Schema into one of OpenAPI 3.0, and names its parts after it. What 3.0 cannot say is left to the server.
func (s schemas) convert(name string, in jsonTree) jsonTree {
	in = withoutConstants(in)
	out := jsonTree{}
	for _, keyword := range sameKeywords {
		if value, ok := in[keyword]; ok {
			out[keyword] = value
		}
	}
	if value, ok := in["const"]; ok {
		out["enum"] = []any{value}
	}
	if required, _ := in["required"].([]any); len(required) == 0 {
		delete(out, "required")
	}
	// exclusiveMinimum is a flag in OpenAPI 3.0 and a number in JSON Schema, so Ajv would refuse it.
	var excluded []any
	for _, limit := range [][2]string{{"exclusiveMinimum", "minimum"}, {"exclusiveMaximum", "maximum"}} {
		if value, ok := in[limit[0]]; ok {
			out[limit[1]], excluded = value, append(excluded, value)
			out["not"] = jsonTree{"enum": excluded}
		}
	}
	if properties, _ := in["properties"].(jsonTree); len(properties) > 0 {
		parts := jsonTree{}
		for _, field := range meta.SortedKeys(properties) {
			parts[field] = s.part(name+camelCase(field), properties[field])
		}
		out["properties"] = parts
	}
	if items, ok := in["items"]; ok {
		out["items"] = s.part(name+"Item", items)
	}
	if others, ok := in["additionalProperties"]; ok && (others != false || in["type"] == "object") {
		out["additionalProperties"] = s.part(name+"Value", others)
	}
	if alternatives, ok := in["anyOf"].([]any); ok {
		var parts []any
		for i, alternative := range alternatives {
			parts = append(parts, s.part(name+"Form"+strconv.Itoa(i+1), alternative))
		}
		out["anyOf"] = parts
	}
	setType(out, in["type"])
	return out
}

// part converts a schema within another. Structs and unions get a name, since generators make poor types of nameless ones.
func (s schemas) part(name string, value any) any {
	in, ok := value.(jsonTree)
	if !ok {
		return value
	}
	out := s.convert(name, in)
	if out["properties"] == nil && out["anyOf"] == nil {
		return out
	}
	return schemaReference(s.add(name, out))
}

// withoutConstants drops an alternative such as the number 0 for a duration, for which clients would need a union.
func withoutConstants(in jsonTree) jsonTree {
	alternatives, _ := in["anyOf"].([]any)
	if len(alternatives) != 2 || alternatives[1].(jsonTree)["const"] == nil {
		return in
	}
	out := maps.Clone(in)
	delete(out, "anyOf")
	maps.Copy(out, alternatives[0].(jsonTree))
	return out
}

// setType writes a type or a list of types as OpenAPI 3.0 does, where the others are alternatives and null is a flag of each.
// The flag is not allowed without a type.
func setType(out jsonTree, written any) {
	types, isList := written.([]any)
	if !isList && written != nil {
		types = []any{written}
	}
	isNullable := slices.Contains(types, "null")
	types = slices.DeleteFunc(slices.Clone(types), func(t any) bool { return t == "null" })
	set := func(schema jsonTree, t any) jsonTree {
		if schema["type"] = t; isNullable {
			schema["nullable"] = true
		}
		return schema
	}
	switch {
	case len(types) == 1:
		set(out, types[0])
		if types[0] == "array" && out["items"] == nil {
			out["items"] = jsonTree{}
		}
		if types[0] == "integer" && out["format"] == nil { // many generators would take 32 bits
			out["format"] = "int64"
		}
	case slices.Contains(types, "object") || slices.Contains(types, "array"): // it takes any value
		delete(out, "additionalProperties")
	case len(types) > 1:
		var alternatives []any
		for _, t := range types {
			alternatives = append(alternatives, set(jsonTree{}, t))
		}
		out["anyOf"] = alternatives
	}
}

var wordPattern = meta.Pattern(`[A-Za-z0-9]+`)

func camelCase(field string) (name string) {
	for _, word := range wordPattern().FindAllString(field, -1) {
		name += strings.ToUpper(word[:1]) + word[1:]
	}
	return name
}
