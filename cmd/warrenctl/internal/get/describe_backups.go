package get

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/why"
)

// backupLines says what can be restored from a BackupTarget or a BackupSeries, or of a Volume.
func backupLines(p *ctl.Program, o meta.Object, related []meta.Object) (lines [][2]string) {
	input := func() why.Input {
		return resource.InputOf(p, control.NewSnapshot(v1.Kinds, append(slices.Clip(related), o), 0))
	}
	switch o := o.(type) {
	case *v1.BackupTarget:
		in := input()
		lines = backupTargetLines(o)
		for _, s := range why.BackupSeriesOf(in, o) {
			lines = append(lines, [2]string{s.Spec.Subject(), why.DescribeBackups(in, s)})
		}
	case *v1.Volume:
		in := input()
		for _, s := range why.BackupSeriesOf(in, o) {
			lines = append(lines, [2]string{"backup target", s.Spec.Target + ": " + why.DescribeBackups(in, s)})
		}
	case *v1.BackupSeries:
		lines = [][2]string{
			{"of", o.Spec.Subject()}, {"url", o.Spec.URL}, {"node", o.Spec.Node}, {"has", why.DescribeBackups(input(), o)},
		}
	}
	return lines
}

func backupTargetLines(t *v1.BackupTarget) [][2]string {
	s, keep := &t.Spec, t.Spec.Keep
	return [][2]string{
		{"url", cmp.Or(t.Status.URL, s.URL)},
		{"site", s.Site},
		{"every", s.Every.String()},
		{"keep", fmt.Sprintf("last %d, hours %d, days %d, weeks %d", max(keep.Last, 1), keep.Hours, keep.Days, keep.Weeks)},
		{"bandwidth", ctl.When(s.Bandwidth > 0, v1.Size(s.Bandwidth)+" per second and node")},
		{"volumes", cmp.Or(strings.Join(s.Volumes, ", "), "all local ones")},
		{"except", strings.Join(s.ExcludeVolumes, ", ")},
	}
}
