package compose

import (
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const listFile = "../../cmd/warrenctl/help/differences.md"

// facts are what a probe has seen, by name.
type facts map[string]string

type place struct{ phase, service, fact string }

// report has all that was seen on a platform. There are several values where replicas disagree.
type report map[place][]string

func (r report) add(phase, service string, seen facts) {
	for fact, value := range seen {
		at := place{phase, service, strings.Replace(fact, " /.warren/", " /dev/warren/", 1)} // beside the machine's /dev
		r[at] = slices.Compact(slices.Sorted(slices.Values(append(r[at], value))))
	}
}

type difference struct{ docker, warren string }

func compare(docker, warren report) map[place]difference {
	all := map[place]difference{}
	for _, r := range []report{docker, warren} {
		for at := range r {
			if d := (difference{strings.Join(docker[at], ", "), strings.Join(warren[at], ", ")}); d.docker != d.warren {
				all[at] = d
			}
		}
	}
	return all
}

// entry is a fact in a row of the list. Without keys it is about every service.
type entry struct {
	keys []string
	fact string // a name, or its beginning and *
	// note is the text of the note that apply owes. Without one, an entry with keys needs a warning.
	note string
}

var codeSpan = regexp.MustCompile("`([^`]+)`")

// readList reads the tables of the help topic. Their rows are | facts | text |, or | keys | facts | text |.
func readList(t *testing.T) (list []entry) {
	text, err := os.ReadFile(listFile)
	if err != nil {
		t.Fatal(err)
	}
	spans := func(cell string) (all []string) {
		for _, match := range codeSpan.FindAllStringSubmatch(cell, -1) {
			all = append(all, match[1])
		}
		return all
	}
	noted := false
	for line := range strings.Lines(string(text)) {
		if strings.HasPrefix(line, "#") {
			noted = strings.Contains(line, "note")
		}
		if !strings.HasPrefix(line, "| `") {
			continue
		}
		cells := strings.Split(line, " | ")
		var keys []string
		if len(cells) == 3 {
			keys, cells = spans(cells[0]), cells[1:]
		}
		var note string
		if noted {
			note = cells[1]
		}
		for _, fact := range spans(cells[0]) {
			list = append(list, entry{keys, fact, note})
		}
	}
	return list
}

func (e entry) names(fact string) bool {
	if prefix, ok := strings.CutSuffix(e.fact, "*"); ok {
		return strings.HasPrefix(fact, prefix)
	}
	return fact == e.fact
}

// isGeneral reports whether the service without keys differs in the same way. That the default host name is listed must
// not excuse a wrong one under the key hostname.
func (e entry) isGeneral(d difference, all map[place]difference) bool {
	for at, other := range all {
		if at.service == "plain" && e.names(at.fact) && other == d {
			return true
		}
	}
	return false
}

var (
	noteLine    = regexp.MustCompile(`(?m)^note: \S+:[\d,]+: ([^:]+): (.*)$`)
	punctuation = regexp.MustCompile(`\W`)
)

// hasNote reports whether apply has printed a note about a service, in the words of the list.
func hasNote(printed, service, text string) bool {
	return slices.ContainsFunc(noteLine.FindAllStringSubmatch(printed, -1), func(match []string) bool {
		sameWords := strings.EqualFold(punctuation.ReplaceAllString(match[2], ""), punctuation.ReplaceAllString(text, ""))
		return sameWords && slices.Contains(strings.Split(match[1], ", "), service)
	})
}

// judge returns the differences that the list lacks, its entries that match none, and what apply has failed to say.
func judge(list []entry, keys map[string]keySet, all map[place]difference, warnings string) []string {
	problems, used := map[string][]string{}, map[int]bool{}
	for at, d := range all {
		i := slices.IndexFunc(list, func(e entry) bool {
			if len(e.keys) == 0 {
				return e.names(at.fact) && e.isGeneral(d, all)
			}
			return e.names(at.fact) && slices.ContainsFunc(e.keys, keys[at.service].has)
		})
		used[i] = true
		isWarnedOf := func(key string) bool {
			top := key[:strings.IndexAny(key+".", ".:")]
			if mount := strings.Split(key, ":"); top == "volumes" && len(mount) > 2 {
				top += "." + mount[2]
			}
			return strings.Contains(warnings, "services."+at.service+"."+top)
		}
		if i < 0 {
			text := fmt.Sprintf("not listed: %s: %s: %q under Docker, %q under Warren",
				at.service, at.fact, d.docker, d.warren)
			problems[text] = append(problems[text], at.phase)
		} else if note := list[i].note; note != "" {
			if !hasNote(warnings, at.service, note) {
				problems[fmt.Sprintf("no note: %s: %s", at.service, list[i].keys)] = nil
			}
		} else if len(list[i].keys) > 0 && !slices.ContainsFunc(list[i].keys, isWarnedOf) {
			problems[fmt.Sprintf("no warning: %s: %s", at.service, list[i].keys)] = nil
		}
	}
	for i, e := range list {
		if !used[i] {
			problems[fmt.Sprintf("listed, but no difference: %s %s", e.fact, e.keys)] = nil
		}
	}
	texts := slices.Sorted(maps.Keys(problems))
	for i, text := range texts {
		if phases := problems[text]; phases != nil {
			slices.Sort(phases)
			texts[i] += " at " + strings.Join(phases, ", ")
		}
	}
	return texts
}

func TestJudge(t *testing.T) {
	list := []entry{{fact: "hostname"}, {fact: "mended"}, {keys: []string{"uts"}, fact: "namespace *"},
		{keys: []string{"uts"}, fact: "small", note: "It differs. Write `a`."}}
	keys := map[string]keySet{"warned": {"uts": true}, "silent": {"uts": true}}
	got := judge(list, keys, map[place]difference{
		{"start", "plain", "hostname"}:       {"ID", "task"},
		{"start", "warned", "hostname"}:      {"ID", "task"},
		{"boot", "named", "hostname"}:        {"till", "task"},
		{"start", "warned", "namespace uts"}: {"a", "b"},
		{"start", "silent", "namespace uts"}: {"a", "b"},
		{"start", "named", "namespace uts"}:  {"a", "b"},
		{"start", "warned", "small"}:         {"a", "b"},
		{"start", "silent", "small"}:         {"a", "b"},
	}, "compose.yaml:7: services.warned.uts: is left out\n"+
		"note: compose.yaml:2,7: other, warned: it differs; write a\nnote: compose.yaml:9: silent: something else")
	want := []string{
		"listed, but no difference: mended []",
		"no note: silent: [uts]",
		"no warning: silent: [uts]",
		`not listed: named: hostname: "till" under Docker, "task" under Warren at boot`,
		`not listed: named: namespace uts: "a" under Docker, "b" under Warren at start`,
	}
	if !slices.Equal(got, want) {
		t.Errorf("got:\n%s\nwant:\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}
