package restore

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/imagechoice"
	"warren.io/warren/runtime/policy/ties"
)

// Options are the decisions of the user about the recovery of a site.
type Options struct {
	Choice
	// KeepNodes have survived, and keep their volumes.
	KeepNodes []string
	// LostNodes are gone, even if a machine answers at their address.
	LostNodes []string
	// Skip is what is not restored.
	Skip []string
	// AcceptLoss gives up the data that CheckLosses would stop for.
	AcceptLoss bool
}

// Machine is where a site is recovered.
type Machine struct {
	Node string
	// HasData reports whether the data of a volume is already there.
	HasData func(id string) bool
}

// Part is the state, the images or a volume in a Plan.
type Part struct {
	Of     Subject
	Backup Backup // without an ID if nothing is restored
	Remark string
	// Kept is set for the data of a volume that is newer than the state. It becomes kept data.
	Kept bool

	volume    *v1.Volume
	home      string // the node that had the volume last
	keepsData bool   // that is on this machine
}

// Plan says what the recovery of a site restores.
type Plan struct {
	Parts    []Part // the state first
	Warnings []string

	options Options
	machine Machine
	all     Catalog
	site    Site
	usable  []Backup // of the site and its earlier epochs
	objects []meta.Object
	volumes ties.Lookup // see group
	// isSuccession leaves each volume on its node, unless that is known to be lost.
	isSuccession bool
	isRehearsal  bool
	awaited      []string // the nodes that volumes wait for
	losses       []loss
}

// NewPlan chooses the site and the backup of its state. Complete adds the rest.
func NewPlan(all Catalog, o Options) (*Plan, error) {
	c, err := all.Select(Choice{Site: o.Site})
	if err == nil {
		err = c.CheckOneSite()
	}
	if err != nil {
		return nil, err
	}
	states, err := c.Select(Choice{Of: State, At: o.At})
	if err != nil {
		return nil, err
	}
	site := c.Backups[0].Site
	p := &Plan{options: o, all: all, site: site, usable: all.upTo(site)}
	// Complete deals with the other passphrases, once it knows which parts the site has.
	p.Warnings = Catalog{Unreadable: filter(c.Unreadable, func(u Unreadable) bool { return !u.hasOtherPassphrase() })}.Warnings()
	state, ok := p.newestIntact(states.Backups)
	if !ok {
		return nil, fmt.Errorf("all backups of the state are damaged: %s; a new cluster can still get the volumes: "+
			"warrenctl volume restore VOLUME --from URL", states.Backups[0].Problem)
	}
	p.Parts = []Part{{Of: State, Backup: state}}
	return p, nil
}

func (p *Plan) warn(format string, args ...any) {
	p.Warnings = append(p.Warnings, fmt.Sprintf(format, args...))
}

func (p *Plan) newestIntact(all []Backup) (Backup, bool) {
	// Archived data is not lost, so only the user may decide to do without it.
	i := slices.IndexFunc(all, func(b Backup) bool { return isIntact(b) || b.Archived })
	if i != 0 && len(all) > 0 {
		p.warn("the backup of %s from %s is damaged, and is not used: %s", all[0].Of, all[0].Made(), all[0].Problem)
	}
	if i < 0 {
		return Backup{}, false
	}
	if b := all[i]; b.Archived {
		p.warn("the backup of %s from %s cannot be read yet: %s", b.Of, b.Made(), b.Problem)
	}
	return all[i], true
}

func objectsOf[P meta.Object](all []meta.Object) (found []P) {
	for _, o := range all {
		if x, ok := o.(P); ok {
			found = append(found, x)
		}
	}
	return found
}

func (p *Plan) node(name string) *v1.Node {
	for _, n := range objectsOf[*v1.Node](p.objects) {
		if n.Metadata.Name == name {
			return n
		}
	}
	return nil
}

