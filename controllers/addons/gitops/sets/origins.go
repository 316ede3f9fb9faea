package sets

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/rollback"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy/projects"
)

// These limit the size of the status.
const (
	maxOrigins = 8
	maxSteps   = 200
)

// recordOrigins notes that a revision has made the changes of a commit, except for those that it only repeats.
func recordOrigins(st *v1.SetStatus, v v1.SetVersion, c Commit) {
	own := v1.SetOrigin{Version: v, Since: c.Revision}
	for _, entry := range meta.SortedKeys(c.Changed) {
		isSameJob := keyOf(entry).Kind == v1.JobKind.Name && st.Changed[entry] != "" // each commit names it
		if !isSameJob && !slices.Contains(c.Repeated, keyOf(entry)) {
			own.Changed = append(own.Changed, entry)
		}
	}
	if len(own.Changed) > 0 {
		st.Origins = append(st.Origins[max(len(st.Origins)-maxOrigins+1, 0):], own)
	}
}

// originsOf returns the revisions that have changed some members since the good one, or else last, the oldest first.
// It returns none unless that is known of all.
func originsOf(st *v1.SetStatus, entries ...string) (versions []v1.SetVersion) {
	found := map[string]bool{}
	for _, o := range slices.Backward(st.Origins) {
		counts := false
		for _, entry := range entries {
			if slices.Contains(o.Changed, entry) && (o.Since >= st.Since || !found[entry]) {
				counts, found[entry] = true, true
			}
		}
		if counts {
			versions = slices.Insert(versions, 0, o.Version)
		}
	}
	if len(found) < len(entries) {
		return nil
	}
	return versions
}

// blame names the revisions that may have broken a member.
func blame(st *v1.SetStatus, entry string, otherwise v1.SetVersion) string {
	var names []string
	for _, v := range originsOf(st, entry) {
		names = append(names, v.About())
	}
	return cmp.Or(strings.Join(slices.Compact(names), " or "), otherwise.About())
}

func titleOf(v v1.SetVersion) string { return strings.TrimSuffix(v.Title, rollback.InPart) }

// stepOf says from which revision a version has an object. ok is false if no rollback has decided about that.
func stepOf(v v1.SetVersion, key meta.Key) (_ v1.UndoStep, ok bool) {
	if i := slices.IndexFunc(v.Steps, func(s v1.UndoStep) bool { return s.Object == key }); i >= 0 {
		return v.Steps[i], true
	}
	return v1.UndoStep{From: titleOf(v)}, false
}

// mixOf returns the version of a commit that mixes two revisions, with the origin of each object.
func mixOf(c Commit, earlier, later v1.SetVersion) v1.SetVersion {
	mix := c.Version
	mix.Steps = nil
	for _, step := range c.Steps {
		from, _ := stepOf(earlier, step.Object)
		if step.Stays {
			from, _ = stepOf(later, step.Object)
		}
		step.From = from.From
		mix.Steps = append(mix.Steps, step)
	}
	for _, step := range c.Version.Steps { // it may be a mix already
		if _, decided := stepOf(mix, step.Object); !decided {
			mix.Steps = append(mix.Steps, step)
		}
	}
	isService := func(s v1.UndoStep) bool { return s.Object.Kind == v1.ServiceKind.Name }
	services := slices.DeleteFunc(slices.Clone(mix.Steps), func(s v1.UndoStep) bool { return !isService(s) })
	mix.Steps = append(services, slices.DeleteFunc(mix.Steps, isService)...)
	mix.Steps = mix.Steps[:min(len(mix.Steps), maxSteps)]
	return mix
}

// overriddenTitle takes the place of a revision for a service that is overridden.
const overriddenTitle = "an override"

// manualTitle takes the place of a revision for tasks whose template was changed by hand.
const manualTitle = "a manual change"

