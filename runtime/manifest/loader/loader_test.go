package loader_test

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"golang.org/x/tools/txtar"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/bundle"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/manifest/loader"
)

var update = flag.Bool("update", false, "rewrite the results in testdata")

// tree returns files from pairs of name and content. A content that begins with -> is a link.
func tree(pairs ...string) fstest.MapFS {
	all := fstest.MapFS{}
	for pair := range slices.Chunk(pairs, 2) {
		all[pair[0]] = &fstest.MapFile{Data: []byte(pair[1]), Mode: 0o644}
		if target, ok := strings.CutPrefix(pair[1], "-> "); ok {
			all[pair[0]] = &fstest.MapFile{Data: []byte(strings.TrimSpace(target)), Mode: fs.ModeSymlink}
		}
	}
	return all
}

func service(name string) string {
	return "apiVersion: warren.io/v1\nkind: Service\nmetadata: {name: " + name + "}\nspec: {image: 'web:1'}\n"
}

// summary returns a result in a form that does not depend on what the converters add.
func summary(t *testing.T, r *loader.Result, err error) string {
	t.Helper()
	if err != nil {
		return err.Error() + "\n"
	}
	var b strings.Builder
	for _, o := range r.Objects() {
		fmt.Fprint(&b, o.Key())
		switch o := o.(type) {
		case *v1.Service:
			fmt.Fprint(&b, " ", o.Spec.Image)
			if o.Spec.Replicas != nil && *o.Spec.Replicas != 1 {
				fmt.Fprint(&b, " x", *o.Spec.Replicas)
			}
			for _, e := range o.Spec.Env {
				fmt.Fprintf(&b, " %s=%s%s", e.Name, e.Value, e.Secret)
			}
			for _, p := range o.Spec.Ports {
				fmt.Fprint(&b, " :", p.Port)
			}
			for _, m := range o.Spec.Mounts {
				fmt.Fprint(&b, " ", m.Path)
			}
		case *v1.Config:
			fmt.Fprintf(&b, " %q", o.Spec.Data)
		case *v1.Secret:
			fmt.Fprintf(&b, " %q", o.Spec.StringData.Values)
		case *v1.Volume:
			fmt.Fprint(&b, " of ", o.Metadata.Annotations[manifest.AnnotationProject])
		}
		b.WriteString("\n")
	}
	if len(r.Skipped) > 0 {
		fmt.Fprintln(&b, "skipped:", strings.Join(r.Skipped, " "))
	}
	return b.String()
}

// Each archive is a repository called repo; its comment ends with the path to read. A node and a laptop have to make the same of it.
func TestTrees(t *testing.T) {
	archives, _ := filepath.Glob("testdata/*.txtar")
	if len(archives) == 0 {
		t.Fatal("no archives")
	}
	for _, name := range archives {
		t.Run(filepath.Base(name), func(t *testing.T) {
			a, err := txtar.ParseFile(name)
			if err != nil {
				t.Fatal(err)
			}
			words, want, pairs := strings.Fields(string(a.Comment)), &a.Files[len(a.Files)-1], []string{".git/HEAD", ""}
			for _, f := range a.Files[:len(a.Files)-1] {
				pairs = append(pairs, f.Name, string(f.Data))
			}
			files, path := tree(pairs...), words[len(words)-1]
			onNode, err := loader.Read(t.Context(), loader.Options{FS: files, Name: "repo", Recursive: true}, path)
			if got := summary(t, onNode, err); *update {
				want.Data = []byte(got)
				if err := os.WriteFile(name, txtar.Format(a), 0o600); err != nil {
					t.Fatal(err)
				}
			} else if got != string(want.Data) {
				t.Errorf("the result is now:\n%s", got)
			}
			if err == nil {
				sameOnLaptop(t, files, path, onNode)
				sameInBundle(t, path, onNode)
			}
		})
	}
}

func sameOnLaptop(t *testing.T, files fs.FS, path string, onNode *loader.Result) {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "repo")
	if err := os.CopyFS(dir, files); err != nil {
		t.Fatal(err)
	}
	here, err := loader.Read(t.Context(), loader.Options{Recursive: true}, filepath.Join(dir, path))
	if err != nil {
		t.Fatal(err)
	}
	a, errA := manifest.YAML(onNode.Objects()...)
	b, errB := manifest.YAML(here.Objects()...)
	if !bytes.Equal(a, b) || errors.Join(errA, errB) != nil {
		t.Errorf("a node has\n%s\nand a laptop\n%s\n%v", a, b, errors.Join(errA, errB))
	}
}

