package restore

import (
	"fmt"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/ties"
)

// group returns the volumes that are to have the data of one moment with v, sorted by name. The tasks tell them where
// the state has no record yet.
func (p *Plan) group(v *v1.Volume) []*v1.Volume {
	if p.volumes == nil {
		beside := ties.WrittenBeside(filter(objectsOf[*v1.Task](p.objects), func(t *v1.Task) bool { return t.Spec.Job == "" }))
		var all []*v1.Volume
		for _, one := range objectsOf[*v1.Volume](p.objects) {
			one = meta.CloneOf(one)
			with := ties.CompanionsOf(one)
			with.Set("", beside[one.Metadata.Name])
			one.Metadata.Annotate(ties.AnnotationWrittenWith, with.String())
			all = append(all, one)
		}
		p.volumes = ties.Among(all)
	}
	recorded, _ := p.volumes(v.Metadata.Name)
	return ties.Belonging(recorded, p.volumes)
}

// backupFor returns the backup from which a volume is restored: its part of the newest set that is whole.
func (p *Plan) backupFor(of Subject, uid int64) (Backup, bool) {
	own := p.backupsOf(of, uid)
	readable := filter(p.usable, func(b Backup) bool { return b.Set != "" && (isIntact(b) || b.Archived) })
	isWhole := func(b Backup) bool { return !isIntact(b) && !b.Archived || len(b.OthersIn(readable)) == len(b.With) }
	if first := slices.IndexFunc(own, func(b Backup) bool { return isWhole(b) && (isIntact(b) || b.Archived) }); first >= 0 {
		own = filter(own, isWhole) // the damaged ones stay, to be reported
	}
	return p.newestIntact(own)
}

// checkMoments refuses to let a task start on volumes of which some go back to another moment than the others. Nobody
// may be there when a new machine succeeds a lost one, so its tasks wait instead.
func (p *Plan) checkMoments() error {
	for _, part := range p.Parts {
		if !part.restoresVolume() {
			continue
		}
		names, isTorn := p.judgeGroup(part)
		if !isTorn {
			continue
		}
		problem := fmt.Sprintf("volumes %s are written together, but would not get the data of one moment", strings.Join(names, ", "))
		later := fmt.Sprintf("warrenctl volume restore %s --from URL, which can take each volume by itself with --alone", part.Of.Volume())
		if !p.isSuccession {
			return fmt.Errorf("%s; nothing was restored\ntry: --skip volume/%s, and then %s", problem, strings.Join(names, " --skip volume/"), later)
		}
		p.warn("%s, so their tasks will wait for: %s", problem, later)
		for i, other := range p.Parts {
			if other.restoresVolume() && slices.Contains(names, other.Of.Volume()) {
				other.volume.Status.Made = true // or it might start empty
				p.Parts[i].Backup, p.Parts[i].Remark = Backup{}, skipped
			}
		}
	}
	return nil
}

// judgeGroup returns the volumes that belong with a restored one, and whether any of them would have the data of another
// moment. One that gets no data keeps the tasks waiting.
func (p *Plan) judgeGroup(restored Part) (names []string, isTorn bool) {
	group := p.group(restored.volume)
	for _, other := range p.Parts {
		name := other.Of.Volume()
		belongs := slices.ContainsFunc(group, func(v *v1.Volume) bool { return v.Metadata.Name == name })
		if other.volume == nil || !belongs {
			continue
		}
		names = append(names, name)
		isInSet := other.Backup.Set != "" && other.Backup.Set == restored.Backup.Set
		hasData := other.restoresVolume() || other.keepsData
		if other.Of != restored.Of && hasData && !isInSet {
			isTorn = true
		}
	}
	return names, isTorn
}
