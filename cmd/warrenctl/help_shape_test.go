package warrenctl

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"warren.io/warren/cmd/warrenctl/internal/ctl"
)

// guides are the topics that e2e/guides follows on real nodes.
var guides = []string{"production", "from-docker", "migrations", "dead-machine", "stolen-machine", "waves", "egress", "teams"}

// referenceTopics returns the topics that are not guides.
func referenceTopics() []string {
	return slices.DeleteFunc(topicNames(), func(name string) bool { return slices.Contains(guides, name) })
}

func TestHelpFitsOneScreen(t *testing.T) {
	app := newApp(&ctl.Program{})
	lines := strings.Split(overviewText(app), "\n") // the last is the prompt's
	if len(lines) > 24 {
		t.Errorf("the overview takes %d lines, want at most 24", len(lines))
	}
	for _, line := range lines {
		if len(line) > 80 {
			t.Errorf("%q has %d columns, want at most 80", line, len(line))
		}
	}
}

func markdownOf(t *testing.T, name string) string {
	t.Helper()
	text, err := topics.ReadFile("help/" + name + ".md")
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// topicsUnder returns the topics that the index lists under a heading.
func topicsUnder(t *testing.T, heading string) (names []string) {
	t.Helper()
	_, section, _ := strings.Cut(markdownOf(t, "topics"), "\n## "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n## ")
	for _, row := range regexp.MustCompile(`(?m)^\| \[([\w-]+)\]`).FindAllStringSubmatch(section, -1) {
		names = append(names, row[1])
	}
	if len(names) == 0 {
		t.Fatalf("topics.md lists no topics under %q", heading)
	}
	return names
}

func TestReadmeIsNoTopic(t *testing.T) {
	if _, ok := topicSource("README"); ok {
		t.Error("help/README.md is embedded as a topic, but is only for those who browse the repository")
	}
}

func TestTopicsBeginWithAnExample(t *testing.T) {
	const maxLines = 20
	lookUpPages := append(topicsUnder(t, "To look things up"), "topics")
	for _, name := range referenceTopics() {
		if slices.Contains(lookUpPages, name) {
			continue
		}
		before, _, found := strings.Cut(markdownOf(t, name), "```")
		if !found || strings.Count(before, "\n") >= maxLines {
			t.Errorf("help %s has no code block within its first %d lines", name, maxLines)
		}
	}
}
