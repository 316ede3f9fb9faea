package loader

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"
	"sigs.k8s.io/kustomize/api/types"
	"sigs.k8s.io/kustomize/kyaml/filesys"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/internal/osfile"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/manifest/textfile"
)

// Limits of what kustomize gets. It cannot be interrupted, and takes quadratic time for objects, items and keys.
const (
	maxStagedObjects = 500
	maxStagedItems   = 1000
	maxStagedBytes   = 32 << 20
	maxStagedSteps   = 2_000_000
)

// errNotKubernetes means that a tree has something that only Warren's own rules know.
var errNotKubernetes = errors.New("is not a tree of Kubernetes manifests")

// stagedFields are the fields of a kustomization that kustomize gets. The others run programs, change the schema of
// the whole process, or copy values, by which a few lines can double a document again and again.
var stagedFields = []string{
	"apiVersion", "kind", "metadata", "resources", "bases", "components", "namespace", "namePrefix", "nameSuffix",
	"labels", "commonLabels", "commonAnnotations", "images", "replicas", "patches", "patchesStrategicMerge",
	"patchesJson6902", "configMapGenerator", "secretGenerator", "generatorOptions", "sortOptions", "buildMetadata",
}

// stage is a copy of a tree in memory, for kustomize. That fetches whatever looks like a URL, and has no option
// against it. So it never sees a path that a user has written: all files get new names.
type stage struct {
	*loader
	files   filesys.FileSystem
	names   int
	parents []string
	// origins are the places of the manifests, by their new names.
	origins map[string]origin
	// hasSecrets is set if a message that quotes the files could show one.
	hasSecrets bool

	objects int
	total   size
	// passes counts what visits all objects. perObject and perMap are the bytes that may be copied into each of those.
	passes, perObject, perMap int
}

// size is the size of YAML without aliases.
type size struct{ bytes, values, maps int }

func refusal(file, format string, args ...any) error {
	return &manifest.Problems{List: []manifest.Problem{problem(file, 0, format, args...)}}
}

// checkSize refuses a tree that could take too much memory or time.
func (s *stage) checkSize(file string) error {
	bytes := int64(s.total.bytes) + int64(s.perObject)*int64(s.objects) + int64(s.perMap)*int64(s.total.maps)
	switch {
	case s.objects > maxStagedObjects:
		return refusal(file, "the kustomization has more than %d objects", maxStagedObjects)
	case bytes > maxStagedBytes:
		return refusal(file, "the kustomization may expand to more than %s", meta.Bytes(maxStagedBytes))
	case int64(s.passes)*int64(s.total.values+s.objects*s.objects/10) > maxStagedSteps:
		return refusal(file, "the kustomization takes more than %d steps: warrenctl help limits", maxStagedSteps)
	}
	return s.ctx.Err()
}

func (s *stage) newName() string {
	s.names++
	return fmt.Sprintf("file%d", s.names)
}

func (s *stage) write(dir string, data []byte) (string, error) {
	name := s.newName()
	return name, s.files.WriteFile(filepath.Join(dir, name), data)
}

// stageKustomization copies a kustomization with all that it names, and returns its new directory.
//
//nolint:staticcheck // users' files still have the deprecated fields
func (s *stage) stageKustomization(file string) (string, error) {
	at, _ := s.tree.real(file) // reading it reports that
	if slices.Contains(s.parents, at) {
		return "", refusal(file, "is among its own resources")
	}
	s.parents = append(s.parents, at)
	defer func() { s.parents = s.parents[:len(s.parents)-1] }()
	k, unsupported, err := s.parse(file)
	if err != nil {
		return "", err
	}
	dir := string(filepath.Separator) + s.newName()
	if k.Resources, err = s.stageResources(file, dir, k.Resources); err != nil {
		return "", err
	}
	if k.Components, err = s.stageResources(file, dir, k.Components); err != nil {
		return "", err
	}
	if unsupported != "" {
		return "", refusal(file, "%s: is not supported. %s", unsupported, allOfKustomize)
	}
	if err := cmp.Or(s.stageGenerators(file, dir, k), s.stagePatches(file, k)); err != nil {
		return "", err
	}
	if len(k.CommonLabels) > 0 { // kustomize would print that the field is deprecated
		k.Labels = append(k.Labels, types.Label{Pairs: k.CommonLabels, IncludeSelectors: true})
	}
	jsonPatches := k.PatchesJson6902
	k.CommonLabels, k.SortOptions, k.PatchesJson6902 = nil, nil, nil
	k.BuildMetadata = []string{types.OriginAnnotations}
	s.passes += 1 + len(k.Labels) + len(k.Images) + len(k.Replicas)
	s.perMap += len(fmt.Sprint(k.Namespace, k.NamePrefix, k.NameSuffix, k.Labels, k.CommonAnnotations, k.Images))
	for _, label := range k.Labels {
		s.perMap += len(label.FieldSpecs) * len(fmt.Sprint(label.Pairs))
	}
	if err := s.checkSize(file); err != nil {
		return "", err
	}
	if len(jsonPatches) > 0 {
		return s.writeWithJSONPatches(dir, k, jsonPatches)
	}
	return dir, s.writeKustomization(dir, k)
}

