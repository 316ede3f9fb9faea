package warrenctl

import (
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/markdown"
)

const (
	// shownSections is the number of sections that a search lists. Of the others it names only the topics.
	shownSections = 10
	// A word counts this much in a heading, and at most as much in a text, or long lists would always win.
	headingScore = 20
)

// searchHelp lists the verbs and the sections of topics that have all words of a query. It returns "" if none has.
func searchHelp(app *cli.App, query string, style markdown.Style) string {
	words := searchWords(query)
	if len(words) == 0 {
		return ""
	}
	var parts []string
	if verbs := searchVerbs(app.Commands, "", words); verbs != "" {
		parts = append(parts, "VERBS (warrenctl help VERB)\n"+verbs)
	}
	if hits := searchTopics(words); len(hits) > 0 {
		parts = append(parts, "TOPICS (warrenctl help TOPIC), the best match first\n"+formatHits(hits, style))
	}
	return strings.Join(parts, "\n")
}

// searchWords splits a text into words, without their case and the s of a plural.
func searchWords(text string) []string {
	words := strings.FieldsFunc(strings.ToLower(text), separates)
	return ctl.Collect(words, func(word string) string { return strings.TrimSuffix(word, "s") })
}

func separates(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) }

// hump matches where two parts of a name like stickyCookie meet.
var hump = meta.Pattern(`([a-z])([A-Z])`)

// indexWords returns the words by which a text is found: its own, and the parts of names like stickyCookie.
func indexWords(text string) []string {
	words := searchWords(text)
	for _, word := range strings.FieldsFunc(text, separates) {
		if hump().MatchString(word) {
			words = append(words, searchWords(hump().ReplaceAllString(word, "$1 $2"))...)
		}
	}
	return words
}

// suggestWord returns the word of the topics that is closest to a mistyped one, or "".
// It has to begin alike: among so many words, one is close to almost anything.
func suggestWord(typed string) string {
	typed = strings.ToLower(typed)
	var alike []string
	for _, topic := range topicNames() {
		source, _ := topicSource(topic)
		for _, word := range strings.FieldsFunc(strings.ToLower(string(source)), separates) {
			if word != typed && strings.HasPrefix(word, typed[:min(3, len(typed))]) {
				alike = append(alike, word)
			}
		}
	}
	return meta.Suggest(typed, alike)
}

// relevance says how much a text is about some words. It is 0 if one of them is missing.
func relevance(heading, text string, words []string) (score int) {
	scores := map[string]int{}
	for _, word := range indexWords(text) {
		scores[word] = min(scores[word]+1, headingScore)
	}
	for _, word := range indexWords(heading) {
		scores[word] += headingScore
	}
	for _, word := range words {
		if scores[word] == 0 {
			return 0
		}
		score += scores[word]
	}
	return score
}

// searchVerbs returns a line for each verb whose name and summary have the words.
func searchVerbs(verbs []*cli.Command, parent string, words []string) string {
	var lines strings.Builder
	for _, verb := range verbs {
		name := parent + verb.Name
		if relevance(name, verb.Usage, words) > 0 {
			fmt.Fprintf(&lines, "  %-20s %s\n", name, verb.Usage)
		}
		lines.WriteString(searchVerbs(verb.Subcommands, name+" ", words))
	}
	return lines.String()
}

// helpHit is a section of a topic that matches a query.
type helpHit struct {
	topic, heading string
	score          int
}

// searchTopics returns the sections that have the words, the best first.
func searchTopics(words []string) (hits []helpHit) {
	for _, topic := range topicNames() {
		source, _ := topicSource(topic)
		for _, s := range markdown.Sections(source) {
			if score := relevance(s.Heading, s.Text, words); score > 0 {
				hits = append(hits, helpHit{topic, s.Heading, score})
			}
		}
	}
	slices.SortStableFunc(hits, func(a, b helpHit) int { return b.score - a.score })
	return hits
}

func formatHits(hits []helpHit, style markdown.Style) string {
	var lines strings.Builder
	var others []string
	named := map[string]bool{}
	for i, hit := range hits {
		if i < shownSections {
			fmt.Fprintf(&lines, "  %-20s %s\n", hit.topic, hit.heading)
		} else if !named[hit.topic] {
			others = append(others, hit.topic)
		}
		named[hit.topic] = true
	}
	if len(others) > 0 {
		lines.WriteString("\n" + markdown.Render([]byte("Also in: "+strings.Join(others, ", ")), style))
	}
	return lines.String()
}
