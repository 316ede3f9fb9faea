package backups

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy/health"
)

// plan makes the series of a target what they should be.
type plan struct {
	Targets
	tx      *control.Tx
	target  *v1.BackupTarget
	cluster *v1.Cluster
	nodes   []*v1.Node

	url      string
	storedOn *v1.Node // nil for a server
	secrets  string   // identifies their versions
	grants   Grants
}

// carryOut leaves the series alone while the settings are unusable: backups to the former place are better than none.
func (p *plan) carryOut() error {
	accepted := p.accept()
	if accepted.Status == "" {
		return nil
	}
	if accepted.Status == meta.True {
		if deleted := p.acceptLoss(); deleted {
			return nil
		}
		if err := p.writeSeries(); err != nil || p.tx.Room() == 0 {
			return err
		}
	} else {
		p.requestWithFormerSettings()
	}
	accepted.Type = v1.ConditionBackupAccepted
	control.Modify(p.tx, p.target, func(t *v1.BackupTarget) {
		st := &t.Status
		if st.ObservedGeneration != t.Metadata.Generation { // the summary is about the former settings
			pending := meta.Condition{Type: v1.ConditionReady, Status: meta.False, Reason: health.ReasonPending}
			st.Conditions = st.Conditions.With(pending, p.tx.Now())
		}
		st.URL, st.ObservedGeneration = p.url, t.Metadata.Generation
		st.Request = t.Metadata.Annotations[v1.AnnotationBackupAt]
		st.Conditions = st.Conditions.With(accepted, p.tx.Now())
	})
	return nil
}

// acceptLoss deletes the series from before a request to accept a loss, also those whose nodes have not noticed it yet.
// The next pass creates them anew, and they know of no earlier backups.
func (p *plan) acceptLoss() (deleted bool) {
	request := p.target.Metadata.Annotations[v1.AnnotationBackupAt]
	if request == p.target.Status.Request || !strings.HasPrefix(request, health.AcceptLossPrefix) {
		return false
	}
	for _, s := range seriesOf(p.tx, p.target) {
		if !strings.HasSuffix(s.Spec.Request, request) && p.tx.Room() > 0 {
			p.tx.Delete(s)
			deleted = true
		}
	}
	return deleted
}

func (p *plan) writeSeries() error {
	wanted := map[string]bool{}
	for _, spec := range p.contents() {
		if p.tx.Room() == 0 {
			return nil
		}
		name := p.nameOf(spec)
		wanted[name] = true
		s, exists := control.Get[v1.BackupSeries](p.tx, name)
		if !exists {
			s = meta.New[v1.BackupSeries](name)
		}
		if err := p.complete(&spec, s); err != nil {
			return fmt.Errorf("%s: %w", s.Key(), err)
		}
		if exists {
			control.Modify(p.tx, s, func(s *v1.BackupSeries) { s.Spec = spec })
			continue
		}
		s.Spec, s.Metadata.Owner = spec, meta.OwnerOf(p.target)
		p.tx.Create(s)
	}
	for _, s := range seriesOf(p.tx, p.target) {
		if !wanted[s.Metadata.Name] && p.tx.Room() > 0 {
			p.tx.Delete(s)
		}
	}
	return nil
}

// contents returns what is to be backed up.
func (p *plan) contents() []v1.BackupSeriesSpec {
	all := []v1.BackupSeriesSpec{{Content: v1.BackupOfState, Digest: stateDigest(p.tx)}}
	if images := imagesDigest(p.tx); images != "" {
		all = append(all, v1.BackupSeriesSpec{Content: v1.BackupOfImages, Digest: images})
	}
	for _, v := range volumesOf(p.tx, p.target) {
		all = append(all, v1.BackupSeriesSpec{
			Content: v1.BackupOfVolume, Volume: v.Metadata.Name, VolumeUID: v.Metadata.UID, Node: v.Status.Node,
		})
	}
	return all
}

func volumesOf(tx *control.Tx, t *v1.BackupTarget) []*v1.Volume {
	return slices.DeleteFunc(control.List[v1.Volume](tx), func(v *v1.Volume) bool {
		return !t.Spec.Selects(v) || !v.Status.Made || !v.Metadata.Deleted.IsZero()
	})
}

