package release

import (
	"encoding/json"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"warren.io/warren/apis/meta"
	_ "warren.io/warren/apis/rpc" // registers the messages
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest"
)

// Manifests written for a release are still accepted.
func TestReleasedKinds(t *testing.T) {
	s := Surface{}
	for _, k := range v1.Kinds {
		s[k.Name] = append([]string{"plural " + k.Plural}, prefixed("short ", k.Short)...)
		text, err := json.Marshal(meta.Schema(v1.Outline(k)))
		if err != nil {
			t.Fatal(err)
		}
		var document struct {
			Defs map[string]schema `json:"$defs"`
		}
		if err := json.Unmarshal(text, &document); err != nil {
			t.Fatal(err)
		}
		document.Defs[k.Name].addTo(s, k.Name)
	}
	Check(t, "kinds", s)
}

func prefixed(prefix string, all []string) []string {
	var out []string
	for _, x := range all {
		out = append(out, prefix+x)
	}
	return out
}

// schema is the part of a JSON Schema that says what may be written.
type schema struct {
	Type       any
	AnyOf      []schema
	Enum       []any
	Default    any
	Required   []string
	Properties map[string]schema
	Items      *schema
	Values     json.RawMessage `json:"additionalProperties"`
	ReadOnly   bool            // users do not write it
}

// types returns the JSON types that a value may have.
func (x schema) types() []string {
	var out []string
	switch t := x.Type.(type) {
	case string:
		out = append(out, t)
	case []any:
		for _, one := range t {
			out = append(out, fmt.Sprint(one))
		}
	}
	for _, one := range x.AnyOf {
		out = append(out, one.types()...)
	}
	slices.Sort(out)
	return slices.Compact(out)
}

func (x schema) addTo(s Surface, path string) {
	for _, name := range meta.SortedKeys(x.Properties) {
		f := x.Properties[name]
		f.ReadOnly = f.ReadOnly || x.ReadOnly
		s[path] = append(s[path], prefixed(name+" ", f.types())...)
		if f.Default != nil {
			value, _ := json.Marshal(f.Default) // it was decoded from JSON
			s[path] = append(s[path], name+"="+strings.ReplaceAll(string(value), ",", " "))
		}
		if _, again := s[name]; name != "metadata" {
			f.addTo(s, path+"."+name)
		} else if !again { // all kinds have the same
			f.addTo(s, name)
		}
	}
	if !x.ReadOnly {
		s[path] = append(s[path], prefixed("!", x.Required)...)
	}
	for _, value := range x.Enum {
		s[path] = append(s[path], fmt.Sprintf("may be %v", value))
	}
	if x.Items != nil {
		x.Items.ReadOnly = x.ReadOnly
		s[path+"[]"] = append(s[path+"[]"], x.Items.types()...)
		x.Items.addTo(s, path+"[]")
	}
	var values schema
	if len(x.AnyOf) == 0 && json.Unmarshal(x.Values, &values) == nil {
		s[path+".*"] = append(s[path+".*"], values.types()...)
		values.addTo(s, path+".*")
	}
	if len(s[path]) == 0 {
		delete(s, path)
	}
}

// Manifests of a release still mean the same: a template with another hash would replace all tasks at an upgrade.
func TestReleasedManifests(t *testing.T) {
	for _, release := range all(t) {
		t.Run(release, func(t *testing.T) {
			t.Chdir(filepath.Join("testdata", release))
			var docs []manifest.Document
			err := filepath.WalkDir("manifests", func(dir string, entry fs.DirEntry, err error) error {
				if err != nil || !entry.IsDir() {
					return err
				}
				more, err := manifest.Reader{}.Read(dir) // by itself, since two folders may use the same name
				docs = append(docs, more...)
				return err
			})
			if err != nil {
				t.Fatal(err)
			}
			s := Surface{}
			for _, d := range docs {
				if service, ok := d.Object.(*v1.Service); ok {
					s[d.File+" "+d.Object.Key().String()] = []string{v1.TemplateHash(service)}
				}
			}
			check(t, release, "hashes of templates", s)
		})
	}
}

// Programs generated from a release's proto files work with this server, and the other way round.
func TestReleasedMessages(t *testing.T) {
	s := Surface{}
	protoregistry.GlobalFiles.RangeFilesByPackage("warren.v1", func(f protoreflect.FileDescriptor) bool {
		for i := range f.Services().Len() {
			service := f.Services().Get(i)
			for j := range service.Methods().Len() {
				m := service.Methods().Get(j)
				name := string(service.FullName()) + "/" + string(m.Name())
				s[name] = []string{"takes " + streamed(m.IsStreamingClient(), m.Input()), "returns " + streamed(m.IsStreamingServer(), m.Output())}
			}
		}
		messages(s, f.Messages())
		enums(s, f.Enums())
		return true
	})
	Check(t, "messages", s)
}

func streamed(many bool, m protoreflect.MessageDescriptor) string {
	if many {
		return "stream " + string(m.Name())
	}
	return string(m.Name())
}

func messages(s Surface, all protoreflect.MessageDescriptors) {
	for i := range all.Len() {
		m := all.Get(i)
		name := string(m.FullName())
		s[name] = nil
		for j := range m.Fields().Len() {
			f := m.Fields().Get(j)
			kind := f.Kind().String()
			if f.Message() != nil {
				kind = string(f.Message().Name())
			} else if f.Enum() != nil {
				kind = string(f.Enum().Name())
			}
			if f.IsList() {
				kind = "repeated " + kind
			}
			s[name] = append(s[name], fmt.Sprintf("%s %s=%d", kind, f.Name(), f.Number()))
		}
		messages(s, m.Messages())
		enums(s, m.Enums())
	}
}

func enums(s Surface, all protoreflect.EnumDescriptors) {
	for i := range all.Len() {
		e := all.Get(i)
		for j := range e.Values().Len() {
			v := e.Values().Get(j)
			s[string(e.FullName())] = append(s[string(e.FullName())], fmt.Sprintf("%s=%d", v.Name(), v.Number()))
		}
	}
}

func TestBroken(t *testing.T) {
	was := parseReleased("# about\n\n[verbs]\nget: --output string, --watch bool, !--all\nls:\n")["verbs"]
	for _, x := range []struct {
		now  Surface
		want string
	}{
		{Surface{"get": {"--watch bool", "--output string", "--more int"}, "ls": nil, "new": {"!--must"}}, ""},
		{Surface{"get": {"--watch bool", "--output string"}}, "ls is gone"},
		{Surface{"get": {"--watch string", "--output string"}, "ls": nil}, `get: "--watch bool" is gone`},
		{Surface{"get": {"--watch bool", "--output string", "!--all", "!--more"}, "ls": nil}, `get: "!--more" is a new demand`},
	} {
		if got := strings.Join(was.missing(x.now), "; "); got != x.want {
			t.Errorf("%v: %q, want %q", x.now, got, x.want)
		}
	}
}
