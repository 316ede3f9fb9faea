package get

import (
	"cmp"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/jsonpath"
	"warren.io/warren/cmd/warrenctl/internal/resource"
)

// declaredOutline describes the documents of a declared kind.
func declaredOutline(d *v1.CustomResourceDefinition) *meta.Field {
	root := v1.Outline(resource.DeclaredKind(d))
	spec := root.Field("spec")
	*spec = *schemaField("spec", d.Spec.Schema.Map())
	spec.Required = slices.ContainsFunc(spec.Fields, func(f *meta.Field) bool { return f.Required })
	root.Doc = spec.Doc
	root.Field("apiVersion").Doc = "apiVersion is " + meta.CustomAPIVersion + "."
	root.Field("apiVersion").Default = meta.CustomAPIVersion
	root.Field("kind").Default = d.Spec.KindName
	root.Field("status").Doc = "Written by the kind's controller."
	return root
}

// typeNames has the words that explain uses for the types of JSON Schema.
var typeNames = map[string]string{
	"string": "text", "integer": "whole number", "number": "number", "boolean": "true or false", "object": "map", "array": "list",
}

// schemaField describes a field by its JSON Schema. It follows no references and no alternatives.
func schemaField(name string, schema map[string]any) *meta.Field {
	typeName, _ := schema["type"].(string)
	f := &meta.Field{Name: name, Type: cmp.Or(typeNames[typeName], "value")}
	f.Doc, _ = schema["description"].(string)
	if value, ok := schema["default"]; ok {
		f.Default = jsonpath.Text(value)
	}

	values, _ := schema["enum"].([]any)
	for _, value := range values {
		f.Enum = append(f.Enum, meta.Choice{Value: jsonpath.Text(value)})
	}

	properties, _ := schema["properties"].(map[string]any)
	required, _ := schema["required"].([]any)
	for _, property := range meta.SortedKeys(properties) {
		inner, _ := properties[property].(map[string]any)
		field := schemaField(property, inner)
		field.Required = slices.Contains(required, any(property)) && inner["default"] == nil
		f.Fields = append(f.Fields, field)
	}

	if item, ok := schema["items"].(map[string]any); ok {
		f.Item = schemaField("", item)
		f.Type = "list of " + f.Item.Type
	} else if item, ok := schema["additionalProperties"].(map[string]any); ok && len(f.Fields) == 0 {
		f.Item, f.Map = schemaField("", item), true
		f.Type = "map of " + f.Item.Type
	}
	if limits := schemaLimits(schema); len(limits) > 0 {
		f.Type += " (" + strings.Join(limits, ", ") + ")"
	}
	return f
}

// limitKeywords narrow the values of a type.
var limitKeywords = strings.Fields(`const minimum exclusiveMinimum maximum exclusiveMaximum multipleOf
	minLength maxLength pattern format minItems maxItems uniqueItems minProperties maxProperties`)

func schemaLimits(schema map[string]any) (limits []string) {
	for _, keyword := range limitKeywords {
		if value, ok := schema[keyword]; ok {
			limits = append(limits, keyword+" "+jsonpath.Text(value))
		}
	}
	return limits
}