// revisionsOfServices returns status.services.
func (r *run) revisionsOfServices() map[string]string {
	applied := r.status.Applied
	all, others := map[string]string{}, map[string]string{}
	templates := r.appliedMembers().Services
	var unrestored []meta.Key // a suspended source restores nothing that is released
	r.readNote(annotationOverridden, &unrestored)
	for _, svc := range control.List[v1.Service](r.tx) {
		if svc.Metadata.Labels[v1.SetLabel] != r.set.Metadata.Name || !svc.Metadata.Deleted.IsZero() {
			continue
		}
		step, _ := stepOf(applied, svc.Key())
		if slices.Contains(r.overridden, svc.Key()) || slices.Contains(unrestored, svc.Key()) {
			step.From = overriddenTitle
		} else if own := svc.Status.Rollout; own != nil && own.Phase == v1.RolledBack {
			step.From = fmt.Sprintf("its own revision %d", own.To)
		} else if r.cannotBegin(svc) && svc.Status.Tasks > svc.Status.Updated {
			step.From = "an earlier revision" // which may last as long as a migration
		} else {
			step.From = r.withOutdatedTasks(svc, step.From, templates[svc.Metadata.Name])
		}
		all[svc.Metadata.Name] = step.From
		if step.From != titleOf(applied) && len(others) < maxSteps {
			others[svc.Metadata.Name] = step.From
		}
	}
	switch {
	case len(others) == 0:
		return nil
	case len(all) > maxSteps:
		return others
	}
	return all
}

// cannotBegin reports whether the update of a service waits for another one, or lacks a Secret or Config. Its status
// then describes the template from before.
func (r *run) cannotBegin(svc *v1.Service) bool {
	lacksSource := svc.Status.Conditions.Find(v1.ConditionUpdated).Reason == v1.ReasonSourceMissing
	return v1.AwaitedUpdates(svc) != "" || lacksSource && r.status.Changed[svc.Metadata.Name] != ""
}

// withOutdatedTasks returns the revisions that the tasks of a service run, given the one from which the set has applied
// it, and TemplateOf in that, which is "" if unknown.
func (r *run) withOutdatedTasks(svc *v1.Service, current, applied string) string {
	isManual, latest := applied != "" && !r.hasTemplate(svc, applied), current
	if isManual {
		latest = manualTitle
	}
	titles, outdated := map[string]bool{}, map[string]*v1.Task{} // the latter by template
	for _, t := range control.Where[v1.Task](r.tx, v1.ByService, svc.Metadata.Name) {
		switch {
		case t.Status.Phase != v1.TaskRunning || !t.Metadata.Deleted.IsZero():
		case t.Spec.TemplateHash == v1.WantedTemplate(svc):
			titles[latest] = true
		default:
			outdated[t.Spec.TemplateHash] = t
		}
	}
	// A task may outlast the verdict on its successor, after which only the last status knows its revision.
	known := strings.Split(r.set.Status.Services[svc.Metadata.Name], " and ")
	known = slices.DeleteFunc(known, func(title string) bool { return title == current || title == "" || title == overriddenTitle })
	for _, t := range outdated {
		title := ""
		switch {
		case r.isOutdatedFromOutside(svc, t):
			title = latest
		case r.isAsApplied(svc, t, applied):
			title = current
		case !isManual && !slices.Equal(known, []string{manualTitle}): // or the previous template is not that of a revision
			if earlier := r.revisionOfOutdated(svc, t); earlier != current { // a task of that one would not be outdated
				title = earlier
			}
		}
		if title == "" && len(known) == 1 && len(outdated) == 1 {
			title = known[0]
		}
		titles[cmp.Or(title, "an earlier revision")] = true
	}
	return cmp.Or(strings.Join(meta.SortedKeys(titles), " and "), latest)
}

// hasTemplate reports whether a service has the template that the set has applied, or that after its confinement.
func (r *run) hasTemplate(svc *v1.Service, applied string) bool {
	if is := TemplateOf(svc); is == applied || !projects.IsConfined(svc) {
		return is == applied
	}
	return slices.ContainsFunc(control.Where[v1.Revision](r.tx, v1.ByService, svc.Metadata.Name), func(earlier *v1.Revision) bool {
		was := meta.CloneOf(svc)
		earlier.Spec.Restore(was)
		isApplied := TemplateOf(was) == applied
		projects.Complete(was, was)
		return isApplied && TemplateOf(was) == TemplateOf(svc)
	})
}

