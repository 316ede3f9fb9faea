package sources

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"warren.io/warren/runtime/host"
)

// templateField matches a field in the template of a Config, or what only looks like the beginning of one.
var templateField = regexp.MustCompile(`\{\{(?:[ \t]*([^{}\n]*?)[ \t]*\}\})?`)

// expandTemplate replaces the fields in a file of a Config by what they mean for a task. There is no code: who needs more has a program for it.
func expandTemplate(text []byte, t host.Task, node string) ([]byte, error) {
	fields := map[string]string{".Node.Name": node, ".Task.Name": cmp.Or(t.Within, t.Name), ".Task.Slot": strconv.Itoa(t.Slot), ".Service.Name": t.Service}
	var out bytes.Buffer
	last := 0
	for _, at := range templateField.FindAllSubmatchIndex(text, -1) {
		line := 1 + bytes.Count(text[:at[0]], []byte("\n"))
		if at[2] < 0 {
			return nil, fmt.Errorf("line %d: {{ has no closing }}", line)
		}
		name := string(text[at[2]:at[3]])
		value, known := fields[name]
		if !known {
			return nil, fmt.Errorf("line %d: unknown variable {{ %s }}; the variables are %s", line, name, strings.Join(slices.Sorted(maps.Keys(fields)), ", "))
		}
		out.Write(text[last:at[0]])
		out.WriteString(value)
		last = at[1]
	}
	out.Write(text[last:])
	return out.Bytes(), nil
}