func sameInBundle(t *testing.T, path string, onNode *loader.Result) {
	t.Helper()
	r, err := loader.Read(t.Context(), loader.BundleOptions(&bundle.Tree{Name: "repo", Recursive: true}, onNode.Files), path)
	if got, want := summary(t, r, err), summary(t, onNode, nil); got != want {
		t.Errorf("a bundle has\n%s\nand a node\n%s", got, want)
	}
}

func refuses(t *testing.T, files fs.FS, want string) {
	t.Helper()
	r, err := loader.Read(t.Context(), loader.Options{FS: files, Name: "repo", Recursive: true}, ".")
	if err == nil || !strings.Contains(err.Error(), want) || len(r.Documents) > 0 {
		t.Errorf("want an error with %q, got:\n%s", want, summary(t, r, err))
	}
}

func TestNodeReadsOnlyTheTree(t *testing.T) {
	dir := t.TempDir()
	env, other := filepath.Join(dir, ".env"), filepath.Join(dir, "compose.yaml")
	err := errors.Join(os.WriteFile(env, []byte("A=b\n"), 0o600), os.WriteFile(other, []byte("services: {db: {image: db}}\n"), 0o600))
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("OF_THE_NODE", "1")
	const out, web = "points outside the given files", "services: {web: {image: web, "
	up := "../../../.." + env
	for text, want := range map[string]string{
		web + "env_file: " + env + "}}":                                         out,
		web + "env_file: " + up + "}}":                                          out,
		web + "env_file: [{path: " + env + ", required: false}]}}":              out,
		web + "label_file: " + env + "}}":                                       out,
		web + "extends: {file: " + other + ", service: db}}}":                   out,
		web + "volumes: ['" + up + ":/a:ro']}}":                                 out,
		web + "volumes: ['./link:/a:ro']}}":                                     out,
		web + "secrets: [a]}}\nsecrets: {a: {file: " + env + "}}":               out,
		web + "configs: [a]}}\nconfigs: {a: {file: ./link}}":                    out,
		"include: [" + other + "]":                                              out,
		"include: [{path: part.yml, env_file: " + env + "}]":                    out,
		"include: [{path: part.yml, project_directory: " + dir + "}]":           out,
		"include: [{env_file: " + env + "}]":                                    "path is required",
		"x-a: &a {include: [" + other + "]}\n<<: *a":                            out,
		"include: ['oci://registry.invalid/app']":                               "is not fetched",
		web + "volumes: ['~/data:/a']}}":                                        "a node has no user",
		web + "command: $OF_THE_NODE}}":                                         "$OF_THE_NODE is not set",
		web + "secrets: [a]}}\nsecrets: {a: {environment: OF_THE_NODE}}":        "$OF_THE_NODE is not set",
		"x-k: &k extends\n" + web + "*k : {file: " + other + ", service: db}}}": "cannot read",
	} {
		refuses(t, tree("compose.yaml", text, "link", "-> "+env, "part.yml", "services: {db: {image: db}}"), want)
	}
	config := "apiVersion: warren.io/v1\nkind: Config\nmetadata: {name: a}\nspec: {files: [" + env + "]}\n"
	refuses(t, tree("a.yaml", config), out)
	refuses(t, tree("kustomization.yaml", "resources: ["+dir+"]"), out)
	refuses(t, tree("kustomization.yaml", "resources: [a.yaml]\nvalues: ["+up+"]", "a.yaml", service("a")), out)
	refuses(t, tree("kustomization.yaml", "resources: ['https://example.invalid/a.yaml']"), "is not fetched")
	for _, target := range []string{other, "../a.yaml", "sub/../../a.yaml"} {
		refuses(t, tree("a.yaml", service("a"), "sub/x", "", "b.yaml", "-> "+target), "b.yaml: "+out)
		refuses(t, tree("a.yaml", service("a"), "sub/x", "", "more", "-> "+target), "more: "+out)
	}
	r, err := loader.Read(t.Context(), loader.Options{FS: tree("compose.yaml", web+"environment: [OF_THE_NODE]}}"), Name: "repo"}, ".")
	if got := summary(t, r, err); got != "Service/repo-web web\n" {
		t.Errorf("a variable without a value: %s", got)
	}
}

