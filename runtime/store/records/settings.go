package records

// IsSetting reports whether an annotation stands in for a field of the spec.
func IsSetting(annotation string) bool {
	c := ofAnnotation(annotation)
	return c == setting || c == composeSetting
}
