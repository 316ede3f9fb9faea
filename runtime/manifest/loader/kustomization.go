package loader

import (
	"bytes"
	"cmp"
	"errors"
	"io"
	"path/filepath"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/compose"
	"warren.io/warren/runtime/internal/osfile"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/manifest/textfile"
)

// kustomization is the part of kustomize's file that Warren's own rules apply to all formats. See readSite.
type kustomization struct {
	APIVersion string           `yaml:"apiVersion"`
	Kind       string           `yaml:"kind"`
	Metadata   yaml.Node        `yaml:"metadata"`
	Resources  []string         `yaml:"resources"`
	Bases      []string         `yaml:"bases"`
	Patches    []patch          `yaml:"patches"`
	MergePaths []string         `yaml:"patchesStrategicMerge"`
	Images     []image          `yaml:"images"`
	Namespace  string           `yaml:"namespace"`
	Configs    []generator      `yaml:"configMapGenerator"`
	Secrets    []generator      `yaml:"secretGenerator"`
	Options    generatorOptions `yaml:"generatorOptions"`
	// Components need kustomize, but projects ship the key with all items commented out.
	Components []string `yaml:"components"`
	// Values are files in the format of .env. kustomize does not have them; Flux has them as postBuild.
	Values []string `yaml:"values"`
}

const (
	kustomizationKeys = "resources, patches, values, images, namespace, configMapGenerator and secretGenerator"
	allOfKustomize    = "For all of kustomize: kubectl kustomize DIR | warrenctl apply -f -"
	onlyKubernetes    = "A tree with only Kubernetes manifests has more fields: warrenctl help repository"
)

func isKustomization(name string) bool {
	return hasName(name, []string{"kustomization.yaml", "kustomization.yml", "Kustomization"})
}

// isKustomization reports whether a file has the name of one, and no manifests of Warren: those may have any name.
func (l *loader) isKustomization(name string) bool {
	if !isKustomization(name) {
		return false
	}
	data, _ := l.tree.peek(name) // reading it reports that
	return !isOnlyWarren(data)
}

// kustomization returns what a kustomization holds.
func (l *loader) kustomization(file string, values map[string]string) layer {
	if len(l.open) > 0 {
		return l.applyKustomization(file, values)
	}
	l.site = filepath.Dir(file)
	return l.readSite(file, values)
}

// applyKustomization returns what a kustomization holds by Warren's own rules.
func (l *loader) applyKustomization(file string, values map[string]string) (y layer) {
	at, _ := l.tree.real(file) // reading it reports that
	if slices.Contains(l.open, at) {
		l.fail(file, 0, "is among its own resources")
		return y
	}
	k := l.parseKustomization(file)
	if k == nil || !l.count(file) {
		return y
	}
	l.state.acceptsRules = l.state.acceptsRules || scalar(&k.Metadata, "annotations", annotationRules) == "kustomize"
	l.open, l.out.Converted = append(l.open, at), true
	defer func() { l.open = l.open[:len(l.open)-1] }()
	for i, name := range k.Values {
		k.Values[i] = beside(file, name)
	}
	values = l.readValues(values, k.Values)
	before := len(l.problems.List)
	for _, name := range slices.Concat(k.Bases, k.Resources) {
		y.add(l.resource(file, name, values))
	}
	for _, p := range y.projects {
		p.listed = true
	}
	if len(l.problems.List) == before { // otherwise the patches would miss their targets
		l.customize(&y, file, k)
	}
	return y
}

var unknownField = meta.Pattern(`^field (\S+) not found in type loader\.(\w+)`)

func (l *loader) parseKustomization(file string) *kustomization {
	t := l.read(file)
	if t == nil {
		return nil
	}
	var k kustomization
	data, err := textfile.Decode(t.Data)
	if err == nil {
		dec := yaml.NewDecoder(bytes.NewReader(data))
		dec.KnownFields(true)
		err = cmp.Or(dec.Decode(&k), manifest.OneValue(data))
	}
	var wrong *yaml.LoadErrors
	switch {
	case errors.As(err, &wrong):
		l.state.needsKustomize = true
		for _, e := range wrong.Errors {
			l.add(explainField(file, e.Mark.Line, e.Message))
		}
	case err != nil && !errors.Is(err, io.EOF):
		l.fail(file, 0, "is not valid YAML: %s", strings.TrimPrefix(err.Error(), "yaml: "))
	case cmp.Or(k.Kind, "Kustomization") != "Kustomization":
		l.fail(file, 0, "kind: %s is not supported; write Kustomization", k.Kind)
	case len(k.Components) > 0:
		l.state.needsKustomize = true
		l.fail(file, 0, "components: are not supported. %s", onlyKubernetes)
	case len(k.Resources)+len(k.Bases)+len(k.Configs)+len(k.Secrets) == 0: // as after a copy that broke off
		l.fail(file, 0, "has no resources")
	default:
		return &k
	}
	return nil
}

func explainField(file string, line int, message string) manifest.Problem {
	m := unknownField().FindStringSubmatch(message)
	if m == nil {
		return problem(file, line, "%s", strings.ReplaceAll(message, "loader.", ""))
	}
	if m[2] != "kustomization" {
		return problem(file, line, "%s: is not supported in a %s: warrenctl help repository", m[1], m[2])
	}
	return problem(file, line, "%s: is not supported; there are %s. %s", m[1], kustomizationKeys, onlyKubernetes)
}

