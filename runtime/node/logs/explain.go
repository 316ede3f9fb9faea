package logs

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/explain/why"
)

// foldedLines is how many lines are read to count the repetitions of the last ones.
const foldedLines = 200

// Explain adds the last lines of a failed revision that affects an object to the answer of why, and the command that
// shows the rest.
func (f Finder) Explain(ctx context.Context, snap *control.Snapshot, key meta.Key, a *why.Answer) {
	sel, ok := failureOf(snap, key)
	if !ok {
		return
	}
	o, _ := snap.Get(key)
	if r, ok := o.(*v1.Revision); ok { // the page asks about earlier failures
		a.Cause = fmt.Sprintf("revision/%s was rolled back: %s", key.Name, r.Status.Failure)
	}
	subject := strings.ToLower(sel.of.String())
	command := "warrenctl logs " + subject
	if sel.template == "" {
		command += " --all"
	} else {
		revision := revisionName(snap, sel)
		subject = fmt.Sprintf("revision %s of %s", revision, subject)
		command += " --revision " + revision
	}
	last := f.lastLines(ctx, f.list(ctx, snap, sel), foldedLines)
	if last.Log == nil {
		a.More = append(a.More, last.Gaps...)
		return
	}
	lines := why.FoldLast(last.Lines, shownLines)
	a.More = slices.DeleteFunc(a.More, func(detail string) bool { // why has quoted a few if a task is still there
		_, quote, quotes := strings.Cut(detail, " wrote: ")
		return quotes && slices.ContainsFunc(lines, func(line string) bool { return why.FoldKey(line) == why.FoldKey(quote) })
	})
	a.More = append(a.More, fmt.Sprintf("the last lines of %s, on node %s:", subject, last.Log.Node))
	for _, line := range lines {
		// By this form, warrenctl debug leaves the line out of a report without --logs.
		a.More = append(a.More, last.Log.Name+" wrote: "+line)
	}
	a.More = append(a.More, last.Gaps...)
	_, container, _ := strings.Cut(last.Log.Name, "_")
	if container != "" {
		command += " -c " + container
	}
	a.Try = append(a.Try, command)
	a.AddPrivilegeHint(selectedTemplate(snap, sel), container, last.Lines)
}

// selectedTemplate returns the template of the selected revision, or one with the defaults if that is gone.
func selectedTemplate(snap *control.Snapshot, sel selection) *v1.TaskTemplate {
	if o, ok := snap.Get(meta.Key{Kind: v1.RevisionKind.Name, Name: v1.RevisionName(sel.of.Name, sel.template)}); ok {
		return &o.(*v1.Revision).Spec.Template
	}
	return &v1.TaskTemplate{}
}

// revisionName returns the number of the selected revision, or its template hash if it has no number any more.
func revisionName(snap *control.Snapshot, sel selection) string {
	if svc, ok := snap.Get(sel.of); ok {
		for number, hash := range templatesOf(snap, svc.(*v1.Service)) {
			if hash == sel.template {
				return strconv.FormatInt(number, 10)
			}
		}
	}
	return sel.template
}
