package manifest

import (
	"bytes"
	"encoding/binary"
	"slices"
	"strings"
	"testing"
	"unicode/utf16"

	"sigs.k8s.io/yaml"

	v1 "warren.io/warren/apis/v1"
)

const (
	webJSON = `{"apiVersion":"warren.io/v1","kind":"Service","metadata":{"name":"web"},"spec":{"image":"a:1"}}` + "\n"
	apiJSON = `{"apiVersion":"warren.io/v1","kind":"Service","metadata":{"name":"api"},"spec":{"image":"a:1"}}` + "\n"
	webFlow = "{apiVersion: warren.io/v1, kind: Service, metadata: {name: web}, spec: {image: a}}\n"
)

// in16 is a text as Windows saves it when asked for "Unicode".
func in16(text string) string {
	var out []byte
	for _, c := range utf16.Encode([]rune("\ufeff" + text)) {
		out = binary.LittleEndian.AppendUint16(out, c)
	}
	return string(out)
}

// Whatever a file holds is read or complained about, to its end.
func TestReadToTheEnd(t *testing.T) {
	const ended = ": is not valid YAML: the object above has ended; put a line with --- between two objects"
	for name, c := range map[string]struct{ in, want string }{
		"two in JSON":         {webJSON + apiJSON, "Service/web at stdin:1, Service/api at stdin:2"},
		"without a line end":  {strings.TrimSpace(webJSON) + apiJSON, "Service/web at stdin:1, Service/api at stdin:1"},
		"behind a marker":     {"---\n" + webJSON + apiJSON, "Service/web at stdin:2, Service/api at stdin:3"},
		"beside a marker":     {"--- " + webJSON + apiJSON, "Service/web at stdin:1, Service/api at stdin:2"},
		"old Mac":             {strings.ReplaceAll(web+"---\n"+api, "\n", "\r"), "Service/web at stdin:1, Service/api at stdin:8"},
		"UTF-16":              {in16(strings.ReplaceAll(web+"---\n"+api, "\n", "\r\n")), "Service/web at stdin:1, Service/api at stdin:8"},
		"JSON in UTF-16":      {in16(webJSON + apiJSON), "Service/web at stdin:1, Service/api at stdin:2"},
		"marks put together":  {"\ufeff" + web + "\ufeff---\n" + api, "Service/web at stdin:1, Service/api at stdin:8"},
		"other line ends":     {web + "\u2028---\u2028" + strings.ReplaceAll(api, "\n", "\u2028"), "Service/web at stdin:1, Service/api at stdin:7"},
		"two in flow":         {webFlow + webFlow, "stdin:2" + ended},
		"block after flow":    {webFlow + api, "stdin:2" + ended},
		"bracket after JSON":  {webJSON + "}\n", "stdin:2" + ended},
		"comma between JSON":  {strings.TrimSpace(webJSON) + ",\n" + apiJSON, "stdin:1" + ended},
		"text after the text": {"'a'\nb: 1\n", "stdin:2" + ended},
	} {
		docs, err := Read(strings.NewReader(c.in), "-")
		got := keys(docs)
		if err != nil {
			got = err.Error()
		}
		if got != c.want {
			t.Errorf("%s:\n got %s\nwant %s", name, got, c.want)
		}
	}
}

func TestReadBooleans(t *testing.T) {
	for word, want := range map[string]bool{"True": true, "TRUE": true, "yes": true, "On": true, "y": true, "False": false, "FALSE": false, "no": false, "Off": false} {
		docs, err := Read(strings.NewReader(web+"  readOnlyRootFilesystem: "+word+"\n  env: {A: "+word+"}\n"), "-")
		if err != nil {
			t.Error(err)
			continue
		}
		spec := docs[0].Object.(*v1.Service).Spec
		if spec.ReadOnlyRootFilesystem != want || spec.Env[0].Value != word {
			t.Errorf("%s: %t, and as text %q", word, spec.ReadOnlyRootFilesystem, spec.Env[0].Value)
		}
	}
	if _, err := Read(strings.NewReader(strings.Replace(webJSON, `"a:1"`, `"a:1","readOnlyRootFilesystem":"True"`, 1)), "-"); err == nil {
		t.Error("a text in JSON is taken for a boolean")
	}
}

