package customkinds

import (
	"slices"
	"sync"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// envelope describes what the documents of all declared kinds share.
var envelope = sync.OnceValue(func() *meta.Field {
	root := v1.Outline(v1.CustomResourceKind)
	status := root.Field("status")
	*status = *v1.Outline(v1.ServiceKind).Field("status") // for its type, and the fields that every status has
	status.Doc = "Written by the kind's controller."
	status.Fields = []*meta.Field{status.Field("observedGeneration"), status.Field("conditions")}
	status.Field("conditions").Doc = "The condition Ready decides the health of the object."
	return root
})

// DocumentSchema returns the JSON Schema of whole objects of a declared kind, as people write them.
func DocumentSchema(d *v1.CustomResourceDefinition) map[string]any {
	document := meta.Schema(envelope())["$defs"].(map[string]any)[v1.CustomResourceKind.Name].(map[string]any)
	properties, spec := document["properties"].(map[string]any), d.Spec.Schema.Map()
	restrict(&meta.Problems{}, spec, schemaPath) // a stored definition has no mistakes
	relaxRequired(spec)
	properties["apiVersion"] = map[string]any{"type": "string", "const": meta.CustomAPIVersion}
	properties["kind"] = map[string]any{"type": "string", "const": d.Spec.KindName}
	properties["spec"] = spec
	properties["status"].(map[string]any)["additionalProperties"] = true
	delete(document, "description")
	document["required"] = []string{"apiVersion", "kind", "metadata"}
	if required, _ := spec["required"].([]any); len(required) > 0 {
		document["required"] = []string{"apiVersion", "kind", "metadata", "spec"}
	}
	return document
}

// relaxRequired makes the fields with a default optional, since other programs check a document without its defaults.
func relaxRequired(value any) {
	schema, ok := value.(map[string]any)
	if !ok {
		return
	}
	properties, _ := schema["properties"].(map[string]any)
	if required, ok := schema["required"].([]any); ok {
		schema["required"] = slices.DeleteFunc(required, func(item any) bool {
			name, _ := item.(string)
			property, _ := properties[name].(map[string]any)
			return property["default"] != nil
		})
	}
	for _, property := range properties {
		relaxRequired(property)
	}
	relaxRequired(schema["items"])
	relaxRequired(schema["additionalProperties"])
}
