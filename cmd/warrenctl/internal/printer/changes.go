package printer

import (
	"fmt"
	"io"

	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/runtime/manifest"
)

// Changes prints an indented line for each changed field, followed by its unified diff if it has several lines.
// The facts come last, in the same two columns.
func Changes(w io.Writer, fields []manifest.FieldChange, facts ...[2]string) {
	const indent = "    "
	diffs := ctl.Collect(fields, manifest.FieldChange.Diff)
	var rows Table
	for _, d := range diffs {
		rows = append(rows, []string{indent + d.Path, ctl.OrDash(d.From) + " -> " + ctl.OrDash(d.To)})
	}
	for _, f := range facts {
		if f[1] != "" {
			rows = append(rows, []string{indent + f[0], f[1]})
		}
	}
	widths := rows.Widths()
	for i, d := range diffs {
		rows[i:i+1].PrintAligned(w, widths)
		for _, line := range d.Lines {
			_, _ = fmt.Fprintf(w, "%s  %s\n", indent, line)
		}
	}
	rows[len(diffs):].PrintAligned(w, widths)
}
