package manifest

import (
	"go.yaml.in/yaml/v4"

	"warren.io/warren/apis/meta"
)

// Mask takes the place of a private value. It is valid as a name and as base64, and needs no quotes.
const Mask = "masked00"

// These match the paths of what only a task's program reads, in Warren's manifests and in those of Kubernetes.
var (
	programField = meta.Pattern(`(^|\.)(env(\.[^\[]+|\[\d+\](\.value)?)|(command|args)(\[\d+\])?)$`)
	contentField = meta.Pattern(`^(spec\.)?(data|binaryData)\.`)
)

// masks reports whether a variable is to be replaced by Mask in a field of a document.
func (x Reader) masks(doc *yaml.Node, path, name string) bool {
	kind := Child(doc, "kind")
	switch {
	case x.Masked == nil || !x.Masked(name):
		return false
	case kind == nil, kind.Value == "Secret":
		return false
	case kind.Value == "Config", kind.Value == "ConfigMap":
		return contentField().MatchString(path)
	}
	return programField().MatchString(path)
}
