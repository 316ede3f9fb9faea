package loader_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"testing"

	"sigs.k8s.io/kustomize/api/krusty"
	"sigs.k8s.io/kustomize/kyaml/filesys"
	"sigs.k8s.io/kustomize/kyaml/openapi"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest/loader"
)

func deployment(metadata, pod string) string {
	return "{apiVersion: apps/v1, kind: Deployment, metadata: {" + metadata + "}," +
		" spec: {selector: {matchLabels: {a: b}}, template: {metadata: {labels: {a: b}}, spec: {" + pod + "}}}}\n"
}

// dice generates trees of a base and two overlays.
type dice struct{ *rand.Rand }

func (d dice) pick(all ...string) string { return all[d.IntN(len(all))] }

func (d dice) some(all ...string) string {
	d.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	return "[" + strings.Join(all[:d.IntN(len(all)+1)], ", ") + "]"
}

func (d dice) namespace() string { return d.pick("", ", namespace: prod", ", namespace: staging") }

func (d dice) pod(more ...string) string {
	value := func() string {
		return d.pick(append(more, "value: x", "value: '1'", "value: $(A)", "value: $(B)z")...)
	}
	env := d.some("{name: A, "+value()+"}", "{name: B, "+value()+"}", "{name: C, "+value()+"}")
	ports := d.some("{containerPort: 80"+d.pick("", ", name: h", ", protocol: TCP")+"}", "{containerPort: 81}")
	mounts := d.some("{name: v, mountPath: /a"+d.pick("", ", readOnly: true")+"}", "{name: v, mountPath: /b}")
	return "containers: [{name: c, image: web, args: " + d.some("a", "b") + ", env: " + env +
		", envFrom: [{configMapRef: {name: db}}], ports: " + ports + ", volumeMounts: " + mounts + "}]," +
		" volumes: [{name: v, emptyDir: {}}]," +
		" initContainers: " + d.some("{name: i, image: web}", "{name: j, image: j}", "{name: k, image: k}")
}

func (d dice) patch() string {
	const container = "/spec/template/spec/containers/0"
	target := ", target: {kind: Deployment" + d.pick("", ", name: web", ", name: 'w.*'") + d.namespace() + "}"
	text := deployment("name: web"+d.namespace(), d.pod("$patch: delete", ""))
	switch d.IntN(8) {
	case 0:
		target = ""
	case 1:
		text, target = "- {op: add, path: /data/P, value: p}", ", target: {kind: ConfigMap"+d.namespace()+"}"
	case 2, 3:
		text = d.pick("- {op: remove, path: "+container+"/env/0}", "- {op: add, path: /spec/replicas, value: 2}",
			"- {op: add, path: "+container+"/args/-, value: z}")
	}
	return fmt.Sprintf("{patch: %q%s}", text, target)
}

func (d dice) tree() []string {
	const plain = "generatorOptions: {disableNameSuffixHash: true}\n"
	overlay := func(base string) string {
		generator := fmt.Sprintf("{name: db%s, behavior: %s, literals: ['H=\"%d\"']}",
			d.namespace(), d.pick("merge", "replace"), d.IntN(100))
		return plain + "resources: [" + base + "]\npatches: " + d.some(d.patch(), d.patch()) +
			"\nconfigMapGenerator: " + d.some(generator) +
			"\nimages: " + d.some("{name: web, newTag: '2'}", "{name: j, newName: web}") + "\n"
	}
	extra := d.pick("namePrefix: x-", "replicas: [{name: web, count: 3}]", "components: [../part]",
		"labels: [{pairs: {c: d}, includeSelectors: true}]")
	return []string{
		"base/kustomization.yaml", plain + "resources: [a.yaml]\nconfigMapGenerator: [{name: db, envs: [a.env]}]",
		"base/a.env", "H=live\nQ='q' # r\n",
		"base/a.yaml", deployment("name: web", d.pod()) + "---\napiVersion: v1\nkind: ConfigMap\n" +
			"metadata: {name: other}\ndata: {K: v}\n",
		"prod/kustomization.yaml", "resources: [../base]\nnamespace: prod",
		"staging/kustomization.yaml", "resources: [../base]\nnamespace: staging",
		"part/kustomization.yaml", "kind: Component\npatches: [" + d.patch() + "]",
		"all/kustomization.yaml", overlay("../prod, ../staging" + d.pick("", ", ../base")),
		"site/kustomization.yaml", overlay("../all") + d.pick("", "", extra),
	}
}