func (s *stage) writeKustomization(dir string, k *types.Kustomization) error {
	data, err := json.Marshal(k)
	return cmp.Or(err, s.files.WriteFile(filepath.Join(dir, "kustomization.yaml"), data))
}

// writeWithJSONPatches names the transformer behind patchesJson6902, since kustomize would print that the field is
// deprecated. Transformers run last, so replicas and images move to an outer kustomization, whose directory it returns.
func (s *stage) writeWithJSONPatches(dir string, k *types.Kustomization, patches []types.Patch) (string, error) {
	for i, p := range patches {
		data, err := json.Marshal(map[string]any{
			"apiVersion": "builtin", "kind": "PatchJson6902Transformer",
			"metadata": map[string]string{"name": fmt.Sprint("patch", i)},
			"target":   cmp.Or(p.Target, &types.Selector{}), "jsonOp": p.Patch,
		})
		if err != nil {
			return "", err
		}
		name, err := s.write(dir, data)
		if err != nil {
			return "", err
		}
		k.Transformers = append(k.Transformers, name)
	}
	outer := &types.Kustomization{TypeMeta: k.TypeMeta, BuildMetadata: k.BuildMetadata}
	outer.Replicas, k.Replicas = k.Replicas, nil
	outer.Images, k.Images = k.Images, nil
	if k.Kind == types.ComponentKind {
		outer.Components = []string{".." + dir}
	} else {
		outer.Resources = []string{".." + dir}
	}
	outerDir := string(filepath.Separator) + s.newName()
	return outerDir, cmp.Or(s.writeKustomization(dir, k), s.writeKustomization(outerDir, outer))
}

// parse returns a kustomization, and a field of it that is not supported, or "".
func (s *stage) parse(file string) (k *types.Kustomization, unsupported string, err error) {
	docs, err := s.readDocuments(file)
	if err != nil {
		return nil, "", err
	}
	if len(docs) != 1 || docs[0].Kind != yaml.MappingNode {
		return nil, "", refusal(file, "must have exactly one kustomization")
	}
	doc := docs[0]
	isComponent := scalar(doc, "kind") == types.ComponentKind
	if manifest.Child(doc, "values") != nil || isComponent && len(s.parents) == 1 {
		return nil, "", errNotKubernetes
	}
	for field := range slices.Chunk(slices.Clone(doc.Content), 2) {
		if name := field[0].Value; !slices.Contains(stagedFields, name) {
			remove(doc, name)
			if len(field[1].Content) > 0 || field[1].Value != "" {
				unsupported = cmp.Or(unsupported, name)
			}
		}
	}
	k = &types.Kustomization{}
	data, err := manifest.NodeText(doc)
	if err = cmp.Or(err, k.Unmarshal(data)); err != nil {
		return nil, "", refusal(file, "%v", err)
	}
	k.FixKustomization()
	items := len(k.Resources) + len(k.Components) + len(k.ConfigMapGenerator) + len(k.SecretGenerator)
	if items == 0 && !isComponent && unsupported == "" { // as after a copy that broke off
		return nil, "", refusal(file, "has no resources")
	}
	return k, unsupported, nil
}

// stageResources copies the items of resources or components, and returns their new names.
func (s *stage) stageResources(file, dir string, items []string) (names []string, err error) {
	for _, item := range items {
		name := beside(file, item)
		info, err := s.tree.stat(name)
		if err != nil {
			return nil, refusal(file, "%s", explainResource(item, err))
		}
		var more []string
		if info.IsDir() {
			more, err = s.stageDirectory(name)
		} else {
			more, err = s.stageManifests(name, dir)
		}
		if err != nil {
			return nil, err
		}
		names = append(names, more...)
	}
	return names, nil
}