// Complete adds the images and volumes that belong to the state, whose objects are from a revision.
func (p *Plan) Complete(objects []meta.Object, revision int64, m Machine) error {
	p.objects, p.machine = objects, m
	p.addImages()
	for _, v := range objectsOf[*v1.Volume](objects) {
		if !v.Spec.Remote() && !v.Spec.PerSlot && v.Metadata.Deleted.IsZero() {
			p.addVolume(v)
		}
	}
	if err := p.checkMoments(); err != nil {
		return err
	}
	p.addLaterVolumes(revision)
	p.markEarlierEpochs()
	p.checkUnreadable()
	p.checkPlacement()
	return p.checkOptions()
}

// markEarlierEpochs tells the user of parts from another epoch, since that may have been a rehearsal.
func (p *Plan) markEarlierEpochs() {
	for i, part := range p.Parts {
		if b := part.Backup; b.ID != "" && b.Site != p.site {
			p.Parts[i].Remark += when(part.Remark != "", "; ") + "from site " + string(b.Site)
			p.warn("the backup of %s is from %s, before a takeover or recovery; if that site was a rehearsal: --skip %[1]s",
				part.Of, b.Site)
		}
	}
}

// checkOptions refuses names that mean nothing: a typing error would take a volume from a node that is alive.
func (p *Plan) checkOptions() error {
	o := p.options
	for _, name := range slices.Concat(o.KeepNodes, o.LostNodes) {
		hadVolume := slices.ContainsFunc(p.Parts, func(part Part) bool { return part.home == name })
		madeBackup := slices.ContainsFunc(p.usable, func(b Backup) bool { return b.Node == name }) // it may have joined later
		if p.node(name) == nil && !hadVolume && !madeBackup {
			return fmt.Errorf("the backup has no node %q", name)
		}
	}
	for _, name := range o.KeepNodes {
		if name == p.machine.Node {
			return fmt.Errorf("--keep-node %s: this machine takes the place of that node", name)
		}
		if slices.Contains(o.LostNodes, name) {
			return fmt.Errorf("node %s is named in both --keep-node and --lost-node", name)
		}
	}
	for _, name := range o.Skip {
		if !slices.ContainsFunc(p.Parts[1:], func(part Part) bool { return string(part.Of) == name }) {
			return fmt.Errorf("--skip %s: the site has no such part; write images or volume/NAME", name)
		}
	}
	return nil
}

func (p *Plan) skips(of Subject) bool { return slices.Contains(p.options.Skip, string(of)) }

const (
	skipped = "skipped"
	missing = "MISSING"
)

// addImages chooses by content and not by time: images are backed up a little before or after the state that names them.
func (p *Plan) addImages() {
	backups := filter(filter(p.usable, Choice{Of: Images}.matches), isIntact)
	var saved []v1.ImageCopySpec
	for _, b := range backups {
		saved = append(saved, SiteMetaOf(b.stored).Images...)
	}
	wanted := append(imagechoice.ImportRecords(p.objects), imagechoice.Superseded(p.objects, saved)...)
	if len(wanted) == 0 {
		return
	}
	part, lacking := Part{Of: Images, Remark: missing}, wanted
	for _, b := range backups {
		has, digests := map[string]string{}, map[string]bool{}
		for _, image := range SiteMetaOf(b.stored).Images {
			has[image.Name], digests[image.Digest] = image.Digest, true
		}
		lacks := filter(wanted, func(i v1.ImageCopySpec) bool {
			return has[i.Name] != i.Digest && !digests[v1.ImageDigest(i.Name)] // a digest is found under any name
		})
		if len(lacks) < len(lacking) {
			lacking = lacks
			part.Backup = b
			part.Remark = fmt.Sprintf("%d of %d", len(wanted)-len(lacks), len(wanted))
		}
	}
	if p.skips(Images) {
		part, lacking = Part{Of: Images, Remark: skipped}, wanted
	}
	for _, image := range lacking {
		p.warn("image %s is not restored; push or import it again", image.Name)
	}
	p.Parts = append(p.Parts, part)
}

func (p *Plan) backupsOf(of Subject, uid int64) []Backup {
	choice := Choice{Of: of, At: p.options.At}
	return filter(p.usable, func(b Backup) bool { return b.UID == uid && choice.matches(b) })
}

