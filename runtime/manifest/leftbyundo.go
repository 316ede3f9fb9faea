package manifest

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// LeftByUndo describes the changes of a service that are newer than a revision, and that stay when the service returns
// to it, since they are outside the template. all is the result of RevisionsOf. lastChange is the service's event with
// the reason v1.ReasonChanged, or nil.
func LeftByUndo(svc *v1.Service, all []*v1.Revision, to *v1.Revision, lastChange meta.Object) (left []string) {
	now, earlier := v1.RevisionSettings(svc), map[string]string{}
	// The first revision of a service has no settings, and neither have those of release 0.2.5. What followed such a
	// revision is known only from the description of a change.
	var described []string
	next := ""
	if e, ok := lastChange.(*v1.Event); ok && !e.Status.Last.Before(svc.Metadata.Created) {
		next = e.Status.Message
	}
	for _, r := range all {
		if r.Spec.Number < to.Spec.Number {
			break
		}
		if r.Spec.Settings == nil {
			described = append(described, next)
		} else {
			addDifferences(earlier, r.Spec.Settings, now)
		}
		next = r.Spec.Cause
	}
	for _, path := range meta.SortedKeys(earlier) {
		left = append(left, visible(path+" "+cmp.Or(earlier[path], "-")+" -> "+cmp.Or(now[path], "-")))
	}
	for _, description := range slices.Compact(described) {
		isUnlisted := func(path string) bool { _, listed := earlier[path]; return !listed }
		if slices.ContainsFunc(settingsNamedIn(description), isUnlisted) {
			left = append(left, "what is outside the template in this change by "+visible(description))
		}
	}
	return left
}

// addDifferences adds the earlier value of each setting that has changed, unless found has the setting already.
func addDifferences(found, then, now map[string]string) {
	both := maps.Clone(then)
	maps.Copy(both, now)
	for path := range both {
		if _, known := found[path]; !known && then[path] != now[path] {
			found[path] = then[path]
		}
	}
}

var namedField = regexp.MustCompile(`[:,] (spec\.\w+|metadata\.labels|and \d+ more fields)`)

// settingsNamedIn returns the paths outside the template that the description of a change names. Fields that it only
// counts may be such paths, so the count is returned too.
func settingsNamedIn(description string) (paths []string) {
	for _, match := range namedField.FindAllStringSubmatch(description, -1) {
		if name, isSpec := strings.CutPrefix(match[1], "spec."); !isSpec || !isTemplateField(name) {
			paths = append(paths, match[1])
		}
	}
	return paths
}

func isTemplateField(name string) bool {
	return meta.OutlineOf("template", v1.TaskTemplate{}).Field(name) != nil
}
