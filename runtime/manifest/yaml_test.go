package manifest

import (
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

func TestPlainTag(t *testing.T) {
	for tag, values := range map[string]string{
		"!!int": "12 0644 0o644 0x1F 1_000 18446744073709551615", "!!float": "1.5 1e3 089 .inf", "!!bool": "true FALSE",
		"!!null": "null ~", "!!timestamp": "2001-01-02", "!!str": "yes off 12:30 << 1e a#b [1] 'a'",
	} {
		for value := range strings.FieldsSeq(values) {
			if got := PlainTag(value); got != tag {
				t.Errorf("%s has the tag %s, want %s", value, got, tag)
			}
		}
	}
}

// People search and edit the output, and editors remove the spaces at the end of a line.
func TestLayoutOfYAML(t *testing.T) {
	long := strings.Repeat("word ", 40) + "end"
	c := meta.New[v1.Config]("a")
	c.Spec.Data = map[string]string{"block": "a\nb\n", "long": long, "spaces": "a \nb"}
	text, err := YAML(c)
	want := "spec:\n  data:\n    block: |\n      a\n      b\n    long: " + long + "\n    spaces: \"a \\nb\"\n"
	if err != nil || !strings.Contains(string(text), want) {
		t.Errorf("got %s, %v; want it to have\n%s", text, err, want)
	}
}