func (s *stage) stageDirectory(name string) ([]string, error) {
	entries, err := s.tree.ReadDir(name)
	if err != nil {
		return nil, refusal(name, "%v", osfile.Cause(err))
	}
	for _, e := range entries {
		if file := filepath.Join(name, e.Name()); s.isKustomization(file) {
			dir, err := s.stageKustomization(file)
			return []string{".." + dir}, err
		}
	}
	return nil, errNotKubernetes
}

// stageManifests gives each document a file of its own, by which its line is found again.
func (s *stage) stageManifests(file, dir string) (names []string, err error) {
	if data, _ := s.tree.peek(file); isOnlyWarren(data) || isKustomization(file) { // reading it reports an error
		return nil, errNotKubernetes
	}
	docs, err := s.readDocuments(file)
	if err != nil {
		return nil, err
	}
	for _, doc := range docs {
		data, err := manifest.NodeText(doc)
		if err != nil || formatOfSection(manifest.Section{Text: data}) != ofKubernetes {
			return nil, errNotKubernetes
		}
		s.objects += countObjects(doc)
		name, err := s.write(dir, data)
		if err = cmp.Or(err, s.checkSize(file)); err != nil {
			return nil, err
		}
		s.origins[name] = origin{file: file, line: doc.Line}
		names = append(names, name)
	}
	return names, nil
}

// countObjects counts a document and, if it is a List, its items.
func countObjects(doc *yaml.Node) int {
	n := 1
	for _, item := range cmp.Or(manifest.Child(doc, "items"), &yaml.Node{}).Content {
		n += countObjects(item)
	}
	return n
}

func (s *stage) stageGenerators(file, dir string, k *types.Kustomization) error {
	k.GeneratorOptions = cmp.Or(k.GeneratorOptions, &types.GeneratorOptions{})
	k.GeneratorOptions.DisableNameSuffixHash = true // see generatorOptions
	s.perObject += len(fmt.Sprint(k.GeneratorOptions))
	var all []*types.GeneratorArgs
	for i := range k.ConfigMapGenerator {
		all = append(all, &k.ConfigMapGenerator[i].GeneratorArgs)
	}
	for i := range k.SecretGenerator {
		all = append(all, &k.SecretGenerator[i].GeneratorArgs)
		s.hasSecrets = true
	}
	for _, g := range all {
		sources := generator{Behavior: g.Behavior, Files: g.FileSources, Envs: g.EnvSources, Literals: g.LiteralSources}
		values, err := s.generatorValues(file, sources)
		if err != nil {
			return refusal(file, "generator %s: %v", g.Name, err)
		}
		if len(values) > maxStagedItems {
			return refusal(file, "generator %s: has more than %d keys", g.Name, maxStagedItems)
		}
		s.objects++
		g.KvPairSources = types.KvPairSources{}
		for _, key := range meta.SortedKeys(values) {
			if !isPlainKey(key) || strings.Contains(key, "=") {
				return refusal(file, "generator %s: %q is not a valid key", g.Name, key)
			}
			s.total.bytes += len(key) + len(values[key])
			s.total.values += len(values)
			name, err := s.write(dir, values[key])
			if err = cmp.Or(err, s.checkSize(file)); err != nil {
				return err
			}
			g.FileSources = append(g.FileSources, key+"="+name)
		}
	}
	return nil
}

//nolint:staticcheck // users' files still have the deprecated fields
func (s *stage) stagePatches(file string, k *types.Kustomization) (err error) {
	var first []types.Patch
	for _, item := range k.PatchesStrategicMerge {
		if strings.Contains(string(item), "\n") {
			first = append(first, types.Patch{Patch: string(item)})
		} else {
			first = append(first, types.Patch{Path: string(item)})
		}
	}
	k.PatchesStrategicMerge = nil
	if k.Patches, err = s.inline(file, append(first, k.Patches...)); err != nil {
		return err
	}
	k.PatchesJson6902, err = s.inline(file, k.PatchesJson6902)
	return err
}

