package loader

import (
	"bytes"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/compose"
	"warren.io/warren/runtime/kubernetes"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/manifest/textfile"
)

// format is what a file or a document is.
type format int

const (
	ofOthers format = iota
	ofComments
	ofCompose
	ofKubernetes
	ofWarren
	unreadable
)

// manifestWords occur in a manifest even if its syntax is broken.
var manifestWords = meta.Pattern(`apiVersion|warren\.io/|\bkind"?:`)

// isOnlyWarren reports whether all documents of a text evidently are Warren's. It spares parsing most files twice.
func isOnlyWarren(data []byte) bool {
	n := bytes.Count(data, []byte("apiVersion: "+meta.APIVersion))
	return n > 0 && n == bytes.Count(data, []byte("apiVersion")) && (bytes.HasPrefix(data, []byte("apiVersion")) ||
		bytes.Contains(data, []byte("\napiVersion")))
}

// formatOf returns the format of a file. With a single manifest in it all its documents have to be manifests.
func formatOf(t manifest.Text) format {
	if isOnlyWarren(t.Data) {
		return ofWarren
	}
	data, err := textfile.Decode(t.Data)
	if len(data) > manifest.MaxFile && err == nil { // like package-lock.json
		return formatOfLarge(data)
	}
	found, broken, sections := ofOthers, err != nil, manifest.Sections(data)
	for _, s := range sections[:min(len(sections), manifest.MaxDocuments)] {
		docs, err := s.Documents()
		if broken = broken || err != nil; slices.ContainsFunc(docs, isManifest) || err == nil && len(docs) == 0 {
			found = max(found, formatOfSection(s))
		}
	}
	switch {
	case found != ofOthers:
		return found
	case broken && isJSON(t.Name) && err == nil && !manifestWords().Match(data): // many programs allow comments in JSON
		return ofOthers
	case broken:
		return unreadable
	case len(sections) == 0 && bytes.ContainsRune(data, '#'):
		return ofComments
	case compose.Detect(data) && hasContainers(sections):
		return ofCompose
	}
	return ofOthers
}

var topVersion = meta.Pattern(`(?m)^( {0,4}"apiVersion"|apiVersion):|"apiVersion": ?"(custom\.)?warren\.io/`)

func formatOfLarge(data []byte) format {
	if topVersion().Match(data) {
		return unreadable
	}
	return ofOthers
}

func formatOfSection(s manifest.Section) format {
	if !isOnlyWarren(s.Text) && kubernetes.Recognize(manifest.Text{Data: s.Text}) {
		return ofKubernetes
	}
	return ofWarren // its reader explains all mistakes
}

// toolGroups are the API groups of files that look like manifests, but configure tools for developers.
var toolGroups = []string{"skaffold", "backstage.io", "kind.x-k8s.io", "k3d.io"}

// isManifest reports whether a document is meant as a manifest, even if a part of it is missing or misspelled.
func isManifest(doc *yaml.Node) bool {
	version, kind := scalar(doc, "apiVersion"), scalar(doc, "kind")
	_, ours := v1.Kinds.ByName(kind)
	has := func(key string) bool { return manifest.Child(doc, key) != nil }
	switch group, _, _ := strings.Cut(version, "/"); {
	case slices.Contains(toolGroups, group):
		return false
	case ours || strings.Contains(version, "warren") || kind != "" && version != "" || has("metadata") && has("spec"):
		return true
	case doc.Kind == yaml.SequenceNode:
		return slices.ContainsFunc(doc.Content, isManifest)
	}
	return (kind != "" || version != "") && (has("metadata") || has("spec"))
}

// hasContainers tells a Compose file from the settings of other programs that have a key services.
func hasContainers(sections []manifest.Section) bool {
	docs, _ := sections[0].Documents() // it has been parsed
	if len(docs) == 0 {
		return false
	}
	services := manifest.Child(docs[0], "services")
	return services != nil && slices.ContainsFunc(services.Content, func(s *yaml.Node) bool {
		return scalar(s, "image") != "" || manifest.Child(s, "build") != nil || manifest.Child(s, "extends") != nil
	})
}

// scalar returns the text at a path of keys, or "".
func scalar(n *yaml.Node, keys ...string) string {
	for _, key := range keys {
		n = manifest.Child(n, key)
	}
	if n == nil {
		return ""
	}
	return n.Value
}
