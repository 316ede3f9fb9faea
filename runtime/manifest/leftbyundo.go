package manifest

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// ErrPartialUndo is an error of CheckUndo.
var ErrPartialUndo = errors.New("has changes that an undo cannot take back")

// routineSettings change in many a release or between two, and seldom break a service. dependsOn names each release's
// migration.
var routineSettings = []string{"spec.replicas", "spec.update", "spec.dependsOn", "spec.dockerLabels", "metadata.labels"}

// CheckUndo refuses an undo to a revision that nobody has chosen, if the mistake may be outside the template. It would
// stay, and a good change might go in its place. The arguments are those of LeftByUndo.
func CheckUndo(svc *v1.Service, all []*v1.Revision, to *v1.Revision, lastChange meta.Object) error {
	isRoutine := func(change string) bool { return slices.Contains(routineSettings, settingName.FindString(change)) }
	suspects := LeftByUndo(svc, all, all[0], lastChange)
	hasFailed := RollbackOf(svc) != nil || svc.Status.Rollout != nil && svc.Status.Rollout.Failed
	if hasFailed || !all[0].Status.Good {
		suspects = slices.DeleteFunc(suspects, isRoutine) // no good change would go
	}
	for _, r := range all {
		if len(suspects) == 0 && r.Spec.Number > to.Spec.Number {
			suspects = slices.DeleteFunc(settingsNamedIn(visible(r.Spec.Cause)), isRoutine)
		}
	}
	if len(suspects) == 0 {
		return nil
	}
	return fmt.Errorf("%s %w: %s", refName(svc.Key()), ErrPartialUndo, strings.Join(suspects, "; "))
}

// LeftByUndo describes the changes of a service that are newer than a revision, and that stay when the service returns
// to it, since they are outside the template. all is the result of RevisionsOf. lastChange is the service's event with
// the reason v1.ReasonChanged, or nil.
func LeftByUndo(svc *v1.Service, all []*v1.Revision, to *v1.Revision, lastChange meta.Object) (left []string) {
	now, earlier := v1.RevisionSettings(svc), map[string]string{}
	// A revision may have no settings, as the first one of a service. What followed such a
	// revision is known only from the description of a change. So is a return to the value that a revision began with.
	var described []string
	next := ""
	if e, ok := lastChange.(*v1.Event); ok && !e.Status.Last.Before(svc.Metadata.Created) {
		next = e.Status.Message
		if current := all[0]; next != current.Spec.Cause && !e.Status.Last.Before(current.Metadata.Created) {
			described = append(described, next)
		}
	}
	for _, r := range all {
		if r.Spec.Number < to.Spec.Number {
			break
		}
		if then := v1.RecordedSettings(r); then == nil {
			described = append(described, next)
		} else {
			addDifferences(earlier, then, now)
		}
		next = r.Spec.Cause
	}
	for _, path := range meta.SortedKeys(earlier) {
		left = append(left, visible(path+" "+cmp.Or(earlier[path], "-")+" -> "+cmp.Or(now[path], "-")))
	}
	named := map[string]bool{} // only the newest change of a field stays
	for _, description := range described {
		for _, change := range settingsNamedIn(description) {
			path, _, _ := strings.Cut(change, " ")
			if _, isListed := earlier[settingName.FindString(path)]; !isListed && !named[path] {
				left, named[path] = append(left, visible(change)), true
			}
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

var (
	// nextPart matches a separator in the description of a change, and the beginning of the part that follows it.
	nextPart    = regexp.MustCompile(`[:,] (spec\.|metadata\.|\w+ requested|and \d+ more fields)`)
	settingName = regexp.MustCompile(`^(spec\.\w+|metadata\.labels)`)
)

// settingsNamedIn returns the parts of the description of a change that are about fields outside the template.
func settingsNamedIn(description string) (changes []string) {
	matches := nextPart.FindAllStringSubmatchIndex(description, -1)
	for i, match := range matches {
		end := len(description)
		if i+1 < len(matches) {
			end = matches[i+1][0]
		}
		if part := description[match[2]:end]; IsSetting(part) {
			changes = append(changes, part)
		}
	}
	return changes
}

// IsSetting reports whether a path leads to the labels of a service, or to a field outside its template.
func IsSetting(path string) bool {
	name := settingName.FindString(path)
	return name != "" && meta.OutlineOf("template", v1.TaskTemplate{}).Field(strings.TrimPrefix(name, "spec.")) == nil
}
