package warrenctl

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"warren.io/warren/cmd/warrenctl/internal/ctl"
)

func TestValuesOfAListInFiles(t *testing.T) {
	const (
		compose = `{name: shop, services: {web: {image: a, environment: {A: "${SITE} ${EMPTY_CELL}"}}}}`
		config  = `{apiVersion: warren.io/v1, kind: Config, metadata: {name: a}, spec: {data: {A: "${SITE} ${EMPTY_CELL}"}}}`
	)
	optional := strings.NewReplacer("${EMPTY_CELL}", "${EMPTY_CELL:-none}").Replace
	noColumn := strings.NewReplacer("EMPTY_CELL", "OTHER").Replace
	for file, want := range map[string]string{
		compose: "EMPTY_CELL is empty in line 3 of the list; fill", optional(compose): "north none",
		config: "spec.data.A: EMPTY_CELL is empty in line 3 of the list; fill", optional(config): "north none",
		noColumn(compose): "$OTHER has no value in the list", noColumn(config): "${OTHER} is not defined",
	} {
		var out bytes.Buffer
		p := &ctl.Program{In: strings.NewReader(file), Out: &out, Err: &out, Now: time.Now, Getenv: func(string) string { return "" }}
		p.Listed = &ctl.ListedRun{Values: map[string]string{"SITE": "north"}, IsPreview: true}
		p.Listed.Line = ctl.ListLine{Number: 3, Empty: []string{"EMPTY_CELL"}}
		code := execute(p, t.Context(), []string{"convert", "-f", "-"})
		if !strings.Contains(out.String(), want) || (code == ctl.CodeOK) != (want == "north none") {
			t.Errorf("%s: exit code %d, want %q:\n%s", file, code, want, &out)
		}
	}
}
