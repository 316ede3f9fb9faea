package check

import (
	"fmt"
	"slices"
	"strings"
)

// Report is the result of an examination.
type Report struct {
	OK       bool      `json:"ok"` // nothing has failed
	Findings []Finding `json:"findings"`
}

// Finding is one thing that was found. Each check has at least one.
type Finding struct {
	Check   string `json:"check"`
	Result  Result `json:"result"`
	Message string `json:"message"`
	Remedy  string `json:"remedy,omitempty"` // of each warning and failure

	stops affected
}

// Result says how much a finding matters.
type Result string

// The values of Result.
const (
	OK      Result = "ok"
	Skipped Result = "skipped" // it cannot be examined now
	Warning Result = "warning" // the node works, but not in every respect or not for certain
	Failed  Result = "failed"
)

func newReport(all []Finding) Report {
	return Report{OK: !slices.ContainsFunc(all, func(f Finding) bool { return f.Result == Failed }), Findings: all}
}

// String returns the report as it is printed.
func (r Report) String() string {
	var b strings.Builder
	for _, f := range r.Findings {
		fmt.Fprintf(&b, "%-9s%-10s%s\n", f.Result, f.Check, f.Message)
		if f.Remedy != "" {
			fmt.Fprintf(&b, "%19stry: %s\n", "", f.Remedy)
		}
	}
	return b.String()
}