// isAsApplied reports whether a task is as the set has applied its service, and is outdated only by a manual change.
func (r *run) isAsApplied(svc *v1.Service, t *v1.Task, applied string) bool {
	own, ok := control.Get[v1.Revision](r.tx, v1.RevisionName(svc.Metadata.Name, t.Spec.TemplateHash))
	if !ok || applied == "" {
		return false
	}
	was := meta.CloneOf(svc)
	if own.Spec.Restore(was); TemplateOf(was) != applied {
		return false
	}
	if r.isAfterLastChange(own) { // a Secret or Config may have been changed by hand
		return true
	}
	// The set may have changed only a Secret or Config, and the task may be from before that.
	wanted, ok := control.Get[v1.Revision](r.tx, v1.RevisionName(svc.Metadata.Name, v1.WantedTemplate(svc)))
	return ok && applied != TemplateOf(svc) && !slices.ContainsFunc(own.Spec.Sources, func(old v1.Source) bool {
		return slices.ContainsFunc(wanted.Spec.Sources, func(s v1.Source) bool { return s.Key() == old.Key() && s != old })
	})
}

// isAfterLastChange reports whether a revision of a service is known to be younger than the set's last change to it.
func (r *run) isAfterLastChange(own *v1.Revision) bool {
	for _, o := range slices.Backward(r.status.Origins) {
		if slices.Contains(o.Changed, own.Spec.Service) {
			return own.Metadata.UID > o.Since && len(r.status.Failed) == 0 // a rollback records no origin
		}
	}
	return false
}

// isOutdatedFromOutside reports whether a task differs from its service only in what no manifest of the set says: a
// restart, or the content of a Secret or Config from elsewhere.
func (r *run) isOutdatedFromOutside(svc *v1.Service, t *v1.Task) bool {
	own, hasOwn := control.Get[v1.Revision](r.tx, v1.RevisionName(svc.Metadata.Name, t.Spec.TemplateHash))
	wanted, hasWanted := control.Get[v1.Revision](r.tx, v1.RevisionName(svc.Metadata.Name, v1.WantedTemplate(svc)))
	if !hasOwn || !hasWanted {
		return false
	}
	template := own.Spec.Template
	template.Internal = wanted.Spec.Template.Internal // it may have changed in place since
	if !reflect.DeepEqual(template, wanted.Spec.Template) {
		return false
	}
	return !slices.ContainsFunc(wanted.Spec.Sources, func(source v1.Source) bool {
		o, exists := r.tx.Snapshot(source.Kind).Get(source.Key())
		isForeign := exists && o.Meta().Labels[v1.SetLabel] != r.set.Metadata.Name
		return !isForeign && !slices.Contains(own.Spec.Sources, source)
	})
}

// revisionOfOutdated names the revision of the set from which an outdated task is, or returns "".
func (r *run) revisionOfOutdated(svc *v1.Service, t *v1.Task) string {
	st, name := r.status, svc.Metadata.Name
	if failure := rollback.RolledBackFrom(st); failure != nil && rollback.IsRestored(st, svc) {
		hasFailedTemplate := svc.Status.ObservedGeneration == svc.Metadata.Generation && r.isPrevious(svc, t)
		if t.Metadata.UID > st.Since && hasFailedTemplate { // that revision has created it, and not one that has failed before
			return titleOf(failure.Version)
		}
	} else if good, ok := r.lastGoodFor(name); ok && r.isPrevious(svc, t) {
		step, _ := stepOf(good, svc.Key())
		return step.From
	}
	return ""
}

// lastGoodFor returns the revision that a service had before the change that is being judged, if there was only one.
func (r *run) lastGoodFor(service string) (_ v1.SetVersion, ok bool) {
	st := r.status
	good := st.Good
	if i := probationOf(st, service); i >= 0 {
		good = st.Probations[i].Good
	}
	return good, st.Changed[service] != "" && good.Title != "" && len(originsOf(st, service)) == 1
}

// isPrevious reports whether a task has the template that its service had before its last change.
func (r *run) isPrevious(svc *v1.Service, t *v1.Task) bool {
	var previous *v1.Revision
	for _, revision := range control.Where[v1.Revision](r.tx, v1.ByService, svc.Metadata.Name) {
		isEarlier := revision.Spec.Hash != v1.WantedTemplate(svc)
		if isEarlier && (previous == nil || revision.Spec.Number > previous.Spec.Number) {
			previous = revision
		}
	}
	return previous != nil && previous.Spec.Hash == t.Spec.TemplateHash
}
