package ui

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"warren.io/warren/apis/meta"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/runtime/manifest/loader"
)

// remark is a line that apply prints beside its result, with the place that it is about, if that is known.
type remark struct {
	Text string `json:"text"`
	File string `json:"file,omitempty"`
	Line int    `json:"line,omitempty"`
	// Variable is one that needs a value.
	Variable string `json:"variable,omitempty"`
}

var (
	placePrefix     = meta.Pattern(`^(?:warning: )?([^:]+)(?::(\d+))?: `)
	missingVariable = meta.Pattern(`\$\{?(\w+)\}? (?:is not set|is not defined|is used literally|is stored as it is|would replace)|required variable (\w+) is missing`)
	objectName      = meta.Pattern(`[A-Za-z]+/[a-z0-9.-]*[a-z0-9]`)
	// forBrowser rewords advice that only a terminal or a git source could follow.
	forBrowser = strings.NewReplacer("in .env or in the values of the site", "under Variables or in .env",
		"in the environment or in .env", "under Variables or in .env",
		"(--env-file, site each --list, or substitute in a GitSource)", "under Variables",
		"with --env-file, or with the substitute field of a GitSource", "under Variables",
		"add --prune, or --remove-orphans to compose up", `check "Remove what the files lack"`,
		"create it with a file .gitkeep", "upload a file .gitkeep in it")
)

// remarksOf splits what apply has printed. It words problems for editors, so a line begins with its place, or names an object.
func remarksOf(notes string, u *ctl.Upload) (out []remark) {
	for line := range strings.Lines(notes) {
		line = strings.TrimPrefix(strings.TrimSpace(line), "warrenctl: ")
		r, place := remark{Text: ctl.EscapeAll(forBrowser.Replace(line))}, placePrefix().FindStringSubmatch(line)
		if place != nil && slices.ContainsFunc(u.Files, func(f loader.File) bool { return f.Name == place[1] }) {
			r.File = place[1]
			r.Line, _ = strconv.Atoi(place[2]) // 0 is the whole file
		} else {
			name := objectName().FindString(line)
			for _, doc := range u.Documents {
				if key := doc.Object.Key(); strings.EqualFold(name, ctl.RefName(key.Kind, key.Name)) {
					r.File, r.Line = doc.File, doc.Line
				}
			}
		}
		if found := missingVariable().FindStringSubmatch(line); found != nil {
			r.Variable = cmp.Or(found[1], found[2])
		}
		out = append(out, r)
	}
	return out
}
