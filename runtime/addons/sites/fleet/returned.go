package fleet

import "warren.io/warren/runtime/addons/sites/relay"

// withReturnedBoxes makes a site Degraded that serves a backup while its former box has what came after.
func (s Status) withReturnedBoxes() Status {
	for _, b := range s.ReturnedBoxes {
		if len(b.Volumes) == 0 {
			continue
		}
		s.Problems++
		if s.Verdict != "Degraded" && s.Verdict != "Failing" {
			s.Verdict, s.Cause = "Degraded", "its replaced box has data that the site lacks"
		}
	}
	return s
}

// DescribeReturnedBoxes says what each returned box has, and what to do.
func (s Status) DescribeReturnedBoxes() (lines []string) {
	for _, b := range s.ReturnedBoxes {
		lines = append(lines, b.Describe()+"; "+relay.ReturnedRemedy(s.Name))
	}
	return lines
}