// What is printed means the same to other programs, which may read YAML 1.1.
func TestYAMLForOtherReaders(t *testing.T) {
	s := v1.Kinds[0].New()
	for _, k := range v1.Kinds {
		if k.Name == "Service" {
			s = k.New()
		}
	}
	texts := []string{"no", "off", "Yes", "y", "N", "12:30:45", "1:30", "=", "<<", "~", "0x1f", "010", "1_000", "1e3", "2024-01-01", ".5", "", "true", "null",
		"nginx:1.25", "10.0.0.1", "8080:80", "on time", "a=b"}
	for _, text := range texts {
		s.Meta().Labels = map[string]string{"a": text, text: "b"}
		out, err := YAML(s)
		if err != nil {
			t.Fatal(err)
		}
		var back struct {
			Metadata struct{ Labels map[string]any }
		}
		if err := yaml.Unmarshal(out, &back); err != nil || back.Metadata.Labels["a"] != any(text) || back.Metadata.Labels[text] != any("b") {
			t.Errorf("%q is read as %v (%v) in\n%s", text, back.Metadata.Labels, err, out)
		}
		quoted := bytes.Contains(out, []byte(`a: "`))
		if plain := slices.Contains(texts[len(texts)-5:], text); quoted == plain {
			t.Errorf("%q: quotes: %t", text, quoted)
		}
	}
}

// Each message names the real cause, and what to do about it.
func TestWhatPeopleBring(t *testing.T) {
	for _, c := range []struct{ in, want string }{
		{"version: '3.8'\nservices:\n  web: {image: nginx}\n", "stdin:1: is a Compose file: apply it by its own name, or write it as manifests with warrenctl convert: warrenctl help compose"},
		{"apiVersion: apps/v1\nkind: Deployment\nmetadata: {name: web}\nspec: {replicas: 2}\n",
			"stdin:2: kind: a Deployment of Kubernetes is a Service here, written more briefly; try warrenctl convert: warrenctl help kubectl"},
		{"apiVersion: v1\nkind: Pod\nmetadata: {name: web}\n", "stdin:2: kind: a Pod of Kubernetes is a Service here, written more briefly; try warrenctl convert: warrenctl help kubectl"},
		{"apiVersion: v1\nkind: ConfigMap\nmetadata: {name: web}\n", "stdin:2: kind: a ConfigMap of Kubernetes is a Config here, with its data below spec; try warrenctl convert: warrenctl help secrets"},
		{"apiVersion: v1\nkind: Secret\nmetadata: {name: db}\ndata: {a: YQ==}\n", "stdin:2: kind: a Secret of Kubernetes has its data below spec here; try warrenctl convert: warrenctl help secrets"},
		{"apiVersion: v1\nkind: NetworkPolicy\nmetadata: {name: web}\n", "stdin:2: kind: a NetworkPolicy of Kubernetes cannot be read as it is; try warrenctl convert: warrenctl help kubectl"},
		{"apiVersion: v1\nkind: Service\nmetadata: {name: web}\nspec: {selector: {app: web}}\n",
			"stdin:2: kind: a Service of Kubernetes is a part of the Service here, its ports; try warrenctl convert: warrenctl help kubectl"},
		{"apiVersion: kustomize.config.k8s.io/v1beta1\nkind: Kustomization\nresources: [web.yaml]\n", "stdin:2: is for kustomize: kubectl kustomize DIR | warrenctl apply -f -"},
		{"resources: [web.yaml]\nnamePrefix: a-\n", "stdin:1: is for kustomize: kubectl kustomize DIR | warrenctl apply -f -"},
		{"apiVersion: v2\nname: web\nversion: 0.1.0\n", "stdin:1: is part of a Helm chart: helm template DIR | warrenctl apply -f -"},
		{"# a job\njob \"web\" {\n  group \"web\" {\n    count = 2\n  }\n}\n",
			"stdin:2: is a Nomad job: each of its tasks is a Service here, the count of its group the replicas: warrenctl help services"},
		{`{"Job": {"ID": "web", "TaskGroups": []}}`, "stdin:1: is a Nomad job: each of its tasks is a Service here, the count of its group the replicas: warrenctl help services"},
		{strings.Replace(web, "warren.io/v1", "v1", 1), `stdin:1: Service/web: apiVersion: is "v1"; warren.io/v1 is expected`},
		{strings.Replace(web, "web", "{{ .Release.Name }}-web", 1) + "  {{- if .Values.replicas }}\n  replicas: {{ .Values.replicas }}\n  {{- end }}\n",
			"stdin:4: {{ .Release.Name }} is template syntax: render the template first, as with helm template CHART | warrenctl apply -f -"},
		{strings.Replace(web, "a:1", `"{{ image }}"`, 1), "stdin:6: {{ image }} is template syntax: render the template first, as with helm template CHART | warrenctl apply -f -"},
		{web + "  env:\n     A: b\n    C: d\n", "stdin:9: is not valid YAML: no line above has the same indentation"},
		{web + "  env:\n    CONF: |\n      server {\n      \tlisten 80;\n      }\n    NAME bob\n", "stdin:12: is not valid YAML: could not find expected ':'"},
		{"{\n\t\"apiVersion\": \"warren.io/v1\",\n\t\"kind\": \"Service\"\n\t\"metadata\": {}\n}\n", "stdin:4: is not valid JSON: a ',' is missing before '\"'"},
		{"{\n\t\"args\": [\"a\" \"b\"]\n}\n", "stdin:2: is not valid JSON: a ',' is missing before '\"'"},
		{"```yaml\n" + web + "```\n", "stdin:1: is not valid YAML: ``` belongs to the page that this was copied from; leave the line out"},
		{strings.Replace(web, "kind: ", "<<<<<<< HEAD\nkind: ", 1), "stdin:2: is not valid YAML: git has marked a conflict here; resolve it"},
		{strings.Replace(web, "kind: ", "kind:\u00a0", 1), "stdin:2: is not valid YAML: there is a no-break or other special space, as in texts copied from web pages; type a normal one"},
		{"{\"a\": {\n\n", "stdin:1: is not valid JSON: unexpected end of file; a bracket or a quote is not closed"},
	} {
		if got := problemsOf(t, c.in); got != c.want {
			t.Errorf("%s\n got %s\nwant %s", c.in, got, c.want)
		}
	}
}

