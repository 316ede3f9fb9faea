package manifest

import (
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest/unfilled"
)

// checkVariables refuses the unfilled variables that a step brings in, and warns of those that a script may mean. Managers refuse
// only those that replace a real value. written is the step's object with the values of its secrets.
func (s *Step) checkVariables(written meta.Object) (findings []Finding, _ error) {
	if s.To == nil || !s.writes() {
		return nil, nil
	}
	var refused []unfilled.Use
	for _, u := range unfilled.Find(s.From, written) {
		isHidden := u.Before == unfilled.HiddenValue
		switch {
		case isHidden && digestOfKey(s.From, u.Key) == digestOfKey(s.To, u.Key):
		case u.IsMissing():
			refused = append(refused, u)
		case u.InFile && u.Before == unfilled.Nothing:
		default:
			message := fmt.Sprintf("%s: %s: ${%s} is stored as it is; %s", refName(s.Key), u.Path, u.Name, u.Advice())
			findings = append(findings, Finding{Reason: VariableUnfilled, Object: s.Key, Message: message})
		}
	}
	return findings, unfilled.Refuse(s.Key, refused)
}

func digestOfKey(secret meta.Object, key string) string {
	for _, k := range secret.(*v1.Secret).Spec.Keys {
		if k.Name == key {
			return k.Digest
		}
	}
	return ""
}

// guardedAmong returns those of the escaped variables of a text that would be taken for unfilled ones.
func guardedAmong(escaped []string, path, text string) []string {
	if len(escaped) == 0 {
		return nil
	}
	slices.Sort(escaped)
	return slices.DeleteFunc(unfilled.Guarded(path, text), func(name string) bool {
		_, isEscaped := slices.BinarySearch(escaped, name)
		return !isEscaped
	})
}

// declareLiteral adds variables to the annotation of a document, since a manager does not see that they were escaped.
func declareLiteral(doc *yaml.Node, names []string) {
	if len(names) == 0 {
		return
	}
	annotations := ownChild(ownChild(doc, "metadata", yaml.MappingNode), "annotations", yaml.MappingNode)
	if text := ownChild(annotations, unfilled.Annotation, yaml.ScalarNode); text != nil {
		names = append(names, strings.FieldsFunc(text.Value, func(r rune) bool { return r == ',' || r == ' ' })...)
		slices.Sort(names)
		text.SetString(strings.Join(slices.Compact(names), ","))
	}
}

// ownChild returns a field of a mapping, which it adds if need be. It returns nil for one of another kind, and for one
// that an anchor or a merge key may share with another place.
func ownChild(n *yaml.Node, name string, kind yaml.Kind) *yaml.Node {
	if n == nil || n.Kind != yaml.MappingNode || Child(n, "<<") != nil {
		return nil
	}
	child := Child(n, name)
	if child == nil {
		key := &yaml.Node{Line: n.Line}
		key.SetString(name)
		child = &yaml.Node{Kind: kind, Line: n.Line}
		n.Content = append(n.Content, key, child)
	}
	if child.Kind != kind || child.Anchor != "" {
		return nil
	}
	return child
}
