package get

import (
	"cmp"
	"fmt"
	"strings"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/runtime/explain/why"
	"warren.io/warren/runtime/policy/health"
)

func (d describer) backupTarget(t *v1.BackupTarget) [][2]string {
	lines, in := backupTargetLines(t), d.input(t)
	for _, s := range health.BackupSeriesOf(in, t) {
		lines = append(lines, [2]string{s.Spec.Subject(), why.DescribeBackups(in, s)})
	}
	return lines
}

func (d describer) backupSeries(s *v1.BackupSeries) [][2]string {
	return [][2]string{{"of", s.Spec.Subject()}, {"url", s.Spec.URL}, {"node", s.Spec.Node}, {"has", why.DescribeBackups(d.input(s), s)}}
}

func backupTargetLines(t *v1.BackupTarget) [][2]string {
	s, keep := &t.Spec, t.Spec.Keep
	kept := fmt.Sprintf("last %d, hours %d, days %d, weeks %d", max(keep.Last, 1), keep.Hours, keep.Days, keep.Weeks)
	if s.AppendOnly {
		kept = "all (append-only), until warrenctl backup prune"
	}
	return [][2]string{
		{"url", cmp.Or(t.Status.URL, s.URL)},
		{"site", s.Site},
		{"every", s.Every.String()},
		{"keep", kept},
		{"bandwidth", ctl.When(s.Bandwidth > 0, v1.Size(s.Bandwidth)+" per second and node")},
		{"volumes", cmp.Or(strings.Join(s.Volumes, ", "), "all local ones")},
		{"except", strings.Join(s.ExcludeVolumes, ", ")},
		{"except host data", strings.Join(s.ExcludeHostData, ", ")},
	}
}
