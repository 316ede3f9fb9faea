package arch

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// CheckWarnings compares the warnings and notes in the source with their table, whose head describes it.
func CheckWarnings(tree *Tree, table string) (found []string) {
	listed, found := readWarnings(table)
	printed := warningsIn(tree)
	for _, text := range slices.Sorted(maps.Keys(printed)) {
		if !listed[text] {
			found = append(found, fmt.Sprintf("%s: do the safe thing or refuse, or else list this below the reason why it is harmless:\n\t%s",
				printed[text], text))
		}
	}
	for _, text := range slices.Sorted(maps.Keys(listed)) {
		if printed[text] == "" {
			found = append(found, "nothing prints this any more, so delete its line:\n\t"+text)
		}
	}
	return found
}

func readWarnings(table string) (listed map[string]bool, mistakes []string) {
	listed = map[string]bool{}
	for paragraph := range strings.SplitSeq(strings.TrimSpace(table), "\n\n") {
		if strings.HasPrefix(paragraph, "#") {
			continue
		}
		texts := strings.Split("\n"+paragraph, "\n\t")
		if texts[0] == "" || len(texts) == 1 {
			mistakes = append(mistakes, "a paragraph needs a reason and messages:\n"+paragraph)
		}
		for _, text := range texts[1:] {
			if listed[text] {
				mistakes = append(mistakes, "this is listed twice:\n\t"+text)
			}
			listed[text] = true
		}
	}
	return listed, mistakes
}