// objectsOf returns the objects of a tree without the order of what has none, and without the service own.
func objectsOf(t *testing.T, path string, pairs ...string) (string, error) {
	t.Helper()
	r, err := loader.Read(t.Context(), loader.Options{FS: tree(pairs...)}, path)
	var all []string
	for _, o := range r.Objects() {
		if s, ok := o.(*v1.Service); ok {
			slices.SortFunc(s.Spec.Env, func(a, b v1.EnvVar) int { return strings.Compare(a.Name, b.Name) })
			slices.SortFunc(s.Spec.Mounts, func(a, b v1.Mount) int { return strings.Compare(a.Path, b.Path) })
			slices.SortFunc(s.Spec.Ports, func(a, b v1.ServicePort) int { return cmp.Compare(a.Port, b.Port) })
		}
		data, err := json.Marshal(o)
		if err != nil {
			t.Fatal(err)
		}
		if o.Key().Name != "own" {
			all = append(all, string(data))
		}
	}
	slices.Sort(all)
	return strings.Join(all, "\n"), err
}

func TestSameAsKustomize(t *testing.T) {
	if testing.Short() {
		t.Skip("builds each tree twice")
	}
	compared := map[string]int{}
	for seed := range uint64(100) {
		pairs := dice{rand.New(rand.NewPCG(seed, 0))}.tree()
		files := filesys.MakeFsInMemory()
		for pair := range slices.Chunk(pairs, 2) {
			if err := files.WriteFile("/"+pair[0], []byte(pair[1])); err != nil {
				t.Fatal(err)
			}
		}
		result, err := krusty.MakeKustomizer(krusty.MakeDefaultOptions()).Run(files, "/site")
		if err != nil {
			continue
		}
		text, err := result.AsYaml()
		if err != nil {
			t.Fatal(err)
		}
		want, err := objectsOf(t, ".", "all.yaml", string(text))
		if err != nil {
			continue
		}
		// A manifest of Warren makes its own rules apply.
		pairs = append(pairs, "mixed/kustomization.yaml", "resources: [own.yaml, ../site]",
			"mixed/own.yaml", service("own"))
		for _, path := range []string{"site", "mixed"} {
			got, err := objectsOf(t, path, pairs...)
			if err != nil && path == "mixed" {
				continue
			}
			compared[path]++
			if got != want {
				t.Errorf("seed %d, %s: %v\ngot\n%s\nwant\n%s\nfrom\n%s",
					seed, path, err, got, want, strings.Join(pairs, "\n"))
			}
		}
	}
	t.Logf("compared: %v", compared)
	if compared["site"] < 40 || compared["mixed"] < 20 {
		t.Error("too few trees were compared")
	}
}

// Sites have stored these objects. Others would replace running tasks.
func TestKustomizeKeepsReleasedObjects(t *testing.T) {
	web := func(env string) string {
		return deployment("name: web", "containers: [{name: c, image: web, env: ["+env+"]}]")
	}
	const site = "resources: [a.yaml]\npatches: [{path: b.yaml}]\nconfigMapGenerator: [{name: db, literals: [A=b]}]"
	for patch, want := range map[string]string{
		"{name: D, value: d}, {name: C, value: e}":                "A=a B=a C=e D=d",
		"{name: C, valueFrom: {secretKeyRef: {name: s, key: k}}}": "A=a B=a C=s",
	} {
		openapi.ResetOpenAPI() // as after an idle minute
		holds(t, `Config/db map["A":"b"]`+"\nService/web web "+want+"\n", "kustomization.yaml", site,
			"a.yaml", web("{name: A, value: a}, {name: B, value: $(A)}, {name: C, value: c}"), "b.yaml", web(patch))
	}
}

func TestKustomizeInBundles(t *testing.T) {
	sameInBundle(t, ".", holds(t, `Config/x-db map["a.conf":"b"]`+"\nService/x-web web:2 x3\n",
		"kustomization.yaml", "bases: [base]\nnamePrefix: x-\ncommonLabels: {c: d}\ncomponents: [part]\n"+
			"patchesJson6902: [{path: p.json, target: {kind: Deployment, name: x-web}}]",
		"p.json", `[{"op": "add", "path": "/spec/replicas", "value": 3}]`,
		"part/kustomization.yaml", "kind: Component\nimages: [{name: web, newTag: '2'}]",
		"base/kustomization.yaml", "resources: [a.yaml]\nconfigMapGenerator: [{name: db, files: [a.conf]}]",
		"base/a.conf", "b", "base/a.yaml", deployment("name: web", "containers: [{name: c, image: web}]")))
}

