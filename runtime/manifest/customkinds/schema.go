package customkinds

import (
	"encoding/json"
	"errors"
	"fmt"
	"regexp/syntax"
	"slices"
	"strings"

	"github.com/santhosh-tekuri/jsonschema/v6"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// keywords are the part of JSON Schema that definitions may use. Without references and alternatives each value meets
// exactly one schema, so a check loads nothing, takes one pass, and knows which fields are misspelled.
var keywords = strings.Fields(`type description title examples default enum const
	properties required additionalProperties minProperties maxProperties items minItems maxItems uniqueItems
	minimum maximum exclusiveMinimum exclusiveMaximum multipleOf minLength maxLength pattern format`)

// formats are the values of format. The library would ignore one that it does not know.
var formats = strings.Fields("date date-time email hostname ipv4 ipv6 semver time uri uuid")

// substitutes say what to write in place of common keywords that are not supported.
var substitutes = map[string]string{
	"$ref":     "write the schema in its place, or use a YAML anchor",
	"$schema":  "leave it out; the version is always 2020-12",
	"nullable": `write a list of types, like [string, "null"]`,

	"x-kubernetes-preserve-unknown-fields": "write additionalProperties: true",
	"x-kubernetes-int-or-string":           "write type: [integer, string]",
}

// Limits of the work that one value can cause.
const (
	maxEnum         = 256
	maxPattern      = 500  // bytes
	maxInstructions = 2000 // of a compiled pattern, in which x{100} has a hundred
)

const schemaPath = "spec.schema"

// compile returns the schema of a definition, or nil and its mistakes.
func compile(d *v1.CustomResourceDefinition) (*jsonschema.Schema, []meta.Problem) {
	var p meta.Problems
	root := d.Spec.Schema.Map()
	if root["type"] != "object" {
		p.Add(schemaPath+".type", "must be object, since the schema describes a spec")
		return nil, p.List
	}
	restrict(&p, root, schemaPath)
	for i, c := range d.Spec.Columns {
		checkColumn(&p, root, c.Field, fmt.Sprintf("spec.columns[%d].field", i))
	}
	if p.Err() != nil {
		return nil, firstProblems(p.List)
	}
	schema, err := compileTree(root)
	if invalid, ok := errors.AsType[*jsonschema.SchemaValidationError](err); ok {
		err = invalid.Err
	}
	if err != nil {
		return nil, explain(err, location{path: schemaPath, value: root})
	}
	if checkDefaults(&p, schema, schemaPath, false); p.Err() != nil {
		return nil, firstProblems(p.List)
	}
	return schema, nil
}

func compileTree(root map[string]any) (*jsonschema.Schema, error) {
	const url = "urn:warren:schema"
	c := jsonschema.NewCompiler()
	c.DefaultDraft(jsonschema.Draft2020)
	c.UseLoader(jsonschema.SchemeURLLoader{}) // the default reads files
	c.AssertFormat()
	if err := c.AddResource(url, root); err != nil {
		return nil, err
	}
	return c.Compile(url)
}

// restrict reports what a schema may not use, and makes it refuse unknown fields unless it says otherwise.
// Keywords with a value of the wrong type are left to the compiler.
func restrict(p *meta.Problems, value any, at string) {
	schema, ok := value.(map[string]any)
	if !ok {
		p.Add(at, "must be a schema, like {type: string}")
		return
	}
	for _, keyword := range meta.SortedKeys(schema) {
		checkKeyword(p, keyword, schema[keyword], at+"."+keyword)
	}
	if schema["type"] == nil {
		p.Add(at+".type", "is required; use string, integer, number, boolean, array or object")
	}
	checkRanges(p, schema, at)
	properties, _ := schema["properties"].(map[string]any)
	for _, name := range meta.SortedKeys(properties) {
		restrict(p, properties[name], at+".properties."+name)
	}
	if items, ok := schema["items"]; ok {
		restrict(p, items, at+".items")
	}
	switch others := schema["additionalProperties"]; others {
	case true:
	case nil, false:
		schema["additionalProperties"] = false
		required, _ := schema["required"].([]any)
		for _, item := range required {
			if name, ok := item.(string); ok && properties[name] == nil {
				p.Add(at+".required", "%q is not among the properties, so no object would be valid", name)
			}
		}
	default:
		restrict(p, others, at+".additionalProperties")
	}
}

func checkKeyword(p *meta.Problems, keyword string, value any, at string) {
	text, _ := value.(string)
	list, _ := value.([]any)
	switch {
	case substitutes[keyword] != "":
		p.Add(at, "is not supported; %s", substitutes[keyword])
	case !slices.Contains(keywords, keyword):
		p.Add(at, "is not supported; %s", suggest(keyword, keywords))
	case keyword == "format" && !slices.Contains(formats, text):
		p.Add(at, "%q is not supported; %s", text, suggest(text, formats))
	case keyword == "enum" && len(list) > maxEnum:
		p.Add(at, "has %d values; at most %d are allowed", len(list), maxEnum)
	case keyword == "pattern":
		checkPattern(p, text, at)
	}
}

func checkPattern(p *meta.Problems, pattern, at string) {
	if len(pattern) > maxPattern {
		p.Add(at, "has %d bytes; at most %d are allowed", len(pattern), maxPattern)
		return
	}
	parsed, err := syntax.Parse(pattern, syntax.Perl)
	if err != nil {
		p.Add(at, "%v; the syntax is that of RE2", err)
		return
	}
	if program, err := syntax.Compile(parsed.Simplify()); err != nil || len(program.Inst) > maxInstructions {
		p.Add(at, "repeats too much; write * or +, and limit the length with maxLength")
	}
}

// ranges pairs each lower limit with an upper one.
var ranges = [][2]string{
	{"minimum", "maximum"}, {"minimum", "exclusiveMaximum"}, {"exclusiveMinimum", "maximum"}, {"exclusiveMinimum", "exclusiveMaximum"},
	{"minLength", "maxLength"}, {"minItems", "maxItems"}, {"minProperties", "maxProperties"},
}

func checkRanges(p *meta.Problems, schema map[string]any, at string) {
	number := func(keyword string) (float64, bool) {
		text, _ := schema[keyword].(json.Number)
		n, err := text.Float64()
		return n, err == nil
	}
	for _, r := range ranges {
		lower, upper := r[0], r[1]
		least, hasLeast := number(lower)
		most, hasMost := number(upper)
		if hasLeast && hasMost && least > most {
			p.Add(at+"."+lower, "is %v, above the %s of %v, so no value would be valid", schema[lower], upper, schema[upper])
		}
	}
}

// checkColumn reports a column for a field that no spec can have. The status has no schema.
func checkColumn(p *meta.Problems, schema map[string]any, field, at string) {
	path, ok := strings.CutPrefix(field, "spec.")
	if !ok {
		return
	}
	for name := range strings.SplitSeq(path, ".") {
		properties, _ := schema["properties"].(map[string]any)
		inner, ok := properties[name]
		if !ok {
			inner = schema["additionalProperties"]
		}
		if allowed, ok := inner.(bool); ok && !allowed {
			p.Add(at, "the schema has no field %q; %s", name, suggest(name, meta.SortedKeys(properties)))
			return
		}
		schema, _ = inner.(map[string]any)
	}
}
