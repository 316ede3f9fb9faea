package meta

import (
	"encoding/json"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"
)

// Field describes a field of the documents of a kind. Outline derives it from the Go types, so that explain, the schema and the
// decoder agree.
type Field struct {
	Name string // as in JSON; the kind for a whole document
	Path string // from the root of the document, like spec.env[].name; empty for the document
	Type string // for people: text, whole number, list of text
	// Doc is the comment in the Go source, Since the release that introduced the field.
	Doc, Since string
	// Default is the value after SetDefaults if the user left the field out, or "".
	Default    string
	Enum       []Choice // the allowed values, if they are listed
	Required   bool     // the user has to write it
	System     bool     // written by the system; what the user writes is ignored
	Fields     []*Field // of a struct, in the order of the API
	Item       *Field   // of a list or a map
	Map        bool     // Item is the value of any key
	typeSchema *TypeSchema
	jsonType   string         // the type in JSON
	bounds     map[string]any // further keywords of JSON Schema
}

// Choice is an allowed value.
type Choice struct{ Value, Doc string }

// List reports whether the field is a list.
func (f *Field) List() bool { return f.Item != nil && !f.Map }

// Field returns the field of that name, also within the items of a list, or nil.
func (f *Field) Field(name string) *Field {
	for _, x := range f.Fields {
		if x.Name == name {
			return x
		}
	}
	return nil
}

// statedDefault finds a default in the comment of a field, if it begins with a value: "Default 10m.", "Default Auto: a task ...".
var statedDefault = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`\bDefault:? ([0-9A-Z/].*?)[.:](?: |$)`) })

// EffectiveDefault returns the default of the field, or "". Unlike Default it includes those that are not stored in the object but
// applied where it is used, like those below spec.update, which only the comment has.
func (f *Field) EffectiveDefault() string {
	if m := statedDefault().FindStringSubmatch(f.Doc); m != nil && f.Default == "" && f.Item == nil && len(f.Fields) == 0 {
		return m[1]
	}
	return f.Default
}

// TypeSchema describes a type with its own JSON form: its name for people, and its JSON Schema.
type TypeSchema struct {
	Name   string
	Schema map[string]any
}

// TypeSchemer is a type with its own JSON form.
type TypeSchemer interface{ TypeSchema() TypeSchema }

// FirstRelease is the release of fields whose comment names none, and of versions without a number.
const FirstRelease = "0.1"

// Docs are the comments of the Go source, by "v1.ServiceSpec" for types, "v1.ServiceSpec.replicas" for fields and
// "v1.ServiceMode=Global" for the constants of a type.
type Docs map[string]string

// Outline describes the documents of a kind.
func Outline(k *Kind, docs Docs) *Field {
	o := k.New()
	o.SetDefaults()
	x := &outliner{docs: docs, keys: SortedKeys(docs), kind: k}
	v := reflect.ValueOf(o).Elem()
	root := &Field{Name: k.Name, Type: "a document", Since: FirstRelease, jsonType: "object"}
	root.Doc, root.Since = x.typeComment(reflect.TypeOf(o.SpecOf()).Elem(), strings.TrimSuffix(reflect.TypeOf(o.SpecOf()).Elem().Name(), "Spec"))
	root.Fields = x.fields(v.Type(), v, "")
	for _, f := range root.Fields {
		if f.Name == "metadata" || f.Name == "spec" && slices.ContainsFunc(f.Fields, func(x *Field) bool { return x.Required }) {
			f.Required = true
		}
	}
	root.inherit()
	return root
}

// OutlineOf describes documents like v, which are no resources. It has no comments.
func OutlineOf(name string, v any) *Field {
	x := &outliner{kind: &Kind{}}
	return &Field{Name: name, Type: "a document", Fields: x.fields(reflect.TypeOf(v), reflect.Value{}, "")}
}

// inherit sets Since of the fields below a newer field to its release.
func (f *Field) inherit() {
	below := f.Fields
	if f.Item != nil {
		below = append(slices.Clone(below), f.Item)
	}
	for _, x := range below {
		if isNewer(f.Since, x.Since) {
			x.Since = f.Since
		}
		x.inherit()
	}
}

type outliner struct {
	docs Docs
	keys []string // of docs, sorted
	kind *Kind
}

// typeKey returns the key of a type in Docs.
func typeKey(t reflect.Type) string {
	name, _, _ := strings.Cut(t.Name(), "[")
	return t.PkgPath()[strings.LastIndexByte(t.PkgPath(), '/')+1:] + "." + name
}

// typeComment returns the comment on the type of that name in the package of t.
func (x *outliner) typeComment(t reflect.Type, name string) (doc, since string) {
	pkg, _, _ := strings.Cut(typeKey(t), ".")
	return sinceOf(x.docs[pkg+"."+name])
}

// sinceOf cuts "Since 1.4." off a comment.
func sinceOf(doc string) (text, since string) {
	at := strings.LastIndex(doc, "Since ")
	if at < 0 || !strings.HasSuffix(doc, ".") || strings.Contains(doc[at+6:], " ") {
		return doc, FirstRelease
	}
	return strings.TrimSpace(doc[:at]), strings.TrimSuffix(doc[at+6:], ".")
}

