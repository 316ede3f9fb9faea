package manifest

import (
	"fmt"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/internal/unfilled"
)

// checkVariables warns of the unfilled variables that a step brings in, and fails if one replaces a real value.
// Managers refuse that themselves, but only since 0.2.6. written is the step's object with the values of its secrets.
func (s *Step) checkVariables(written meta.Object, before State) (findings []Finding, _ error) {
	if s.To == nil || !s.writes() {
		return nil, nil
	}
	var refused []unfilled.Use
	for _, u := range unfilled.Find(s.From, written) {
		isHidden := u.Before == unfilled.HiddenValue
		switch {
		case isHidden && digestOfKey(s.From, u.Key) == digestOfKey(s.To, u.Key):
		case u.Destroys(), isHidden && !u.InFile && !managersCheckVariables(before):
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

// managersCheckVariables reports whether the preview of a Secret has compared it with the values that it has now.
func managersCheckVariables(before State) bool {
	nodes := before(v1.NodeKind)
	return len(nodes) > 0 && !slices.ContainsFunc(nodes, func(o meta.Object) bool {
		n := o.(*v1.Node)
		return n.Status.Role == v1.RoleManager && !v1.Supports(n, v1.FeatureVariableGuard)
	})
}