func (p *Plan) addVolume(v *v1.Volume) {
	name, self := v.Metadata.Name, p.machine.Node
	part := Part{Of: OfVolume(name), volume: v, home: v.Status.Node}
	wasRemoved := p.node(part.home) == nil
	b, found := p.backupFor(part.Of, v.Metadata.UID)
	newerThanState := b.Site == p.site && b.stored.Turn > v.Status.Move.Turn // other epochs count their own turns
	if found && (part.home == "" || newerThanState) {
		wasRemoved = wasRemoved && part.home == b.Node
		part.home = b.Node
		followBackup(v, b)
	}
	isOnSurvivor := !wasRemoved && p.mayHaveSurvived(part.home)
	ofGlobalService := v.Spec.SlotOf != "" && name == v1.SlotVolumeName(v.Spec.SlotOf, 0, part.home)
	switch {
	case slices.Contains(p.options.KeepNodes, part.home):
		part.Remark = "stays on node " + part.home
	case isOnSurvivor && p.isSuccession:
		part.Remark = "waits for node " + part.home
		p.await(part.home)
	case part.home == self && p.machine.HasData(v1.DataID(name, v.Metadata.UID)):
		part.Remark, part.keepsData = "keeps the data that is on this machine", true
	case !found && !v.Status.Made:
		part.Remark = "had no data yet"
	case !found:
		part.Remark = missing
		hasOthers := slices.ContainsFunc(p.all.Backups, Choice{Of: part.Of}.matches)
		p.warn("volume %s has no backup that fits, so its tasks will wait: warrenctl why volume/%[1]s%s", name,
			when(hasOthers, "; warrenctl backup list URL --all shows other backups of that name"))
	case p.skips(part.Of):
		part.Remark = skipped
		p.warn("the tasks of volume %s will wait for: warrenctl volume restore %[1]s --from URL", name)
	case ofGlobalService && part.home != self:
		part.Remark = "is only for node " + part.home
		p.warn("when node %s is replaced: warrenctl volume restore %s --from URL", part.home, name)
	default:
		part.Backup = b
		part.Remark = when(part.home != self, "was on node "+part.home)
		if isOnSurvivor {
			p.loseNode(part.home, part.Of)
		}
		p.checkCopies(v, newerThanState)
	}
	if found && part.Backup.ID == "" {
		v.Status.Made = true // or it would start empty, if it got its data after the state was backed up
	}
	p.Parts = append(p.Parts, part)
}

// followBackup puts a volume on the node where it has come after the state was backed up.
func followBackup(v *v1.Volume, b Backup) {
	turn := max(b.stored.Turn, v.Status.Move.Turn)
	if from := v.Status.Node; from != "" && from != b.Node { // it may have been a failover
		v.Status = failedOver(v, from, b.Node, turn)
		return
	}
	v.Status.Node = b.Node
	v.Status.Move = v1.VolumeMove{Turn: turn}
}

// failedOver returns the status of a volume that is on a node since a turn, and asks nothing of other nodes.
func failedOver(v *v1.Volume, from, to string, turn int64) v1.VolumeStatus {
	return v1.VolumeStatus{
		Node: to, Made: true, Move: v1.VolumeMove{Turn: turn},
		Standby: v1.VolumeStandbyStatus{
			Turn: max(turn, v.Status.Standby.Turn+1), Left: when(v.Spec.Node != to, v.Spec.Node),
			// Without a time, nobody reports that a standby has taken over.
			Failover: v1.VolumeFailover{Turn: turn, From: when(from != to, from)},
		},
	}
}