// fields returns the fields of a struct type. v holds the defaults, and is invalid if there are none.
func (x *outliner) fields(t reflect.Type, v reflect.Value, path string) []*Field {
	var out []*Field
	bounds := map[string]map[string]any{}
	if own, ok := reflect.New(t).Interface().(Bounded); ok {
		bounds = own.Bounds()
	}
	for i := range t.NumField() {
		f := t.Field(i)
		name, options, _ := strings.Cut(f.Tag.Get("json"), ",")
		var inner reflect.Value
		if v.IsValid() {
			inner = v.Field(i)
		}
		switch {
		case f.Anonymous && name == "":
			out = append(out, x.fields(f.Type, inner, path)...)
		case f.IsExported() && name != "" && name != "-":
			field := x.field(name, f.Type, inner, joinPath(path, name))
			if doc := x.docs[typeKey(t)+"."+name]; doc != "" {
				field.Doc, field.Since = sinceOf(doc)
			}
			field.System = ignored[field.Path] || strings.HasPrefix(field.Path, "status") || !x.kind.UserWritable() && !strings.HasPrefix(field.Path, "metadata")
			field.bounds = bounds[name]
			// The tag is for fields that are always encoded, but that a manifest can leave out.
			optional := strings.Contains(options, "omit") || f.Tag.Get("manifest") == "optional" || strings.HasPrefix(field.Path, "status") || ignored[path]
			field.Required = !optional
			// As in JSON, a field hides the one of its name in an embedded struct.
			out = slices.DeleteFunc(out, func(hidden *Field) bool { return hidden.Name == name })
			out = append(out, field)
		}
	}
	return out
}

func (x *outliner) field(name string, t reflect.Type, v reflect.Value, path string) *Field {
	f := &Field{Name: name, Path: path, Since: FirstRelease}
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
		if v.IsValid() {
			v = v.Elem()
		}
	}
	x.describeType(f, t, v)
	if f.Default == "" && v.IsValid() && !v.IsZero() && len(f.Fields) == 0 {
		f.Default = defaultText(v.Interface())
	}
	return f
}

var timeType = reflect.TypeFor[time.Time]()

// describeType fills in what follows from the type.
func (x *outliner) describeType(f *Field, t reflect.Type, v reflect.Value) {
	if t.Name() != "" && strings.Contains(t.PkgPath(), "/") {
		f.Doc, f.Since = sinceOf(x.docs[typeKey(t)])
	}
	if own, ok := reflect.New(t).Interface().(TypeSchemer); ok {
		form := own.TypeSchema()
		f.typeSchema, f.Type = &form, form.Name
	}
	switch {
	case t == timeType:
		f.Type, f.jsonType = "time", "string"
	case t.Kind() == reflect.Struct:
		f.jsonType, f.Fields = "object", x.fields(t, v, f.Path)
		f.Type = or(f.Type, "map")
	case t.Kind() == reflect.Slice:
		f.jsonType, f.Item = "array", x.field("", t.Elem(), reflect.Value{}, f.Path+"[]")
		f.Type = or(f.Type, "list of "+f.Item.Type)
	case t.Kind() == reflect.Map:
		f.jsonType, f.Item, f.Map = "object", x.field("", t.Elem(), reflect.Value{}, f.Path+".*"), true
		f.Type = or(f.Type, "map of "+f.Item.Type)
	case t.Kind() == reflect.Bool:
		f.jsonType, f.Type = "boolean", or(f.Type, "true or false")
	case t.Kind() == reflect.String:
		f.jsonType, f.Type, f.Enum = "string", or(f.Type, "text"), x.choices(t)
	case t.Kind() == reflect.Float64:
		f.jsonType, f.Type = "number", or(f.Type, "number")
	default:
		f.jsonType, f.Type = "integer", or(f.Type, "whole number")
	}
}

func or(a, b string) string {
	if a != "" {
		return a
	}
	return b
}

// choices returns the constants of a string type.
func (x *outliner) choices(t reflect.Type) []Choice {
	prefix := typeKey(t) + "="
	var out []Choice
	first, _ := slices.BinarySearch(x.keys, prefix)
	for _, key := range x.keys[first:] {
		value, ok := strings.CutPrefix(key, prefix)
		if !ok {
			break
		}
		out = append(out, Choice{Value: value, Doc: x.docs[key]})
	}
	slices.SortStableFunc(out, func(a, b Choice) int { return strings.Compare(a.Doc, b.Doc) })
	for i := range out { // the number in front is the position in the source
		_, out[i].Doc, _ = strings.Cut(out[i].Doc, " ")
	}
	return out
}

// defaultText writes a default value as JSON, texts without quotes.
func defaultText(v any) string {
	data, err := json.Marshal(v)
	if err != nil {
		return ""
	}
	var s string
	if json.Unmarshal(data, &s) == nil {
		return s
	}
	return string(data)
}
