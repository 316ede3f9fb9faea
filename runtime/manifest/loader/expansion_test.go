package loader_test

import (
	"fmt"
	"strings"
	"testing"

	"warren.io/warren/runtime/manifest/loader"
)

func TestOneFileInManyObjects(t *testing.T) {
	repeat := func(text string) (all string) {
		for n := range 30 {
			all += strings.ReplaceAll(text, "<n>", fmt.Sprint(n))
		}
		return all
	}
	const config = "---\napiVersion: warren.io/v1\nkind: Config\nmetadata: {name: c<n>}\n"
	line := "A=" + strings.Repeat("x", 100_000)
	for name, c := range map[string]struct{ file, text string }{
		"keys of a Config": {"a.yaml", strings.ReplaceAll(config, "<n>", "") + "spec: {files: [" + repeat("k<n>=large, ") + "]}"},
		"generated files":  {"kustomization.yaml", "configMapGenerator:\n" + repeat("- {name: c<n>, files: [large]}\n")},
		"generated envs":   {"kustomization.yaml", "configMapGenerator:\n" + repeat("- {name: c<n>, envs: [large]}\n")},
		"envFrom": {"a.yaml", "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: c}\ndata: {A: " + line + "}\n" +
			repeat("---\napiVersion: apps/v1\nkind: Deployment\nmetadata: {name: d<n>}\n"+
				"spec: {template: {spec: {containers: [{name: a, image: a, envFrom: [{configMapRef: {name: c}}]}]}}}\n")},
	} {
		o := loader.Options{FS: tree(c.file, c.text, "large", line), MostBytes: 2 << 20}
		if _, err := loader.Read(t.Context(), o, c.file); err == nil || !strings.Contains(err.Error(), "more than 2 MiB") {
			t.Errorf("%s: error = %.300v", name, err)
		}
	}
}

func TestExpansion(t *testing.T) {
	const (
		configMap = "---\napiVersion: v1\nkind: ConfigMap\nmetadata: {name: c<n>}\n"
		config    = "---\napiVersion: warren.io/v1\nkind: Config\nmetadata: {name: c<n>}\n"
	)
	large := strings.Repeat("x", 200_000)
	aliases := func(n int) string { return configMap + "a: [&a " + large + strings.Repeat(", *a", n-1) + "]\n" }
	// The cases about a tree begin with these files, which cheaply use up all but 1 MB of its limit.
	var ballast []string
	for i := range 9 {
		ballast = append(ballast, fmt.Sprintf("a%d.yaml", i), "apiVersion: v1\nkind: Namespace\n"+
			fmt.Sprintf("metadata: {name: n%d}\nstatus: {a: [&a %s%s]}", i, large, strings.Repeat(", *a", 73)))
	}
	for name, c := range map[string]struct {
		file, text string
		times      int
		want       string
	}{
		"aliases in a document": {"z.yaml", aliases(100), 1, "more than 16"},
		"aliases in a file":     {"z.yaml", aliases(30), 4, "more than 16"},
		"variables in a file":   {"z.yaml", configMap + "data: {a: '${LARGE}'}\n", 100, "more than 16"},
		"tree of Kubernetes":    {"z<n>.yaml", configMap + "data: {a: '${LARGE}'}\n", 8, "more than 128"},
		"tree of manifests":     {"z<n>.yaml", config + "spec: {data: {a: '${LARGE}'}}\n", 8, "more than 128"},
		"tree of projects": {
			"z<n>/compose.yaml", "services: {a: {image: a, configs: [a]}}\nconfigs: {a: {content: $LARGE}}",
			8, "more than 128",
		},
	} {
		t.Run(name, func(t *testing.T) {
			texts := map[string]string{}
			for n := range c.times {
				number := strings.NewReplacer("<n>", fmt.Sprint(n))
				texts[number.Replace(c.file)] += number.Replace(c.text)
			}
			var files []string
			for name, text := range texts {
				files = append(files, name, text)
			}
			path := c.file
			if len(texts) > 1 {
				path, files = ".", append(files, ballast...)
			}
			o := loader.Options{FS: tree(files...), Recursive: true, Values: map[string]string{"LARGE": large}}
			if _, err := loader.Read(t.Context(), o, path); err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("error = %.300v, want one with %q", err, c.want)
			}
		})
	}
}
