package backupseries

import (
	"cmp"
	"slices"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/trigger"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy/schedule"
	"warren.io/warren/runtime/policy/ties"
)

// member is a series with its data.
type member struct {
	series *v1.BackupSeries
	source
}

// membersOf returns a series and those on its target whose volumes belong with its own, in the order of the volumes.
// None is backed up while one lacks its data, since backups of the others would push out the last whole set.
func (c *Controller) membersOf(tx *control.Tx, series *v1.BackupSeries) (all []member) {
	v, exists := control.Get[v1.Volume](tx, series.Spec.Volume)
	if !exists || v.Metadata.UID != series.Spec.VolumeUID {
		return []member{{series, c.sourceOf(tx, series)}}
	}
	for _, one := range ties.Belonging(v, func(name string) (*v1.Volume, bool) { return control.Get[v1.Volume](tx, name) }) {
		if one.Metadata.Name == v.Metadata.Name {
			all = append(all, member{series, c.sourceOf(tx, series)})
			continue
		}
		for _, s := range control.Where[v1.BackupSeries](tx, v1.BySource, one.Key().String()) {
			if isBeside(s, series) && s.Spec.VolumeUID == one.Metadata.UID {
				all = append(all, member{s, c.sourceOf(tx, s)})
				break
			}
		}
	}
	if lacking := slices.IndexFunc(all, func(m member) bool { return !m.present }); lacking >= 0 {
		for i := range all {
			if all[i].present {
				all[i].source = source{awaited: "the data of volume " + all[lacking].series.Spec.Volume}
			}
		}
	}
	return all
}

// isBeside reports whether one node writes two series to one place.
func isBeside(a, b *v1.BackupSeries) bool {
	x, y := &a.Spec, &b.Spec
	isSamePlace := x.Target == y.Target && x.URL == y.URL && x.Epoch == y.Epoch
	return isSamePlace && x.Node == y.Node
}

// group is the memory of series that share their rounds. The first one runs them.
type group struct{ states []*seriesState }

// groupOf returns the state of some series. A change of any of them cancels the round of the old one.
func (c *Controller) groupOf(members []member) *group {
	name := members[0].series.Metadata.Name
	inputsOf := func(m member) inputs {
		return inputs{uid: m.series.Metadata.UID, sealedFrom: m.series.Spec.SealedFrom, bandwidth: m.series.Spec.Bandwidth, present: m.present}
	}
	if g := c.groups[name]; g != nil && slices.EqualFunc(g.states, members, func(s *seriesState, m member) bool { return s.inputs == inputsOf(m) }) {
		return g
	}
	g := &group{}
	for _, m := range members {
		g.states = append(g.states, newState(inputsOf(m), m.series))
	}
	if c.groups == nil {
		c.groups = map[string]*group{}
	}
	c.groups[name] = g
	return g
}

// next is Schedule.Next for the series that is due first.
func (g *group) next(members []member, now time.Time) (wait time.Duration, backUp bool) {
	for i, s := range g.states {
		own, ownBackUp := s.Next(s.plan(&members[i].series.Spec, members[i].source), now)
		comesFirst := own < wait || own == wait && ownBackUp
		if i == 0 || comesFirst {
			wait, backUp = own, ownBackUp
		}
	}
	return wait, backUp
}

func (g *group) begin(members []member, backUp bool) Round {
	var all []Round
	for i, m := range members {
		g.states[i].round = Round{Series: m.series, Volume: m.volume, BackUp: backUp}
		all = append(all, g.states[i].round)
	}
	first := all[0]
	first.With = all[1:]
	return first
}

func (g *group) end(result control.Progress[Outcome], now time.Time) {
	outcomes := make([]Outcome, len(g.states)) // a panic leaves them empty
	outcomes[0] = result.Value
	copy(outcomes[1:], result.Value.With)
	for i, s := range g.states {
		outcomes[i].Unavailable = cmp.Or(result.Err, outcomes[i].Unavailable)
		s.Began = g.states[0].Began
		s.end(outcomes[i], now)
	}
}

// seriesOfVolume returns the series of a volume, and of those that belong with it.
func seriesOfVolume(s *control.Snapshot, key meta.Key) (names []string) {
	for _, name := range schedule.Belonging(s, key) {
		names = append(names, trigger.Users(v1.BackupSeriesKind)(s, meta.Key{Kind: key.Kind, Name: name})...)
	}
	return names
}

// seriesBeside returns the series that may run the rounds of one.
func seriesBeside(s *control.Snapshot, key meta.Key) []string {
	o, exists := s.Get(key)
	if !exists || o.(*v1.BackupSeries).Spec.Volume == "" {
		return nil
	}
	return seriesOfVolume(s, meta.Key{Kind: v1.VolumeKind.Name, Name: o.(*v1.BackupSeries).Spec.Volume})
}

// regrouped returns all series if a volume may have ceased to belong with others.
func regrouped(old, new meta.Object) []string {
	recordOf := func(o meta.Object) string {
		if o == nil || !o.Meta().Deleted.IsZero() {
			return ""
		}
		return o.Meta().Annotations[ties.AnnotationWrittenWith]
	}
	if recordOf(old) != recordOf(new) {
		return control.All
	}
	return nil
}