// inline returns patches that name no files, one for each document.
func (s *stage) inline(file string, patches []types.Patch) (out []types.Patch, err error) {
	for _, p := range patches {
		var docs []*yaml.Node
		switch {
		case (p.Path == "") == (p.Patch == ""):
			err = refusal(file, pathOrPatch)
		case p.Path != "":
			docs, err = s.readDocuments(beside(file, p.Path))
		default:
			docs, err = s.parseDocuments(file, []byte(p.Patch))
		}
		if err != nil {
			return nil, err
		}
		for _, doc := range docs {
			data, err := manifest.NodeText(doc)
			if err = cmp.Or(err, checkOperations(doc)); err != nil {
				return nil, refusal(file, "patches: %v", err)
			}
			s.passes += countObjects(doc)
			if p.Target != nil {
				s.perObject += len(data) * nodeCost
			}
			out = append(out, types.Patch{Patch: string(data), Target: p.Target, Options: p.Options})
		}
	}
	return out, nil
}

// nodeCost is about how many times its text a parsed document takes in memory.
const nodeCost = 16

func checkOperations(patch *yaml.Node) error {
	if patch.Kind != yaml.SequenceNode {
		return nil
	}
	for _, o := range patch.Content {
		if op := scalar(o, "op"); !slices.Contains([]string{"add", "replace", "remove", "move", "test"}, op) {
			return fmt.Errorf("op: %q is not supported; write add, replace, remove, move or test", op)
		}
		if at := scalar(o, "path"); !isPlainKey(at[strings.LastIndexByte(at, '/')+1:]) {
			return fmt.Errorf("path: %q is not valid; write one like /spec/replicas", at)
		}
	}
	return nil
}

func (s *stage) readDocuments(file string) ([]*yaml.Node, error) {
	data, err := s.tree.ReadFile(file)
	switch {
	case err != nil:
		return nil, refusal(file, "%v", osfile.Cause(err))
	case len(data) > manifest.MaxFile:
		return nil, refusal(file, "is larger than %s", meta.Bytes(manifest.MaxFile))
	case isBlank(data):
		return nil, refusal(file, "is %v", manifest.ErrEmptyFile)
	}
	if !slices.Contains(s.out.Manifests, file) {
		s.out.Manifests = append(s.out.Manifests, file)
	}
	s.noteReader(file)
	return s.parseDocuments(file, data)
}

// parseDocuments returns the documents of a text, without aliases.
func (s *stage) parseDocuments(file string, data []byte) (all []*yaml.Node, err error) {
	if data, err = textfile.Decode(data); err != nil {
		return nil, refusal(file, "%v", err)
	}
	s.total.bytes += len(data)
	for _, section := range manifest.Sections(data) {
		docs, err := section.Documents()
		if err != nil {
			return nil, refusal(file, "%v", err)
		}
		for _, doc := range docs {
			if doc, err = manifest.Expand(doc); err == nil {
				err = s.admit(doc, 0)
			}
			if err != nil {
				return nil, refusal(file, "%v", err)
			}
			if err := s.checkSize(file); err != nil {
				return nil, err
			}
			doc.Line += section.Before
			all = append(all, doc)
		}
	}
	return all, s.checkSize(file)
}

func isPlainKey(key string) bool { return key != "" && key != "<<" }

// admit counts a node, and refuses what has no form in JSON: kustomize may call log.Fatal on it.
func (s *stage) admit(n *yaml.Node, depth int) error {
	const nodeBytes = 160
	s.total.values++
	s.total.bytes += nodeBytes + len(n.Value) + 4*depth
	s.hasSecrets = s.hasSecrets || scalar(n, "kind") == "Secret"
	items := len(n.Content)
	if n.Kind == yaml.MappingNode {
		s.total.maps++
		items /= 2
		for field := range slices.Chunk(n.Content, 2) {
			if !isPlainKey(field[0].Value) {
				return fmt.Errorf("%q is not a valid key", field[0].Value)
			}
			field[0].Tag = "!!str"
		}
	}
	switch {
	case items > maxStagedItems:
		return fmt.Errorf("has a list or a map with more than %d items", maxStagedItems)
	case n.Style&yaml.TaggedStyle != 0 && (n.Tag != "!!str" || n.Kind != yaml.ScalarNode):
		return errors.New("has a YAML tag other than !!str")
	case n.ShortTag() == "!!float" && strings.ContainsAny(n.Value, "nN"):
		return errors.New("has .inf or .nan; put it in quotes")
	}
	for _, child := range n.Content {
		if err := s.admit(child, depth+1); err != nil {
			return err
		}
	}
	return nil
}
