package loader

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// Release 0.2.1 merged a generator into the first object of its name, in whichever namespace. So a database may have
// been created with the password that was meant for another one.

// annotationRules on a kustomization, with the value kustomize, says that a site may lose such values.
const annotationRules = "warren.io/rules"

// noteMisdirected notes where the values of a generator that has changed base would have gone.
func (y *layer) noteMisdirected(base *generated, values v1.Values) {
	isNamesake := func(o *generated) bool { return o.secret == base.secret && o.name == base.name }
	if first := y.generated[slices.IndexFunc(y.generated, isNamesake)]; first != base {
		if first.misread == nil {
			first.misread = v1.Values{}
		}
		maps.Copy(first.misread, values)
	}
}

// misreading has the values or variables that a site may have in an object, although the files give it others.
type misreading struct {
	identity // without a namespace, it may be in any
	values   v1.Values
}

func (l *loader) keepMisreadings(site layer) {
	if l.state.acceptsRules {
		return
	}
	l.out.misreadings = append(l.out.misreadings, l.state.misreadings...)
	for _, g := range site.generated {
		if g.misread != nil {
			id := identity{kind: g.kind(), name: g.name, namespace: cmp.Or(g.namespace, defaultNamespace)}
			l.out.misreadings = append(l.out.misreadings, misreading{id, g.misread})
		}
	}
}

func (g *generated) kind() string {
	if g.secret {
		return "Secret"
	}
	return "ConfigMap"
}

// MisreadValues returns the values or variables that a site may have in one of the objects, although they are meant for
// another, or a patch changes them.
func (r *Result) MisreadValues(o meta.Object) v1.Values {
	origin := strings.Split(o.Meta().Annotations[v1.AnnotationKubernetes]+"//", "/")
	all := v1.Values{}
	for _, m := range r.misreadings {
		if (m.namespace == "" || m.namespace == origin[0]) && m.kind == origin[1] && m.name == origin[2] {
			maps.Copy(all, m.values)
		}
	}
	return all
}
