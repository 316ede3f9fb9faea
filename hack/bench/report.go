package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"golang.org/x/sys/unix"
)

// row is one figure.
type row struct {
	Measure string  `json:"measure"`
	Name    string  `json:"name"`
	Value   float64 `json:"value"`
	Unit    string  `json:"unit"`
	Samples int     `json:"samples,omitempty"`
	// Max or Min is the bound that must hold, Goal what we would like. Zero values are unset; with the flag Zero the bound is zero.
	Max  float64 `json:"most,omitempty"`
	Min  float64 `json:"least,omitempty"`
	Goal float64 `json:"goal,omitempty"`
	Zero bool    `json:"none,omitempty"`
	// Hard bounds do not depend on the machine. Breaking one fails the run.
	Hard bool   `json:"hard,omitempty"`
	Note string `json:"note,omitempty"`
}

func (r row) ok() bool {
	return (r.Max == 0 || r.Value <= r.Max) && (r.Min == 0 || r.Value >= r.Min) && (!r.Zero || r.Value == 0)
}

func (r row) bound() string {
	text := ""
	switch {
	case r.Zero:
		text = "0"
	case r.Max != 0:
		text = "< " + figure(r.Max)
	case r.Min != 0:
		text = "> " + figure(r.Min)
	}
	if r.Goal != 0 {
		text += " (goal " + figure(r.Goal) + ")"
	}
	return strings.TrimSpace(text)
}

func (r row) verdict() string {
	switch {
	case r.bound() == "":
		return ""
	case !r.ok():
		return "NO"
	case r.Goal != 0 && (r.Min != 0 && r.Value < r.Goal || r.Min == 0 && r.Value > r.Goal):
		return "ok, goal missed"
	}
	return "ok"
}

// noise is the load of the machine around a measurement.
type noise struct {
	Measure string  `json:"measure"`
	Seconds float64 `json:"seconds"`
	Before  float64 `json:"busyBefore"` // busy percentage of the machine before it began
	During  float64 `json:"busyDuring"` // including the measured processes
}

type report struct {
	When    time.Time `json:"when"`
	Kernel  string    `json:"kernel"`
	CPUs    int       `json:"cpus"`
	Quick   bool      `json:"quick"`
	Rows    []row     `json:"rows"`
	Noise   []noise   `json:"noise"`
	current string
	tables  []*table // of the comparisons with peers
}

func newReport(quick bool) *report {
	var u unix.Utsname
	_ = unix.Uname(&u)
	return &report{When: time.Now().UTC(), Kernel: unix.ByteSliceToString(u.Release[:]), CPUs: runtime.NumCPU(), Quick: quick}
}

func (r *report) add(rows ...row) {
	for _, x := range rows {
		x.Measure = r.current
		r.Rows = append(r.Rows, x)
		fmt.Fprintf(os.Stderr, "  %s: %s %s %s\n", x.Name, figure(x.Value), x.Unit, x.verdict())
	}
}

// quiet is the load in percent below which the machine counts as quiet.
const quiet = 15

// begin waits a while for a quiet machine and returns a function that records the load.
func (r *report) begin(ctx context.Context, name string, quick bool) (end func()) {
	r.current = name
	patience := time.Minute
	if quick {
		patience = 10 * time.Second
	}
	n := noise{Measure: name}
	for began := time.Now(); ; {
		before := readBusy()
		sleep(ctx, time.Second)
		if n.Before = readBusy().since(before); n.Before < quiet || time.Since(began) > patience || ctx.Err() != nil {
			break
		}
	}
	began, busy := time.Now(), readBusy()
	return func() {
		n.Seconds, n.During = time.Since(began).Seconds(), readBusy().since(busy)
		r.Noise = append(r.Noise, n)
	}
}

func (r *report) print(w io.Writer) {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(t, "MEASURE\tFIGURE\tVALUE\tBOUND\tHOLDS\tNOTE")
	for _, x := range r.Rows {
		fmt.Fprintf(t, "%s\t%s\t%s %s\t%s\t%s\t%s\n", x.Measure, x.Name, figure(x.Value), x.Unit, x.bound(), x.verdict(), x.Note)
	}
	_ = t.Flush()
	fmt.Fprintf(w, "\n%d CPUs, Linux %s, %s. Busy before and during (all processes, percent of the machine):", r.CPUs, r.Kernel, r.When.Format(time.DateTime))
	for _, n := range r.Noise {
		fmt.Fprintf(w, " %s %.0f %.0f;", n.Measure, n.Before, n.During)
	}
	fmt.Fprintln(w)
	for _, table := range r.tables {
		fmt.Fprintf(w, "\n%s", table)
	}
}

// table has figures side by side, for the README.
type table struct {
	columns []string
	rows    [][]string // a name, and a cell for each column
}

// set fills a cell. Rows are in the order of their first cells.
func (t *table) set(name string, column int, text string) {
	i := slices.IndexFunc(t.rows, func(r []string) bool { return r[0] == name })
	if i < 0 {
		i, t.rows = len(t.rows), append(t.rows, append([]string{name}, make([]string, len(t.columns))...))
	}
	t.rows[i][1+column] = text
}

// String returns the table in Markdown.
func (t *table) String() string {
	line := func(cells []string) string {
		return strings.ReplaceAll("| "+strings.Join(cells, " | ")+" |\n", "  ", " ")
	}
	lines := []string{line(append([]string{""}, t.columns...)), strings.Repeat("|---", 1+len(t.columns)) + "|\n"}
	for _, r := range t.rows {
		lines = append(lines, line(r))
	}
	return strings.Join(lines, "")
}

func (r *report) write(path string) error {
	data, err := json.MarshalIndent(r, "", "  ")
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	return os.WriteFile(path, append(data, '\n'), 0o644)
}

// failedBounds returns an error for each hard bound that does not hold.
func (r *report) failedBounds() error {
	var errs []error
	for _, x := range r.Rows {
		if x.Hard && !x.ok() {
			errs = append(errs, fmt.Errorf("%s: %s is %s %s, must be %s", x.Measure, x.Name, figure(x.Value), x.Unit, x.bound()))
		}
	}
	return errors.Join(errs...)
}

// figure formats a number with three significant digits, and all digits before the point.
func figure(v float64) string {
	digits := 0
	for limit := 100.0; v < limit && digits < 3; limit /= 10 {
		digits++
	}
	text := fmt.Sprintf("%.*f", digits, v)
	if strings.Contains(text, ".") {
		text = strings.TrimRight(strings.TrimRight(text, "0"), ".")
	}
	return text
}

// samples are measured times.
type samples []time.Duration

func (s samples) quantile(q float64) time.Duration { return quantile(s, q) }

func (s samples) median() time.Duration { return quantile(s, 0.5) }

func milliseconds(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }

// timed returns how long f takes.
func timed(f func()) time.Duration {
	began := time.Now()
	f()
	return time.Since(began)
}

// repeat runs f n times and returns the times.
func repeat(n int, f func(i int)) (s samples) {
	for i := range n {
		s = append(s, timed(func() { f(i) }))
	}
	return s
}

// quantile returns a quantile of values; 0.5 is the median.
func quantile[S ~[]T, T cmp.Ordered](values S, q float64) (none T) {
	if len(values) == 0 {
		return none
	}
	return slices.Sorted(slices.Values(values))[min(int(q*float64(len(values))), len(values)-1)]
}

func median[T cmp.Ordered](values []T) T { return quantile(values, 0.5) }
