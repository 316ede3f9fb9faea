package arch

import (
	"flag"
	"go/ast"
	"go/types"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "add new formats to "+formatsFile)

const formatsFile = "testdata/formats.txt"

// notStored are the packages whose JSON is only exchanged with other programs.
var notStored = []string{
	"runtime/node/check", "runtime/compose", "runtime/control", "runtime/manifest", "runtime/api/server", "runtime/addons/alerts",
}

var (
	formatConstant = regexp.MustCompile(`^(?i:format|formatVersion|\w*magic)$`)
	// A minor release of these may migrate its files: etcd's storage and cluster version, containerd's schema.
	storageModule = regexp.MustCompile(
		`(go\.etcd\.io/(?:etcd/server/v\d+|bbolt)|github\.com/containerd/containerd/v\d+) (v\d+\.\d+)`)
)

// formats has the parts of each format, by its name.
type formats map[string][]string

// TestStoredFormats fails if a change may store something that no "Since" in a comment accounts for.
func TestStoredFormats(t *testing.T) {
	now := currentFormats(t)
	text, err := os.ReadFile(formatsFile)
	if err != nil {
		t.Fatal(err)
	}
	lines := slices.Collect(strings.Lines(string(text)))
	for _, recorded := range lines {
		name, _, _ := strings.Cut(recorded, ": ")
		if got := now.line(name); got != recorded {
			t.Errorf("a stored format has changed:\nwas %snow %sCan a node still go back? "+
				`Follow "Keep the way back open" in hack/guide/releasing.md, then edit %s.`, recorded, got, formatsFile)
		}
		delete(now, name)
	}
	if !*update {
		return // an earlier release does not read what is altogether new
	}
	for name := range now {
		lines = append(lines, now.line(name))
	}
	slices.Sort(lines)
	if err := os.WriteFile(formatsFile, []byte(strings.Join(lines, "")), 0o644); err != nil {
		t.Fatal(err)
	}
}

func (all formats) line(name string) string {
	return name + ": " + strings.Join(slices.Sorted(slices.Values(all[name])), ", ") + "\n"
}

func (all formats) add(name, part string) { all[name] = append(all[name], part) }

func currentFormats(t *testing.T) formats {
	t.Helper()
	tree, err := Load(os.DirFS("../.."))
	if err != nil {
		t.Fatal(err)
	}
	all := formats{}
	for _, f := range tree.Files {
		isOfNode := below(f.Dir(), "runtime") || below(f.Dir(), "controllers")
		isExempt := slices.ContainsFunc(notStored, func(dir string) bool { return below(f.Dir(), dir) })
		switch {
		case f.Test || isExempt:
		case isOfNode:
			all.addFiles(f)
		case f.Dir() == "apis/v1":
			all.addEnumerations(f)
		}
	}
	modules, err := os.ReadFile("../../go.mod")
	if err != nil {
		t.Fatal(err)
	}
	for _, match := range storageModule.FindAllStringSubmatch(string(modules), -1) {
		all.add(match[1], match[2])
	}
	return all
}

// addFiles adds the structs that have JSON tags, and the constants that identify formats.
func (all formats) addFiles(f *File) {
	for n := range ast.Preorder(f.AST) {
		switch n := n.(type) {
		case *ast.TypeSpec:
			all.addFields(f.Dir()+"."+n.Name.Name, n.Type)
		case *ast.ValueSpec:
			if name := n.Names[0].Name; len(n.Values) == 1 && formatConstant.MatchString(name) {
				all.add(f.Dir()+"."+name, types.ExprString(n.Values[0]))
			}
		}
	}
}

func (all formats) addFields(name string, definition ast.Expr) {
	for n := range ast.Preorder(definition) {
		field, ok := n.(*ast.Field)
		if !ok || field.Tag == nil {
			continue
		}
		tag := reflect.StructTag(strings.Trim(field.Tag.Value, "`")).Get("json")
		key, _, _ := strings.Cut(tag, ",")
		if key == "" && len(field.Names) > 0 {
			key = field.Names[0].Name
		}
		if tag != "" && tag != "-" {
			all.add(name, key+" "+types.ExprString(field.Type))
		}
	}
}

// addEnumerations adds the values of typed constants, since an old field may get a new value.
func (all formats) addEnumerations(f *File) {
	for n := range ast.Preorder(f.AST) {
		spec, ok := n.(*ast.ValueSpec)
		if !ok || spec.Type == nil || len(spec.Values) != 1 {
			continue
		}
		name, value := types.ExprString(spec.Type), types.ExprString(spec.Values[0])
		if strings.HasPrefix(value, `"`) {
			all.add(f.Dir()+"."+name, value)
		}
	}
}