// addLaterVolumes adds the volumes that were created after the state was backed up. Their manifests come again, from
// git or a directory, and would start them empty. A UID is the revision at which the object was created.
func (p *Plan) addLaterVolumes(revision int64) {
	later := filter(p.all.ofSite(p.site), func(b Backup) bool { return b.UID > revision })
	for _, first := range firstOfEach(later, func(b Backup) string { return b.About().VolumeID() }) {
		b, found := p.backupFor(first.Of, first.UID)
		id := b.About().VolumeID()
		survives := slices.Contains(p.options.KeepNodes, b.Node) || p.machine.HasData(id)
		if !found || survives {
			continue
		}
		part := Part{Of: b.Of, Backup: b, Kept: true, Remark: "is newer than the state; becomes the kept data " + id}
		if p.skips(b.Of) {
			part = Part{Of: b.Of, Remark: skipped}
		} else if p.mayHaveSurvived(b.Node) {
			p.loseNode(b.Node, b.Of)
		}
		p.Parts = append(p.Parts, part)
	}
}

// checkPlacement warns of what keeps tasks off this machine, since nobody may be there later to ask why.
func (p *Plan) checkPlacement() {
	name := p.machine.Node
	self := p.node(name)
	if self == nil {
		return
	}
	if self.Spec.Unschedulable || self.Spec.Drain != "" {
		p.warn("node %s takes no tasks until: warrenctl node uncordon %[1]s", name)
	}
	for _, s := range objectsOf[*v1.Service](p.objects) {
		constraints := s.Spec.Placement.ParseConstraints()
		fits := func(node string) bool { return p.node(node) != nil && constraints.FirstUnmet(p.node(node)) == "" }
		if !fits(name) && !slices.ContainsFunc(slices.Concat(p.options.KeepNodes, p.awaited), fits) {
			p.warn("service %s cannot run on node %s, because it asks for %s",
				s.Metadata.Name, name, constraints.FirstUnmet(self))
		}
	}
}

// replaced returns the other nodes whose volumes come to this machine.
func (p *Plan) replaced() []string {
	nodes := map[string]bool{}
	for _, part := range p.Parts {
		if part.restoresVolume() && part.home != p.machine.Node {
			nodes[part.home] = true
		}
	}
	return meta.SortedKeys(nodes)
}

func (p Part) restoresVolume() bool { return p.volume != nil && p.Backup.ID != "" }

// Describe returns the plan as lines whose columns are separated by tabs.
func (p *Plan) Describe(now time.Time) string {
	var text strings.Builder
	text.WriteString("PART\tBACKED UP\tAGE\tSIZE\tREMARK\n")
	for _, part := range p.Parts {
		facts := "-\t-\t-"
		if b := part.Backup; b.ID != "" {
			age := cmp.Or(when(b.Time.After(now.Add(time.Minute)), "unknown"), v1.Age(b.Time, now)) // a clock is wrong
			facts = b.Made() + "\t" + age + "\t" + v1.Size(meta.Bytes(b.Bytes))
		}
		fmt.Fprintf(&text, "%s\t%s\t%s\n", part.Of, facts, cmp.Or(part.Remark, "-"))
	}
	return text.String()
}

// Apply returns the state in which the restored volumes are on this machine. It is a failover: no node overwrites or
// removes what it has from before the turn, which has to be higher than any that a survivor can know.
func (p *Plan) Apply(turn int64) []meta.Object {
	self, restored := p.machine.Node, map[string]bool{}
	for _, part := range filter(p.Parts, Part.restoresVolume) {
		v := part.volume
		restored[v.Metadata.Name] = true
		newest := part.home // why watches that node for data that may be newer
		if newest == self {
			newest = cmp.Or(v.Status.Standby.Node, self)
		}
		v.Status = failedOver(v, newest, self, turn)
	}
	return filter(p.objects, func(o meta.Object) bool {
		op, isOperation := o.(*v1.VolumeOperation)
		return !isOperation || op.Status.Phase.Terminal() || !restored[op.Spec.Volume] // a Reset would be repeated
	})
}

// LatestEpoch returns the highest epoch in which the plan's cluster has made backups.
func (p *Plan) LatestEpoch() int64 { return p.all.LatestEpoch(p.site.Cluster()) }

// StateError says that the chosen backup of the state cannot be read.
type StateError struct {
	Backup Backup
	Err    error
}

func (e *StateError) Error() string {
	return fmt.Sprintf("the state from %s: %v", e.Backup.Made(), e.Err)
}

func (e *StateError) Unwrap() error { return e.Err }
