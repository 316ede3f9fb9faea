package loader

import (
	"cmp"
	"encoding/base64"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"go.yaml.in/yaml/v4"
	"sigs.k8s.io/kustomize/api/krusty"
	"sigs.k8s.io/kustomize/kyaml/filesys"
	"sigs.k8s.io/kustomize/kyaml/openapi"
	kyaml "sigs.k8s.io/kustomize/kyaml/yaml"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/manifest"
)

// siteState is what Warren's own rules have noted about the outermost open kustomization.
type siteState struct {
	orders orders
	// earlier are the names that documents have had, by which patches still find them.
	earlier map[*yaml.Node][]identity
	// needsKustomize is set if they have met a field that they lack, and missedTarget if a patch has selected nothing.
	needsKustomize, missedTarget bool
	// acceptsRules is set if a kustomization has annotationRules.
	acceptsRules bool
	misreadings  []misreading // of patches
}

// readSite returns what an outermost kustomization holds. For a tree of Kubernetes manifests, kustomize decides.
// Warren's own rules remain for all that it does not take.
func (l *loader) readSite(file string, values map[string]string) layer {
	l.state = siteState{orders: orders{}, earlier: map[*yaml.Node][]identity{}}
	before, images := l.problems, len(l.images)
	own := l.applyKustomization(file, values)
	l.keepMisreadings(own)
	l.state.orders.restore(&own)
	if l.state.missedTarget { // kustomize would silently leave the site with the settings of its base
		return own
	}
	failed := len(l.problems.List) > len(before.List)
	objects, err := l.kustomize(file)
	if errors.Is(err, errNotKubernetes) || err != nil && !l.state.needsKustomize {
		return own
	}
	if failed {
		own, l.problems, l.images = layer{}, before, l.images[:images]
	}
	l.report(file, err)
	own.correct(file, objects, values)
	return own
}

// built is an object that kustomize has built.
type built struct {
	doc *yaml.Node
	origin
	isGenerated bool
}

// kustomizeMu guards the schema, which kustomize keeps in a global variable.
var kustomizeMu sync.Mutex

// schemaExpiry frees the schema after the last build. It is slow to parse, but too large for an idle manager to keep.
var schemaExpiry = sync.OnceValue(func() *time.Timer {
	return time.AfterFunc(schemaLifetime, func() {
		kustomizeMu.Lock()
		defer kustomizeMu.Unlock()
		openapi.ResetOpenAPI()
	})
})

const schemaLifetime = time.Minute

func (l *loader) kustomize(file string) ([]built, error) {
	l.open = append(l.open, file) // for noteReader
	defer func() { l.open = nil }()
	s := &stage{loader: l, files: filesys.MakeFsInMemory(), origins: map[string]origin{}}
	dir, err := s.stageKustomization(file)
	if err != nil {
		return nil, err
	}
	if len(s.origins) == 0 { // generators alone make objects of Warren
		return nil, errNotKubernetes
	}
	objects, err := s.build(file, dir)
	if err != nil {
		return nil, s.explain(err)
	}
	for _, o := range objects {
		if name := ambiguousVariable(o.doc); name != "" { // Kubernetes refuses it, and Warren's own rules avoid it
			return nil, fmt.Errorf("the variable %s gets two sources; set one to null in the patch", name)
		}
	}
	return objects, nil
}

func (s *stage) build(file, dir string) (all []built, err error) {
	kustomizeMu.Lock()
	defer kustomizeMu.Unlock()
	defer schemaExpiry().Reset(schemaLifetime)
	defer func() {
		if p := recover(); p != nil { // it panics on some malformed manifests
			all, err = nil, fmt.Errorf("%v", p)
		}
	}()
	result, err := krusty.MakeKustomizer(krusty.MakeDefaultOptions()).Run(s.files, dir)
	if err != nil {
		return nil, err
	}
	for _, r := range result.Resources() {
		from, err := r.GetOrigin()
		if err = cmp.Or(err, r.SetOrigin(nil)); err != nil {
			return nil, err
		}
		o := built{doc: copyOf(r.YNode())}
		if from != nil {
			o.origin = s.origins[filepath.Base(from.Path)]
		}
		if o.file == "" {
			o.origin = origin{file: file, line: 1}
			o.isGenerated = r.GetKind() == "ConfigMap" || r.GetKind() == "Secret"
		}
		all = append(all, o)
	}
	return all, nil
}

