package get

import (
	"slices"
	"strconv"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/jsonpath"
	"warren.io/warren/cmd/warrenctl/internal/resource"
)

func (d describer) customResource(r *v1.CustomResource) [][2]string {
	owned := slices.DeleteFunc(slices.Clone(d.related), func(o meta.Object) bool { return o.Meta().Owner != meta.OwnerOf(r) })
	owns := ctl.CommaList(owned, func(o meta.Object) string { return ctl.RefName(o.Key().Kind, o.Key().Name) })
	return slices.Concat(fieldLines("spec", r.Spec.Map()), fieldLines("status", r.Status.Map()), [][2]string{{"owns", owns}})
}

// fieldLines returns a line for each value in nested maps. Lists are JSON.
func fieldLines(path string, fields map[string]any) (lines [][2]string) {
	for _, name := range meta.SortedKeys(fields) {
		if inner, ok := fields[name].(map[string]any); ok {
			lines = append(lines, fieldLines(path+"."+name, inner)...)
		} else {
			lines = append(lines, [2]string{path + "." + name, jsonpath.Text(fields[name])})
		}
	}
	return lines
}

func (d describer) definition(crd *v1.CustomResourceDefinition) [][2]string {
	return [][2]string{
		{"kind", crd.Spec.KindName},
		{"plural", crd.Spec.Plural},
		{"columns", ctl.CommaList(crd.Spec.Columns, func(c v1.CustomColumn) string { return c.Name + " (" + c.Field + ")" })},
		{"objects", strconv.Itoa(len(resource.OfKind(resource.DeclaredKind(crd), d.related)))},
		{"schema", "warrenctl explain " + crd.Metadata.Name + ".spec"},
	}
}
