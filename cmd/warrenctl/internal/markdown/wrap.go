package markdown

import "strings"

// char is a character that takes one column.
type char struct {
	r      rune
	strong bool
	joined bool // for a space: break the line here only if the text around it fits on no line
}

// phrase is running text.
type phrase []char

// newPhrase returns text with the attributes of like.
func newPhrase(text string, like char) phrase {
	var out phrase
	for _, like.r = range text {
		out = append(out, like)
	}
	return out
}

func (p phrase) String() string {
	var b strings.Builder
	for _, c := range p {
		b.WriteRune(c.r)
	}
	return b.String()
}

// split returns the non-empty parts between separators.
func (p phrase) split(separates func(char) bool) []phrase {
	var parts []phrase
	start := 0
	for i := 0; i <= len(p); i++ {
		if i < len(p) && !separates(p[i]) {
			continue
		}
		if i > start {
			parts = append(parts, p[start:i:i])
		}
		start = i + 1
	}
	return parts
}

// words returns the parts between which a line may break. Code counts as one word unless it is wider than width.
func (p phrase) words(width int) []phrase {
	var words []phrase
	for _, word := range p.split(func(c char) bool { return c.r == ' ' && !c.joined }) {
		if len(word) > width {
			words = append(words, word.split(func(c char) bool { return c.r == ' ' })...)
		} else {
			words = append(words, word)
		}
	}
	return words
}

// lines fills lines of the given width.
func (p phrase) lines(width int) []phrase {
	var lines []phrase
	for _, word := range p.words(width) {
		last := len(lines) - 1
		if last < 0 || len(lines[last])+1+len(word) > width {
			lines = append(lines, word)
			continue
		}
		space := char{r: ' ', strong: word[0].strong && lines[last][len(lines[last])-1].strong}
		lines[last] = append(append(lines[last], space), word...)
	}
	return lines
}

func (r renderer) wrap(p phrase, width int) []string {
	var out []string
	for _, line := range p.lines(width) {
		out = append(out, r.paint(line))
	}
	return out
}

const (
	boldOn  = "\x1b[1m"
	boldOff = "\x1b[0m"
)

// paint returns one line. Bold type ends with the line, so that a pager can start anywhere.
func (r renderer) paint(line phrase) string {
	if !r.bold {
		return line.String()
	}
	var b strings.Builder
	for i, c := range line {
		if c.strong && (i == 0 || !line[i-1].strong) {
			b.WriteString(boldOn)
		}
		b.WriteRune(c.r)
		if c.strong && (i == len(line)-1 || !line[i+1].strong) {
			b.WriteString(boldOff)
		}
	}
	return b.String()
}