// copyOf returns a node of kustomize, which has another version of the YAML library.
func copyOf(n *kyaml.Node) *yaml.Node {
	n = cmp.Or(n.Alias, n)
	out := &yaml.Node{Kind: yaml.Kind(n.Kind), Style: yaml.Style(n.Style), Tag: n.ShortTag(), Value: n.Value,
		Line: n.Line, Column: n.Column}
	for _, child := range n.Content {
		out.Content = append(out.Content, copyOf(child))
	}
	return out
}

// explain returns an error of kustomize for users. Those quote patches and whole objects.
func (s *stage) explain(err error) error {
	for _, c := range s.tree.files {
		s.hasSecrets = s.hasSecrets || c.Encrypted
	}
	if s.hasSecrets {
		return errors.New("kustomize refuses it; its message may quote a secret. To see it: kubectl kustomize DIR")
	}
	message, _, _ := strings.Cut(err.Error(), "': must build at directory") // it tries that with each file that fails
	if at := stagedName().FindAllStringIndex(message, -1); at != nil {
		message = message[at[len(at)-1][1]:]
	}
	return fmt.Errorf("kustomize: %.500s", strings.Join(strings.Fields(message), " "))
}

// stagedName ends the parts of a message that tell the way through the stage.
var stagedName = meta.Pattern(`file[0-9]+\\*': `)

// ambiguousVariable returns the name of a variable that has more than one source, or "".
func ambiguousVariable(n *yaml.Node) string {
	if from := manifest.Child(n, "valueFrom"); from != nil && len(from.Content) > 0 {
		if scalar(n, "value") != "" || len(from.Content) > 2 {
			return scalar(n, "name")
		}
	}
	for _, child := range n.Content {
		if name := ambiguousVariable(child); name != "" {
			return name
		}
	}
	return ""
}

// correct makes a layer hold the objects that kustomize has built. Those that mean the same stay as they are:
// another order of their variables would replace running tasks.
func (y *layer) correct(by string, objects []built, values map[string]string) {
	missing := map[string]bool{}
	for _, o := range objects {
		missing[meaning(o.doc)] = true
	}
	take := func(doc *yaml.Node) bool {
		key := meaning(doc)
		defer delete(missing, key)
		return missing[key]
	}
	y.edit(by, func(_ *text, _ *part, doc *yaml.Node) (*yaml.Node, bool) { return nil, !take(doc) })
	y.generated = slices.DeleteFunc(y.generated, func(g *generated) bool {
		var doc yaml.Node
		return yaml.Unmarshal(g.asKubernetes().Data, &doc) != nil || !take(doc.Content[0])
	})
	for _, o := range objects {
		if !take(o.doc) {
			continue
		}
		o.doc.Line = 1
		p := &part{format: ofKubernetes, docs: []*yaml.Node{o.doc}, parsed: true, edited: true, by: []string{by}}
		p.Before = o.line - 1
		t := &text{Text: manifest.Text{Name: o.file}, parts: []*part{p}}
		if !o.isGenerated {
			t.values = values
		}
		y.texts = append(y.texts, t)
	}
}

// meaning returns a text that is the same for two forms of a Kubernetes object.
func meaning(doc *yaml.Node) string {
	kind := scalar(doc, "kind")
	if kind != "Secret" && kind != "ConfigMap" {
		return meaningOf(doc, "")
	}
	return fmt.Sprintf("%s %s %q", kind, meaningOf(cmp.Or(manifest.Child(doc, "metadata"), doc), ""), dataOf(doc))
}

// dataOf returns the values of a Secret or a ConfigMap.
func dataOf(doc *yaml.Node) map[string]string {
	kind, values := scalar(doc, "kind"), map[string]string{}
	for _, field := range []string{"binaryData", "data", "stringData"} {
		isEncoded := field == "binaryData" || field == "data" && kind == "Secret"
		for pair := range slices.Chunk(cmp.Or(manifest.Child(doc, field), &yaml.Node{}).Content, 2) {
			value := pair[len(pair)-1].Value
			if plain, err := base64.StdEncoding.DecodeString(value); isEncoded && err == nil {
				value = string(plain)
			}
			values[pair[0].Value] = value
		}
	}
	return values
}
