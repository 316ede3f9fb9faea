package loader

import (
	"cmp"
	"maps"
	"slices"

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
	if first := y.generated[slices.IndexFunc(y.generated, isNamesake)]; first != base && first.secret {
		if first.misread == nil {
			first.misread = v1.Values{}
		}
		maps.Copy(first.misread, values)
	}
}

func (l *loader) keepMisdirected(site layer) {
	for _, g := range site.generated {
		if g.misread != nil && !l.state.acceptsRules {
			l.out.misdirected = append(l.out.misdirected, g)
		}
	}
}

// MisreadValues returns the values that a site may have in one of the Secrets, although they are meant for another.
func (r *Result) MisreadValues(secret meta.Object) v1.Values {
	for _, g := range r.misdirected {
		origin := cmp.Or(g.namespace, defaultNamespace) + "/Secret/" + g.name
		if secret.Meta().Annotations[v1.AnnotationKubernetes] == origin {
			return g.misread
		}
	}
	return nil
}