func TestDamageIsNoReasonToPassOver(t *testing.T) {
	whole := service("b")
	for text, want := range map[string]string{
		"\x00\x00\x00":                          "zero bytes",
		"<<<<<<< HEAD\n" + whole + "=======\n":  "b.yaml",
		whole[:18]:                              "b.yaml",
		whole[strings.Index(whole, "meta"):]:    "kind",
		"kind: Service\n":                       "apiVersion",
		"apiVersion: warren.io/v1\n":            "kind",
		"a: [\n":                                "if it is not a manifest, name it in .warrenignore",
		whole + "---\nscrape_configs: []\n":     "b.yaml:6",
		whole + strings.Repeat("# x\n", 300000): "is larger than 1Mi",
		"-> gone.yaml":                          "b.yaml: file does not exist",
		"-> b.yaml":                             "too many levels of symbolic links",
	} {
		refuses(t, tree("a.yaml", service("a"), "b.yaml", text), want)
	}
	refuses(t, tree("a.yaml", service("a"), "b.json", `{"apiVersion": "warren.io/v1", "ki`), "b.json")
	refuses(t, tree("a.yaml", service("a"), "shop/compose.yaml", "404: Not Found"), "shop/compose.yaml")
	refuses(t, tree("a.yaml", service("a"), "shop/compose.yaml", ""), "shop/compose.yaml")
	refuses(t, tree("a.yaml", service("a"), "shop/compose.prod.yaml", "services: {a: {image: a}}"), "docker compose would not find")
	refuses(t, tree("a.yaml", service("a"), "shop/kustomization.yaml", ""), "has no resources")
	refuses(t, tree("a/compose.yaml", "include: [../b/compose.yaml]", "b/compose.yaml", "include: [../a/compose.yaml]",
		"c.yaml", service("c")), "includes or extends itself")
	refuses(t, tree("a/shop/compose.yaml", "services: {a: {image: a}}", "b/shop/compose.yaml", "services: {b: {image: b}}"), "and so is")
	refuses(t, tree("renovate.json", "{}"), "holds no objects; these are not manifests: renovate.json")
}

func TestKustomizationMistakes(t *testing.T) {
	patch := func(text string) string { return "resources: [a.yaml]\npatches: [" + text + "]" }
	for text, want := range map[string]string{
		"resources: [a.yaml]\nnamePrefix: x-":                                "kustomization.yaml:2: namePrefix: is not supported",
		"resources: [a.yaml]\ncomponents: [b]":                               "components: are not supported",
		"resources: [gone]":                                                  "resources: gone: file does not exist",
		"resources: [a.yaml, docs]":                                          "docs has no manifests",
		"resources: [.]":                                                     "is among its own resources",
		"resources: [a.yaml, a.yaml]":                                        "is given twice",
		patch("{path: b.yaml}"):                                              "b.yaml:1: there is no warren.io/v1 Service b among the resources",
		patch("{path: b.yaml, target: {labelSelector: a}}"):                  "labelSelector: is not supported",
		patch("{patch: 'services: {}'}"):                                     "0 of the resources could be meant",
		patch("{patch: 'spec: {replica: 2}', target: {name: a}}"):            "a.yaml:1: Service/a: spec.replica: unknown field",
		patch("{patch: '[{op: remove, path: /spec/a}]', target: {name: a}}"): "remove /spec/a in Service/a: there is no a",
	} {
		refuses(t, tree("kustomization.yaml", text, "a.yaml", service("a"), "b.yaml", service("b"), "docs/README.md", ""), want)
	}
}

func TestEveryFileIsDecrypted(t *testing.T) {
	hide := func(text string) string { return "ENC" + strings.ToUpper(text) }
	files := tree("kustomization.yaml", "resources: [shop]\nvalues: [site.env]", "site.env", hide("a=one"), "shop/.env", hide("b=two"),
		"shop/more.env", hide("c=three"), "shop/key", hide("four"), "shop/config.yaml", hide("{apiversion: x}"),
		"shop/compose.yaml", "services: {web: {image: web, env_file: more.env, environment: {d: $a$b}, volumes: ['./key:/key:ro']}}")
	calls := map[string]int{}
	r, err := loader.Read(t.Context(), loader.Options{FS: files, Decrypt: func(name string, data []byte) ([]byte, error) {
		calls[name]++
		if rest, ok := bytes.CutPrefix(data, []byte("ENC")); ok {
			return bytes.ToLower(rest), nil
		}
		return data, nil
	}}, ".")
	want := "Secret/shop-key map[\"key\":\"four\"]\nService/shop-web web c=three d=onetwo /key\nskipped: shop/config.yaml\n"
	if got := summary(t, r, err); got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
	for _, f := range r.Files {
		if calls[f.Name] != 1 || !bytes.Equal(f.Data, files[f.Name].Data) || f.Encrypted != bytes.HasPrefix(f.Data, []byte("ENC")) {
			t.Errorf("%s was decrypted %d times, and is listed as %+v", f.Name, calls[f.Name], f)
		}
	}
	if len(r.Files) != len(files) {
		t.Errorf("%d of %d files are listed", len(r.Files), len(files))
	}
}
