package gitops

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/addons/gitops/git"
	"warren.io/warren/runtime/addons/gitops/sets"
	"warren.io/warren/runtime/manifest"
)

// Limits of the result of a comparison.
const (
	maxLines     = 200
	maxLine      = 200
	maxDiffBytes = 128 << 10 // one file gets at most half of what is left
	maxFindings  = 20
	maxFinding   = 1000
)

// Compare implements gitops.Repositories.
func (r *Repositories) Compare(ctx context.Context, s *v1.GitSource) (lines []string) {
	plan, err := r.preview(ctx, s)
	if err != nil {
		return []string{"! " + err.Error()}
	}
	lines = describeSteps(plan.Steps)
	if len(lines) == 0 { // any line means that there are changes
		return nil
	}
	for _, f := range plan.Findings[:min(len(plan.Findings), maxFindings)] {
		lines = append(lines, fmt.Sprintf("warning: %.*s", maxFinding, f.Line()))
	}
	return lines
}

// describeSteps returns a line for each changed object and field, and the unified diffs. These have a limit of their
// own, so that a large file does not hide the changes after it.
func describeSteps(steps []manifest.Step) (lines []string) {
	signs := map[manifest.Action]string{manifest.Created: "+", manifest.Deleted: "-", manifest.Configured: "~"}
	headings, room := 0, maxDiffBytes
	addHeading := func(format string, args ...any) (fits bool) {
		if headings++; headings <= maxLines {
			lines = append(lines, clip(fmt.Sprintf(format, args...)))
		}
		return headings <= maxLines
	}
	for _, step := range steps {
		if signs[step.Action] == "" {
			continue
		}
		addHeading("%s %s", signs[step.Action], strings.ToLower(step.Key.String()))
		for _, f := range step.Fields {
			d := f.Diff()
			if addHeading("    %s  %s -> %s", d.Path, cmp.Or(d.From, "-"), cmp.Or(d.To, "-")) {
				shown, size := fitDiff(d.Lines, room/2)
				lines, room = append(lines, shown...), room-size
			}
		}
	}
	if headings > maxLines {
		lines = append(lines, fmt.Sprintf("and %d more lines", headings-maxLines))
	}
	return lines
}

// fitDiff indents as many lines of a unified diff as fit into a number of bytes, and counts the rest.
func fitDiff(diff []string, room int) (lines []string, size int) {
	const indent = "      "
	for i, line := range diff {
		if size+len(indent)+len(line) > room {
			return append(lines, fmt.Sprintf("%sand %d more lines, which warrenctl diff -f shows", indent, len(diff)-i)), size
		}
		lines, size = append(lines, indent+line), size+len(indent)+len(line)
	}
	return lines, size
}

func clip(line string) string {
	if len(line) <= maxLine {
		return line
	}
	return strings.ToValidUTF8(line[:maxLine], "") + " ..."
}

func (r *Repositories) preview(ctx context.Context, s *v1.GitSource) (plan manifest.Plan, err error) {
	c, done, err := r.open(ctx, idOf(s))
	if err != nil {
		return plan, err
	}
	defer done()
	_, err = r.withCommit(ctx, c, s, func(commit git.Commit) error {
		values, err := r.substitutes(ctx, s)
		if err != nil {
			return err
		}
		read, err := r.read(ctx, c, s, commit, values)
		if err != nil {
			return err
		}
		plan, err = r.Sets.Preview(ctx, sets.Request{Source: sets.Source{Set: v1.GitSetPrefix + s.Metadata.Name, Owner: s},
			Version: v1.SetVersion{Prune: s.Spec.Prune, Force: true}, Objects: read.Objects(), Files: read.Listing})
		return err
	})
	return plan, err
}
