package access

import (
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// markAboveOthers keeps a worker of 0.2.1 from serving the rules above those that other Ingresses protect.
func (f *feed) markAboveOthers(shared *v1.Ingress) {
	var protected []v1.IngressRule
	for name, rules := range f.protected {
		if name != shared.Metadata.Name {
			protected = append(protected, rules...)
		}
	}
	shared.Spec.Rules = v1.MarkRules(shared.Spec.Rules, protected)
}

// trackProtection notes the protected rules of a changed object, and shares the Ingresses above them again.
func (f *feed) trackProtection(key meta.Key, o meta.Object) {
	if key.Kind != v1.IngressKind.Name {
		return
	}
	var is []v1.IngressRule
	if o != nil {
		is = o.(*v1.Ingress).Spec.ProtectedRules()
	}
	was := f.protected[key.Name]
	sameRoute := func(a, b v1.IngressRule) bool { return a.Route() == b.Route() && a.Service == b.Service }
	if slices.EqualFunc(was, is, sameRoute) {
		return
	}
	f.protected[key.Name] = is
	if len(is) == 0 {
		delete(f.protected, key.Name)
	}
	changed := slices.Concat(was, is)
	isAbove := func(r v1.IngressRule) bool { return slices.ContainsFunc(changed, r.IsAbove) }
	for other, r := range f.objects {
		if ing, ok := r.object.(*v1.Ingress); ok && slices.ContainsFunc(ing.Spec.Rules, isAbove) {
			f.set(other, ing)
		}
	}
}
