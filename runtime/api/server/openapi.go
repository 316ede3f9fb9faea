package server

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
	"warren.io/warren/runtime/manifest/customkinds"
)

// This file describes the HTTP API as an OpenAPI document. The routes are in routes.yaml, and the schemas are those
// that warrenctl schema prints. The version is 3.0, since many generators of clients do not read 3.1.

//go:embed routes.yaml
var routesYAML []byte

// jsonTree is a JSON object.
type jsonTree = map[string]any

// documentBuilder holds the parts of a document as JSON, which takes a fraction of the memory of maps.
type documentBuilder struct {
	document, components jsonTree
	kindRoutes           map[string]map[string]json.RawMessage // by path and method
	paths                map[string]json.RawMessage
	schemas              schemas
}

// builtIn is the document without declared kinds. It is made when it is first asked for, since most nodes never are.
var builtIn = sync.OnceValue(func() documentBuilder {
	var file struct {
		Document, Components, Schemas, Paths jsonTree
		Kind                                 map[string]jsonTree
	}
	if err := yaml.Unmarshal(routesYAML, &file); err != nil {
		panic(err)
	}
	file.Document["info"].(jsonTree)["version"] = meta.Release
	b := documentBuilder{
		document: file.Document, components: file.Components, kindRoutes: map[string]map[string]json.RawMessage{},
		paths: encodeEach(file.Paths), schemas: schemas{byName: encodeEach(file.Schemas), names: map[digestOfTree]string{}},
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

// openAPIDocument returns the document for the built-in kinds and some declared ones, to be encoded as JSON.
func openAPIDocument(definitions []*v1.CustomResourceDefinition) map[string]any {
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

func (b documentBuilder) addBuiltIn(k *meta.Kind) {
	changes := k.UserWritable() || k.UserRequests
	allowed := map[string]bool{
		http.MethodGet: true, http.MethodPut: changes, http.MethodPatch: changes,
		http.MethodPost: k.UserWrites || k.UserRequests || isCreatable(k), http.MethodDelete: k.UserWrites || k.UserDeletes,
	}
	schema := meta.Schema(v1.Outline(k))["$defs"].(jsonTree)[k.Name].(jsonTree)
	b.addKind(k.Name, k.Plural, schema, func(method, path string) bool { return allowed[method] && !strings.HasSuffix(path, "/status") })
}

// isCreatable reports whether users may create some objects of a kind whose other objects the system creates.
func isCreatable(k *meta.Kind) bool {
	_, ok := k.New().SpecOf().(interface{ Creatable() bool })
	return ok
}

func (b documentBuilder) addKind(kind, plural string, schema jsonTree, has func(method, path string) bool) {
	var generic jsonTree // with []any in place of []string and the like
	decoder := json.NewDecoder(strings.NewReader(string(encodeTree(schema))))
	decoder.UseNumber()
	_ = decoder.Decode(&generic)
	kind = b.schemas.add(kind, b.schemas.convert(kind, generic))
	list := b.schemas.add(kind+"List", jsonTree{"type": "object", "required": []string{"revision", "items"}, "properties": jsonTree{
		"revision": jsonTree{"type": "integer", "format": "int64"}, "items": jsonTree{"type": "array", "items": schemaReference(kind)},
	}})
	names := strings.NewReplacer("$KIND", kind, "$LIST", list, "$PLURAL", plural)
	for path, all := range b.kindRoutes {
		methods := maps.Clone(all)
		maps.DeleteFunc(methods, func(method string, _ json.RawMessage) bool { return !has(strings.ToUpper(method), path) })
		if len(methods) > 0 {
			b.paths[names.Replace(path)] = json.RawMessage(names.Replace(string(encodeTree(methods))))
		}
	}
}

func encodeTree(value any) json.RawMessage {
	data, err := json.Marshal(value)
	if err != nil { // all values come from JSON or from the source
		panic(err)
	}
	return data
}

func encodeEach(all jsonTree) map[string]json.RawMessage {
	out := map[string]json.RawMessage{}
	for name, value := range all {
		out[name] = encodeTree(value)
	}
	return out
}