// nameOf returns a name that changes with everything that makes reports void, so that none outlives its subject.
func (p *plan) nameOf(s v1.BackupSeriesSpec) string {
	var machine int64
	if p.storedOn != nil {
		machine = p.storedOn.Metadata.UID
	}
	t := &p.target.Metadata
	suffix := "-" + digest(t.Name, t.UID, p.url, machine, p.cluster.Status.Epoch, s.Subject(), s.VolumeUID)[:8]
	name := t.Name + "-" + cmp.Or(s.Volume, s.Subject())
	return strings.TrimRight(name[:min(len(name), meta.MaxName-len(suffix))], ".-") + suffix
}

// complete adds the settings, the node and its keys to the spec of a series.
func (p *plan) complete(s *v1.BackupSeriesSpec, old *v1.BackupSeries) error {
	t := p.target
	s.Target, s.URL, s.Epoch = t.Metadata.Name, p.url, p.cluster.Status.Epoch
	s.Site, s.Every, s.Keep, s.Bandwidth = t.Spec.Site, t.Spec.Every, t.Spec.Keep, t.Spec.Bandwidth
	if t.Spec.AppendOnly {
		s.Keep = v1.BackupRetention{} // which keeps all
	}
	if p.storedOn != nil {
		s.StoredOn = p.storedOn.Metadata.Name
	}
	// An old request must not rush the first backup of a new volume.
	s.Request = old.Spec.Request
	if request := t.Metadata.Annotations[v1.AnnotationBackupAt]; request != t.Status.Request {
		s.Request = request
	}
	if s.Content == v1.BackupOfState && old.Status.Digest == "" {
		s.Hold = pendingManifests(p.tx)
	}
	node := cmp.Or(p.volumeNode(s.Node), p.manager(old.Spec.Node))
	if node == nil || node.Status.SealKey == "" {
		s.Node = ""
		return nil
	}
	s.Node = node.Metadata.Name
	p.requestBeforeDeparture(s)
	s.SealedFrom = digest(p.secrets, s.Node, node.Status.SealKey)
	about := s.Source().AssociatedData(s.Node)
	intact := p.Intact == nil || p.Intact(old.Spec.Sealed, about)
	if s.SealedFrom == old.Spec.SealedFrom && intact {
		s.Sealed = old.Spec.Sealed
		return nil
	}
	grant, err := p.grants(s.Content, s.Volume)
	if err == nil {
		s.Sealed, err = p.Seal(node.Status.SealKey, grant.Encode(), about)
	}
	return err
}

// handOverAfter is how long a volume's node is down before a manager looks after its backups. If the node is only cut
// off, it does not hear of that, and goes on making them.
const handOverAfter = 5 * time.Minute

// volumeNode returns the node of a volume, if it can report on backups.
func (p *plan) volumeNode(name string) *v1.Node {
	n, exists := control.Get[v1.Node](p.tx, name)
	if !exists {
		return nil
	}
	since := n.Status.Conditions.Find(v1.ConditionReady).TransitionTime
	if n.Status.State == v1.NodeDown && p.tx.Now().Sub(since).Abs() > handOverAfter {
		return nil
	}
	return n
}

// manager returns the fittest manager, and among equals the present one.
func (p *plan) manager(present string) *v1.Node {
	all := p.managers()
	for _, drawback := range []func(*v1.Node) bool{
		func(n *v1.Node) bool { return n.Status.State == v1.NodeDown || n.Status.SealKey == "" },
		func(n *v1.Node) bool { return n.Status.Conditions.Find(v1.ConditionDiskFault).Status == meta.True },
		v1.IsWitness,
		func(n *v1.Node) bool { return n.Spec.ManagerMode == v1.ManagerStandby },
		func(n *v1.Node) bool { return n.Metadata.Name != present },
	} {
		if rest := slices.DeleteFunc(slices.Clone(all), drawback); len(rest) > 0 {
			all = rest
		}
	}
	return cmp.Or(all...)
}

// pendingManifests names a source whose manifests the cluster does not have yet, or returns "".
func pendingManifests(tx *control.Tx) string {
	for _, set := range control.List[v1.Set](tx) {
		if set.Status.Incomplete || set.Status.Observed < set.Spec.Wanted.Number {
			return "the manifests of set " + set.Metadata.Name
		}
	}
	return ""
}