// explainResource says why an item of resources cannot be read.
func explainResource(item string, err error) string {
	if strings.Contains(item, "://") || strings.HasPrefix(item, "github.com/") || strings.HasPrefix(item, "git@") {
		return "resources: " + item + " is remote and is not fetched; put its files next to this one"
	}
	return "resources: " + item + ": " + osfile.Cause(err).Error()
}

// resource returns what an item of resources holds.
func (l *loader) resource(file, item string, values map[string]string) layer {
	name := beside(file, item)
	info, err := l.tree.stat(name)
	switch {
	case err != nil:
		l.fail(file, 0, "%s", explainResource(item, err))
	case info.IsDir():
		before := len(l.problems.List)
		y := l.directory(name, true, values)
		if len(y.texts)+len(y.projects)+len(y.generated) == 0 && len(l.problems.List) == before {
			l.fail(file, 0, "resources: %s has no manifests", item)
		}
		return y
	case l.isKustomization(name):
		return l.kustomization(name, values)
	default:
		return l.listedFile(name, values)
	}
	return layer{}
}

func (l *loader) listedFile(name string, values map[string]string) (y layer) {
	switch t := l.read(name); {
	case t == nil || !l.count(name):
	case isBlank(t.Data):
		l.fail(name, 0, "is %v", manifest.ErrEmptyFile)
	case compose.Detect(t.Data):
		y.projects = []*project{{files: []manifest.Text{*t}, values: values}}
	default:
		y.texts = []*text{l.newText(*t, values)}
	}
	return y
}

// customize changes a layer as a kustomization says, in the order of kustomize.
func (l *loader) customize(y *layer, file string, k *kustomization) {
	for i, g := range slices.Concat(k.Configs, k.Secrets) {
		if err := l.addGenerated(y, file, g, i >= len(k.Configs)); err != nil {
			l.fail(file, 0, "generator %s: %v", g.Name, err)
		}
	}
	for _, name := range k.MergePaths {
		l.patch(y, file, patch{Path: name})
	}
	for _, p := range k.Patches {
		l.patch(y, file, p)
	}
	if k.Namespace != "" {
		l.setNamespace(y, file, k.Namespace)
	}
	for i := range k.Images {
		k.Images[i].file, k.Images[i].matched = file, new(bool)
	}
	l.images = append(l.images, k.Images...)
	for _, p := range y.projects {
		p.images = append(p.images, k.Images...)
	}
	for _, i := range k.Images {
		y.edit(file, func(_ *text, _ *part, doc *yaml.Node) (*yaml.Node, bool) {
			kind := scalar(doc, "kind")
			return doc, kind != "Config" && kind != "Secret" && i.replace(manifest.Child(doc, "spec"))
		})
	}
}

// setNamespace moves the manifests of Kubernetes. The other formats have no namespaces.
func (l *loader) setNamespace(y *layer, by, namespace string) {
	y.edit(by, func(_ *text, p *part, doc *yaml.Node) (*yaml.Node, bool) {
		metadata := manifest.Child(doc, "metadata")
		if p.format != ofKubernetes || metadata == nil || metadata.Kind != yaml.MappingNode || scalar(doc, "kind") == "Namespace" {
			return doc, false
		}
		l.state.remember(doc)
		put(metadata, "namespace", newScalar(namespace))
		return doc, true
	})
	for _, g := range y.generated {
		g.earlier = append(g.earlier, cmp.Or(g.namespace, defaultNamespace))
		g.namespace = namespace
	}
}

// image is an item of images.
type image struct {
	Name    string `yaml:"name"`
	NewName string `yaml:"newName"`
	NewTag  string `yaml:"newTag"`
	Digest  string `yaml:"digest"`

	file    string
	matched *bool // shared by all copies
}

// warnUnusedImages warns about items of images that have matched nothing: the site would go on with the version of its base.
func (l *loader) warnUnusedImages() {
	for _, i := range l.images {
		if !*i.matched {
			l.warn(i.file, "images: nothing among the resources has the image %s; write its name as they do, without a tag", i.Name)
		}
	}
}

// apply returns the reference that takes the place of another one.
func (i image) apply(ref string) string {
	name, _, _ := strings.Cut(ref, "@")
	if colon := strings.LastIndexByte(name, ':'); colon > strings.LastIndexByte(name, '/') {
		name = name[:colon]
	}
	if name != i.Name {
		return ref
	}
	*i.matched = true
	version := ""
	if i.NewTag != "" {
		version = ":" + i.NewTag
	}
	if i.Digest != "" {
		version += "@" + i.Digest
	}
	return cmp.Or(i.NewName, name) + cmp.Or(version, ref[len(name):])
}

// replace changes the images of all containers below a node, and reports whether there were any.
func (i image) replace(n *yaml.Node) (changed bool) {
	if ref := manifest.Child(n, "image"); ref != nil && i.apply(ref.Value) != ref.Value {
		ref.Value, changed = i.apply(ref.Value), true
	}
	for _, key := range []string{"template", "jobTemplate", "spec"} {
		if child := manifest.Child(n, key); child != nil {
			changed = i.replace(child) || changed
		}
	}
	for _, key := range []string{"containers", "initContainers", "sidecars"} {
		for _, c := range cmp.Or(manifest.Child(n, key), &yaml.Node{}).Content {
			changed = i.replace(c) || changed
		}
	}
	return changed
}
