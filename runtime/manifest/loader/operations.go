package loader

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v4"

	"warren.io/warren/runtime/manifest"
)

// applyOperations applies a JSON patch (RFC 6902) with the operations add, replace and remove. It works on nodes, since a conversion to
// JSON would lose which values were written without quotes.
func applyOperations(doc, operations *yaml.Node) error {
	for _, o := range operations.Content {
		op, path, value := scalar(o, "op"), scalar(o, "path"), manifest.Child(o, "value")
		switch {
		case op != "add" && op != "replace" && op != "remove":
			return fmt.Errorf("op: %q is not supported; write add, replace or remove", op)
		case !strings.HasPrefix(path, "/"):
			return fmt.Errorf("path: %q is not valid; write one like /spec/replicas", path)
		case value == nil && op != "remove":
			return fmt.Errorf("%s %s: value is required", op, path)
		}
		if err := operate(doc, op, strings.Split(path[1:], "/"), value); err != nil {
			return fmt.Errorf("%s %s in %s/%s: %w", op, path, scalar(doc, "kind"), scalar(doc, "metadata", "name"), err)
		}
	}
	return nil
}

func operate(n *yaml.Node, op string, path []string, value *yaml.Node) error {
	key, adds := strings.NewReplacer("~1", "/", "~0", "~").Replace(path[0]), op == "add" && len(path) == 1
	if n.Kind == yaml.MappingNode {
		switch child := manifest.Child(n, key); {
		case child == nil && !adds:
			return errors.New("there is no " + key)
		case len(path) > 1:
			return operate(child, op, path[1:], value)
		case op == "remove":
			remove(n, key)
		default:
			put(n, key, value)
		}
		return nil
	}
	i, err := strconv.Atoi(key)
	if key == "-" {
		i, err = len(n.Content), nil
	}
	switch {
	case n.Kind != yaml.SequenceNode || err != nil || i < 0 || i > len(n.Content) || i == len(n.Content) && !adds:
		return errors.New("there is no " + key)
	case len(path) > 1:
		return operate(n.Content[i], op, path[1:], value)
	case adds:
		n.Content = slices.Insert(n.Content, i, value)
	case op == "remove":
		n.Content = slices.Delete(n.Content, i, i+1)
	default:
		n.Content[i] = value
	}
	return nil
}