func TestWarnings(t *testing.T) {
	tree(t, map[string]string{"d/a.yaml": strings.Replace(web, "a:1", "a:1\n  workingDir: /${DIR}\n  args: [--name, '${NAME:-x}']", 1) + "  env: {A: 'x${B}', C: \"a\\n${D}\", D: $E}\n",
		"d/c.yaml": api + "  command: [sh, -ec, 'echo ${HOME}']\n", "d/notes.txt": "x"})
	var got []string
	docs, err := Reader{Warn: func(p Problem) { got = append(got, p.String()) }}.Read("d")
	if err != nil {
		t.Fatal(err)
	}
	const literally = " is used literally; give it a value with --env-file, or with the substitute field of a GitSource"
	want := []string{"d/a.yaml:7: Service/web: spec.workingDir: ${DIR}" + literally, "d/a.yaml:8: Service/web: spec.args[1]: ${NAME:-x}" + literally,
		"d/a.yaml:9: Service/web: spec.env.A: ${B}" + literally}
	if !slices.Equal(got, want) || keys(docs) != "Service/web at d/a.yaml:1, Service/api at d/c.yaml:1" {
		t.Errorf("%s\n got %q\nwant %q", keys(docs), got, want)
	}
}

func TestReadFolders(t *testing.T) {
	tree(t, map[string]string{"d/WEB.YAML": web, "d/sub/Api.Json": apiJSON, "d/.git/x.yaml": "x", "d/.x.yaml": "x"})
	for recursive, want := range map[bool]string{false: "Service/web at d/WEB.YAML:1", true: "Service/web at d/WEB.YAML:1, Service/api at d/sub/Api.Json:1"} {
		docs, err := Reader{Recursive: recursive}.Read("d")
		if err != nil || keys(docs) != want {
			t.Errorf("%s %v", keys(docs), err)
		}
	}
}
