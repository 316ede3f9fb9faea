// Package unfilled keeps a variable that nobody has filled in, such as ${PASSPHRASE}, from replacing a real value.
package unfilled

import (
	"bytes"
	"encoding/json"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

// Annotation lists the variables that an object means literally, with commas between them.
const Annotation = "manifests.warren.io/literal"

// variable matches a name in capitals anywhere, and any other name only as a whole value: within a text, other programs
// have variables of this form, too.
var variable = regexp.MustCompile(`^\$\{([A-Za-z_][\w.-]*)(?::-[^}]*)?\}$|\$\{([A-Z_][A-Z0-9_]*)(?::-[^}]*)?\}`)

// anyVariable also matches those of other programs, but not a password that happens to have these two characters.
var anyVariable = regexp.MustCompile(`\$\{[\w.-]+(?:[:#%/][^}]*)?\}`)

// expanding are the fields in which a shell or a regular expression gives ${NAME} its meaning.
var expanding = []string{"command", "args", "to", "replacement"}

// Before is what a field had before it got a variable.
type Before int

// The values of Before.
const (
	Nothing Before = iota
	RealValue
	// HiddenValue is a value of a Secret that the caller cannot read. It may have had the variable already.
	HiddenValue
)

// Use is a variable in a field that is not known to have had one.
type Use struct {
	Path, Name string
	// Key is set for a value of a Secret.
	Key    string
	Before Before
	// InFile is true in a text of several lines, which may be a script or a template. It is false if the variable has
	// taken the place of a value in a line of a Secret.
	InFile bool
}

// Destroys reports whether the variable certainly replaces a real value by mistake.
func (u Use) Destroys() bool { return u.Before == RealValue && !u.InFile }

// IsMissing reports whether the variable certainly stands for a value that its file has not got.
func (u Use) IsMissing() bool { return u.Before != HiddenValue && !u.InFile }

// Advice says how to fill the variable in, and how to insist on it.
func (u Use) Advice() string {
	return fmt.Sprintf("give it a value (--env-file, site each --list, or substitute in a GitSource), "+
		"or keep the text with the annotation %s: %s", Annotation, u.Name)
}

// Find returns the variables that writing an object would bring in. old is nil for a new object.
func Find(old, written meta.Object) []Use {
	f := finder{literal: strings.Split(strings.ReplaceAll(written.Meta().Annotations[Annotation], " ", ""), ",")}
	if secret, ok := written.(*v1.Secret); ok {
		f.secret(old, &secret.Spec)
		return f.uses
	}
	is := treeOf(written)
	_, isOfCompose := written.Meta().Annotations[v1.AnnotationCompose] // which has filled in all but the escaped ones
	if is == nil || isOfCompose || isUndo(old, written) {
		return nil
	}
	var was any
	if old != nil {
		data, _ := json.Marshal(old.SpecOf()) // it was stored like this
		_ = json.Unmarshal(data, &was)
	}
	f.walk("spec", was, is)
	return slices.DeleteFunc(f.uses, func(u Use) bool { return u.Before == Nothing && isForProgram(written, u) })
}

// isForProgram reports whether a new variable is most likely one that a task's program fills in: its task has another of
// that name, or the file was written for Kubernetes, which fills in none.
func isForProgram(o meta.Object, u Use) bool {
	if t := v1.TemplateOf(o); t != nil {
		for v := range t.AllEnv() {
			if v.Name == u.Name && !strings.Contains(v.Value, "${") {
				return true
			}
		}
	}
	return o.Meta().Annotations[v1.AnnotationKubernetes] != ""
}

// Declare says that a Secret means all its variables literally.
func Declare(s *v1.Secret) {
	var names []string
	for _, data := range s.Spec.Data.Values {
		names = append(names, namesIn(string(data))...)
	}
	for _, text := range s.Spec.StringData.Values {
		names = append(names, namesIn(text)...)
	}
	slices.Sort(names)
	s.Metadata.Annotate(Annotation, strings.Join(slices.Compact(names), ","))
}

func namesIn(text string) (names []string) {
	for _, found := range variable.FindAllStringSubmatch(strings.TrimSpace(text), -1) {
		names = append(names, found[1]+found[2])
	}
	return names
}

// isUndo reports whether a service goes back to a template that it has had.
func isUndo(old, written meta.Object) bool {
	undone := written.Meta().Annotations[v1.AnnotationUndone]
	return old != nil && undone != "" && undone != old.Meta().Annotations[v1.AnnotationUndone]
}

// treeOf returns a spec as plain JSON values, or nil if it has no variable.
func treeOf(o meta.Object) (tree any) {
	data, _ := json.Marshal(o.SpecOf()) // admission reports what cannot be encoded
	if bytes.Contains(data, []byte("${")) {
		_ = json.Unmarshal(data, &tree)
	}
	return tree
}

// Refuse returns the error for some uses in an object, or nil if there are none.
func Refuse(key meta.Key, uses []Use) error {
	if len(uses) == 0 {
		return nil
	}
	invalid := &store.InvalidError{Key: key}
	for _, u := range uses {
		if u.Before == Nothing {
			invalid.Add(u.Path, "the variable ${%s} is not set; %s", u.Name, u.Advice())
		} else {
			invalid.Add(u.Path, "the unfilled variable ${%s} would replace a real value; %s", u.Name, u.Advice())
		}
	}
	return invalid
}

// Guarded returns the variables in a text that could be refused. path is that of its field, in any format.
func Guarded(path, text string) (names []string) {
	field, _, _ := strings.Cut(path[strings.LastIndexByte(path, '.')+1:], "[")
	isUsersKey := strings.HasSuffix(strings.ToLower(path), "data."+field)
	text = strings.TrimSpace(text)
	isTemplate := strings.Contains(text, "\n") && !strings.Contains(path, "stringData.")
	if isTemplate || !isUsersKey && slices.Contains(expanding, field) {
		return nil
	}
	return namesIn(text)
}

type finder struct {
	literal []string
	uses    []Use
}

// add completes and notes a use, if a text has a variable and its predecessor had none.
func (f *finder) add(u Use, was, is string) {
	if !strings.Contains(is, "${") || anyVariable.MatchString(was) {
		return
	}
	if was != "" {
		u.Before = RealValue
	}
	isNewFile := was == "" && u.Before == Nothing && strings.HasSuffix(is, "\n")
	is = strings.TrimSpace(is)
	u.InFile = isNewFile && variable.FindString(is) != is || strings.Contains(is, "\n")
	if u.InFile && u.Key != "" {
		if lines := overwritingLines(was, is); f.hasUndeclared(lines) {
			is, u.InFile = lines, false
		}
	}
	for _, found := range variable.FindAllStringSubmatch(is, -1) {
		if u.Name = found[1] + found[2]; !slices.Contains(f.literal, u.Name) {
			f.uses = append(f.uses, u)
			return
		}
	}
}

func (f *finder) hasUndeclared(text string) bool {
	isUndeclared := func(found []string) bool { return !slices.Contains(f.literal, found[1]+found[2]) }
	return slices.ContainsFunc(variable.FindAllStringSubmatch(text, -1), isUndeclared)
}

// setting matches a line of a file with credentials or settings, and has its key.
var setting = regexp.MustCompile(`(?m)^[ \t]*(?:export )?"?([\w.-]+)"?[ \t]*[=:][ \t]*\S.*$`)

// overwritingLines returns the settings of a file that its earlier version has had, too.
func overwritingLines(was, is string) string {
	had := map[string]bool{}
	for _, line := range setting.FindAllStringSubmatch(was, -1) {
		had[line[1]] = true
	}
	var lines strings.Builder
	for _, line := range setting.FindAllStringSubmatch(is, -1) {
		if had[line[1]] {
			lines.WriteString(line[0] + "\n")
		}
	}
	return lines.String()
}

func (f *finder) secret(old meta.Object, written *v1.SecretSpec) {
	var values v1.Values
	var keys []v1.DataKey
	if secret, ok := old.(*v1.Secret); ok {
		values, _ = v1.ValuesOf(secret) // then they count as hidden
		keys = secret.Spec.Keys
	}
	add := func(field, key, text string) {
		u := Use{Path: "spec." + field + "." + key, Key: key}
		if slices.ContainsFunc(keys, func(k v1.DataKey) bool { return k.Name == key && k.Size > 0 }) {
			u.Before = HiddenValue
		}
		f.add(u, string(values[key]), text)
	}
	for _, key := range meta.SortedKeys(written.StringData.Values) {
		add("stringData", key, written.StringData.Values[key])
	}
	for _, key := range meta.SortedKeys(written.Data.Values) {
		add("data", key, string(written.Data.Values[key]))
	}
}

func (f *finder) walk(path string, was, is any) {
	switch is := is.(type) {
	case string:
		text, _ := was.(string)
		f.add(Use{Path: path}, text, is)
	case map[string]any:
		fields, _ := was.(map[string]any)
		for _, name := range meta.SortedKeys(is) {
			before := fields[name]
			if secret, _ := fields["secret"].(string); name == "value" && secret != "" {
				before = secret // the variable has had its value from there
			}
			hadPrivateValue := v1.RefersToPrivate(fmt.Sprint(before))
			if isUsersKey := path == "spec.data"; isUsersKey || hadPrivateValue || !slices.Contains(expanding, name) {
				f.walk(path+"."+name, before, is[name])
			}
		}
	case []any:
		items, _ := was.([]any)
		for i, item := range is {
			label, before := predecessor(items, item, i)
			f.walk(fmt.Sprintf("%s[%v]", path, label), before, item)
		}
	}
}

// predecessor returns the name or else the index of an item, and what an earlier list had there.
func predecessor(earlier []any, item any, index int) (label, before any) {
	nameOf := func(item any) string {
		fields, _ := item.(map[string]any)
		name, _ := fields["name"].(string)
		return name
	}
	label = index
	if name := nameOf(item); name != "" && !strings.Contains(name, "${") {
		label, index = name, slices.IndexFunc(earlier, func(x any) bool { return nameOf(x) == name })
	}
	hasMoved := func(x any) bool { return reflect.DeepEqual(x, item) }
	if index < 0 || index >= len(earlier) || slices.ContainsFunc(earlier, hasMoved) {
		return label, nil
	}
	return label, earlier[index]
}
