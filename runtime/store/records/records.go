// Package records decides which of Warren's own annotations and labels outlast a write. They record such things as an
// override, a pause or a restart, so a write that does not mention one keeps it.
//
// The package is not for users, and may change in any release.
package records

import (
	"bytes"
	"encoding/json"
	"maps"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// Keep adds the records of a stored object to the metadata that replaces its own, unless the writer has removed them
// on purpose. There are two ways to do that: with an empty value, or by deleting the record from a current copy of the
// object, as warrenctl does.
func Keep(stored, written *meta.Metadata) {
	if isCurrentCopy(stored, written) {
		return
	}
	keepUnless(stored, written, func(string) bool { return false })
	maps.DeleteFunc(written.Annotations, func(name, value string) bool { return value == "" && ofAnnotation(name) != plain })
	maps.DeleteFunc(written.Labels, func(name, value string) bool { return value == "" && ofLabel(name) != plain })
}

// isCurrentCopy reports whether the writer has seen the stored records. A UID and a revision alone do not show that,
// since callers also send them as mere conditions.
func isCurrentCopy(stored, written *meta.Metadata) bool {
	return written.UID == stored.UID && written.Revision == stored.Revision && written.Created.IsZero() == stored.Created.IsZero()
}

// KeepForPatch puts back the records that a patch in JSON has removed without naming them, as one does that replaces
// all annotations.
func KeepForPatch(stored, patched *meta.Metadata, patch []byte) {
	named := map[string]bool{}
	decoder := json.NewDecoder(bytes.NewReader(patch))
	decoder.UseNumber()
	for token, err := decoder.Token(); err == nil; token, err = decoder.Token() {
		if text, ok := token.(string); ok {
			lastOfPointer := strings.ReplaceAll(text[strings.LastIndexByte(text, '/')+1:], "~1", "/")
			named[text], named[lastOfPointer] = true, true
		}
	}
	keepUnless(stored, patched, func(name string) bool { return named[name] })
}

func keepUnless(stored, written *meta.Metadata, isRemoved func(name string) bool) {
	addMissing(&written.Annotations, stored.Annotations, func(name string) bool { return ofAnnotation(name) != plain && !isRemoved(name) })
	addMissing(&written.Labels, stored.Labels, func(name string) bool { return ofLabel(name) != plain && !isRemoved(name) })
}

// KeepForManifest gives the metadata of a manifest the records that it has after it is applied. For a new object,
// stored is empty. isRevision says that the manifest belongs to a revision of a set, which a rollback has to restore
// exactly.
func KeepForManifest(stored, manifest *meta.Metadata, isRevision bool) {
	statesAllSettings := isRevision || manifest.Annotations[v1.AnnotationCompose] != ""
	maps.DeleteFunc(manifest.Annotations, func(name, _ string) bool {
		c := ofAnnotation(name)
		return c == state || c == origin && stored.Annotations[name] != ""
	})
	addMissing(&manifest.Annotations, stored.Annotations, func(name string) bool {
		c := ofAnnotation(name)
		return c == state || c == origin || c == composeSetting && !statesAllSettings
	})
	addMissing(&manifest.Labels, stored.Labels, func(name string) bool { return ofLabel(name) == state })
}

func addMissing(to *map[string]string, from map[string]string, isKept func(name string) bool) {
	for name, value := range from {
		if _, isSet := (*to)[name]; !isSet && isKept(name) {
			meta.SetEntry(to, name, value)
		}
	}
}
