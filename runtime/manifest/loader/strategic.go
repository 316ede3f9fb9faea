package loader

import (
	"encoding/json"
	"errors"

	"go.yaml.in/yaml/v4"

	"warren.io/warren/runtime/manifest"
)

// StrategicMerge patches a document as a kustomization does: maps are merged, and so are lists whose items have a name, a path or a
// port. Both are in YAML or JSON, and the result is in JSON.
func StrategicMerge(doc, patch []byte) ([]byte, error) {
	var nodes [2]*yaml.Node
	for i, text := range [][]byte{doc, patch} {
		var n yaml.Node
		if err := yaml.Unmarshal(text, &n); err != nil {
			return nil, err
		}
		if len(n.Content) == 0 || n.Content[0].Kind != yaml.MappingNode {
			return nil, errors.New("a patch must be a fragment of a manifest")
		}
		var err error
		if nodes[i], err = manifest.Expand(n.Content[0]); err != nil {
			return nil, err
		}
	}
	merged := mergerFor(nodes[0]).merge(nodes[0], nodes[1], "")
	if merged == nil {
		return nil, errors.New("a patch cannot delete the whole object")
	}
	var value map[string]any
	if err := merged.Decode(&value); err != nil {
		return nil, err
	}
	return json.Marshal(value)
}
