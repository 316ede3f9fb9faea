package main

import (
	"fmt"
	"slices"
	"strings"
)

// standings fill a table whose first column is Warren. In each row, less is better.
type standings struct {
	*bench
	table *table
	lost  []string // the rows in which Warren is not first
}

func (b *bench) newStandings() *standings {
	c := &standings{bench: b, table: &table{}}
	b.report.tables = append(b.report.tables, c.table)
	return c
}

// leadGoal is how many times as good as the best peer Warren is to be.
const leadGoal = 2

// isWarrenFirst reports whether Warren has the least. A tie counts only at zero, which nobody can beat.
func isWarrenFirst(values []float64) bool {
	return values[0] == 0 || values[0] < slices.Min(values[1:])
}

// shortfall returns the mark of a row that misses leadGoal, or "".
func shortfall(values []float64) string {
	if best := slices.Min(values[1:]); best < leadGoal*values[0] {
		return fmt.Sprintf(" (only %.2gx)", best/values[0])
	}
	return ""
}

func (c *standings) compare(r row, values []float64) {
	for i, v := range values {
		r.Value = v
		cell := figure(v) + " " + r.Unit
		if i == 0 {
			cell += shortfall(values)
		}
		c.table.set(r.Name, i, cell)
		c.note(i, r)
	}
	if !isWarrenFirst(values) {
		c.lost = append(c.lost, r.Name)
	}
}

// note reports a figure of a peer outside the table.
func (c *standings) note(peer int, r row) {
	r.Name += ": " + c.table.columns[peer]
	c.report.add(r)
}

// conclude fails the run unless Warren is first in every row.
func (c *standings) conclude() {
	c.report.add(row{Name: "Rows in which Warren is not first", Value: float64(len(c.lost)), Unit: "rows", Zero: true, Hard: true,
		Note: strings.Join(c.lost, "; ")})
}
