// Package openapi describes the HTTP API as an OpenAPI document. The routes are in routes.yaml, and the schemas are those
// that warrenctl schema prints. The version is 3.0, since many generators of clients do not read 3.1.
package openapi

import (
	_ "embed"
	"encoding/json"
	"maps"
	"net/http"
	"strings"
	"sync"

	"go.yaml.in/yaml/v4"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/api/customkinds"
)

//go:embed routes.yaml
var routesYAML []byte

// tree is a JSON object.
type tree = map[string]any

// builder holds the parts of a document as JSON, which takes a fraction of the memory of maps.
type builder struct {
	document, components tree
	kindRoutes           map[string]map[string]json.RawMessage // by path and method
	paths                map[string]json.RawMessage
	schemas              schemas
}

// builtIn is the document without declared kinds. It is made when it is first asked for, since most nodes never are.
var builtIn = sync.OnceValue(func() builder {
	var file struct {
		Document, Components, Schemas, Paths tree
		Kind                                 map[string]tree
	}
	if err := yaml.Unmarshal(routesYAML, &file); err != nil {
		panic(err)
	}
	file.Document["info"].(tree)["version"] = meta.Release
	b := builder{
		document: file.Document, components: file.Components, kindRoutes: map[string]map[string]json.RawMessage{},
		paths: encodeEach(file.Paths), schemas: schemas{byName: encodeEach(file.Schemas), names: map[digest]string{}},
	}
	for path, methods := range file.Kind {
		b.kindRoutes[path] = encodeEach(methods)
	}
	// Service comes first, so that the parts which other kinds share with it are named after it.
	b.addBuiltIn(v1.ServiceKind)
	for _, k := range v1.Kinds {
		if k != v1.ServiceKind && k != v1.CustomResourceKind {
			b.addBuiltIn(k)
		}
	}
	return b
})

// Document returns the document for the built-in kinds and some declared ones, to be encoded as JSON.
func Document(definitions []*v1.CustomResourceDefinition) map[string]any {
	b := builtIn()
	b.paths, b.schemas.byName = maps.Clone(b.paths), maps.Clone(b.schemas.byName)
	for _, d := range definitions {
		b.schemas.names = maps.Clone(builtIn().schemas.names) // the names of its parts must not depend on other declared kinds
		word := d.Spec.Plural
		if b.paths["/v1/"+word] != nil || b.paths["/v1/"+word+"/{name}"] != nil { // like logs
			word = d.Metadata.Name
		}
		b.addKind(d.Spec.KindName, word, customkinds.DocumentSchema(d), func(string, string) bool { return true })
	}
	document, components := maps.Clone(b.document), maps.Clone(b.components)
	document["paths"], document["components"], components["schemas"] = b.paths, components, b.schemas.byName
	return document
}

func (b builder) addBuiltIn(k *meta.Kind) {
	changes := k.UserWritable() || k.UserRequests
	allowed := map[string]bool{
		http.MethodGet: true, http.MethodPut: changes, http.MethodPatch: changes,
		http.MethodPost: k.UserWrites || k.UserRequests || isCreatable(k), http.MethodDelete: k.UserWrites || k.UserDeletes,
	}
	schema := meta.Schema(v1.Outline(k))["$defs"].(tree)[k.Name].(tree)
	b.addKind(k.Name, k.Plural, schema, func(method, path string) bool { return allowed[method] && !strings.HasSuffix(path, "/status") })
}

// isCreatable reports whether users may create some objects of a kind whose other objects the system creates.
func isCreatable(k *meta.Kind) bool {
	_, ok := k.New().SpecOf().(interface{ Creatable() bool })
	return ok
}

func (b builder) addKind(kind, plural string, schema tree, has func(method, path string) bool) {
	var generic tree // with []any in place of []string and the like
	decoder := json.NewDecoder(strings.NewReader(string(encode(schema))))
	decoder.UseNumber()
	_ = decoder.Decode(&generic)
	kind = b.schemas.add(kind, b.schemas.convert(kind, generic))
	list := b.schemas.add(kind+"List", tree{"type": "object", "required": []string{"revision", "items"}, "properties": tree{
		"revision": tree{"type": "integer", "format": "int64"}, "items": tree{"type": "array", "items": reference(kind)},
	}})
	names := strings.NewReplacer("$KIND", kind, "$LIST", list, "$PLURAL", plural)
	for path, all := range b.kindRoutes {
		methods := maps.Clone(all)
		maps.DeleteFunc(methods, func(method string, _ json.RawMessage) bool { return !has(strings.ToUpper(method), path) })
		if len(methods) > 0 {
			b.paths[names.Replace(path)] = json.RawMessage(names.Replace(string(encode(methods))))
		}
	}
}

func encode(value any) json.RawMessage {
	data, err := json.Marshal(value)
	if err != nil { // all values come from JSON or from the source
		panic(err)
	}
	return data
}

func encodeEach(all tree) map[string]json.RawMessage {
	out := map[string]json.RawMessage{}
	for name, value := range all {
		out[name] = encode(value)
	}
	return out
}