func TestKustomizeIsConfined(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		t.Errorf("%s was fetched", r.URL)
	}))
	defer server.Close()
	patch := func(text string) string { return "patches: [{target: {name: web}, patch: '" + text + "'}]" }
	web := deployment("name: web", "containers: [{name: c, image: web}]")
	pairs := []string{"a.yaml", web, "empty.yaml", "", "d30/kustomization.yaml", "resources: [../a.yaml]"}
	for i := range 30 {
		pairs = append(pairs, fmt.Sprintf("d%d/kustomization.yaml", i),
			fmt.Sprintf("resources: [../d%d, ../d%[1]d]", i+1))
	}
	aliases := "a: [&a " + strings.Repeat("a", 100_000) + strings.Repeat(", *a", 900) + "]"
	for _, c := range [][2]string{
		{"bases: [URL]", "is not fetched"},
		{"components: [URL]", "is not fetched"},
		{"patches: [{path: URL}]", "does not exist"},
		{"patchesJson6902: [{PATH: URL}]", "does not exist"},
		{"patchesStrategicMerge: [URL]", "does not exist"},
		{"configMapGenerator: [{name: a, env: URL}]", "does not exist"},
		{"secretGenerator: [{name: a, files: [URL]}]", "does not exist"},
		{"transformers: [URL]", "transformers: is not supported"},
		{"Crds: [URL]", "Crds: is not supported"},
		{"openapi: {path: URL}", "openapi: is not supported"},
		{"replacements: [{path: URL}]", "replacements: is not supported"},
		{"bases: [../a.yaml]", "outside the given files"},
		{"bases: [.]", "is among its own resources"},
		{"bases: [empty.yaml]", "empty"},
		{"bases: [d0]", "steps"},
		{"bases: [a.yaml]", "kustomize: may not add resource"},
		{"bases: [a.yaml]\nsecretGenerator: [{name: a}]", "may quote a secret"},
		{patch(aliases), "more than"},
		{patch("[{op: copy, from: /spec, path: /spec/a}]"), `"copy" is not supported`},
		{patch("[{op: add, path: /data/, value: a}]"), "is not valid"},
		{patch(`data: {"": a}`), "is not a valid key"},
		{patch("a: .nan"), "put it in quotes"},
	} {
		text := "resources: [a.yaml]\nnamePrefix: x-\n" + strings.ReplaceAll(c[0], "URL", "'"+server.URL+"/a/b.git'")
		refuses(t, tree(append(pairs, "kustomization.yaml", text)...), c[1])
	}
	refuses(t, tree("a.yaml", web, "kustomization.yaml", "resources: [a.yaml]\nnamespace: prod\n"+
		"patches: [{path: a.yaml, target: {namespace: prod}}]"), "no object with the namespace prod")
}

// patchesJson6902 runs after namePrefix, and before replicas and images.
func TestJSONPatchesKeepTheirTurnAndPrintNothing(t *testing.T) {
	stderr, err := os.CreateTemp(t.TempDir(), "stderr")
	if err != nil {
		t.Fatal(err)
	}
	defer stderr.Close()
	defer func(was *os.File) { os.Stderr = was }(os.Stderr)
	os.Stderr = stderr
	const edits = "namePrefix: x-\nreplicas: [{name: web, count: 2}]\nimages: [{name: new, newTag: '2'}]\n" +
		"patchesJson6902: [{path: ../p.yaml, target: {kind: Deployment, name: x-web}}]"
	for site, part := range map[string]string{
		"resources: [part]":                       "resources: [../a.yaml]\n",
		"resources: [a.yaml]\ncomponents: [part]": "kind: Component\n",
	} {
		holds(t, "Service/x-web new:2 x2\n", "kustomization.yaml", site, "part/kustomization.yaml", part+edits,
			"p.yaml", "- {op: add, path: /spec/replicas, value: 3}\n"+
				"- {op: add, path: /spec/template/spec/containers/0/image, value: new}",
			"a.yaml", deployment("name: web", "containers: [{name: c, image: web}]"))
	}
	if printed, err := os.ReadFile(stderr.Name()); err != nil || len(printed) > 0 {
		t.Errorf("stderr has %q, error %v", printed, err)
	}
}
