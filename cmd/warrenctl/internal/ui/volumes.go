package ui

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"path"
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/ui/site"
	"warren.io/warren/runtime/addons/backups/restore"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/encryption"
	"warren.io/warren/runtime/policy/health"
	"warren.io/warren/runtime/policy/ties"
)

// volumeCopy is a snapshot or a backup.
type volumeCopy struct {
	// Name identifies it in a request.
	Name string    `json:"name"`
	Kind string    `json:"kind"`
	Made time.Time `json:"made"`
	Size string    `json:"size"`
	// Problem is why it cannot be restored.
	Problem string `json:"problem"`

	// words name it to volume restore. They never come from the browser, since that verb also reads local files and URLs.
	words []string
}

const (
	snapshotCopy = "snapshot"
	targetCopy   = "backup"
	fileCopy     = "backup file"
)

// copyList has the copies of a volume, the newest first, and says which could not be listed.
type copyList struct {
	Copies []volumeCopy `json:"copies"`
	Notes  []string     `json:"notes"`
}

func (l *copyList) note(what string, err error) {
	if err != nil {
		l.Notes = append(l.Notes, ctl.EscapeAll(fmt.Sprintf("Cannot list %s: %v", what, err)))
	}
}

const listTimeout = 30 * time.Second

func (s *server) listCopies(ctx context.Context, x *site.Site, state site.State, v *v1.Volume) (l copyList) {
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	in := state.Input(time.Now())
	l.addFiles(in, v)
	l.note("snapshots and backups", s.withConnection(x, func(conn *client.Store) error {
		if v.Status.Node != "" {
			all, err := conn.Host.ListSnapshots(ctx, v.Metadata.Name)
			l.note("the snapshots", err)
			for _, one := range slices.Backward(all) {
				l.Copies = append(l.Copies, volumeCopy{Name: one.Name, Kind: snapshotCopy, Made: one.Made, Size: v1.Size(meta.Bytes(one.Size)),
					words: []string{one.Name}})
			}
		}
		for _, series := range health.BackupSeriesOf(in, v) {
			l.note("the backups on "+series.Spec.Target, l.addTarget(ctx, conn, v, series.Spec.Target))
		}
		return nil
	}))
	slices.SortStableFunc(l.Copies, func(a, b volumeCopy) int { return b.Made.Compare(a.Made) })
	return l
}

// addFiles adds the backup files on nodes. Users write the records of these, so one could be a URL.
func (l *copyList) addFiles(in health.Input, v *v1.Volume) {
	for _, f := range in.BackupFiles(v) {
		if file := strings.TrimPrefix(f.String(), f.Node+":"); f.Node != "" && path.IsAbs(file) && path.Clean(file) == file {
			l.Copies = append(l.Copies, volumeCopy{Name: ctl.EscapeAll(f.String()), Kind: fileCopy, Made: f.Made, Problem: f.Problem,
				words: []string{"--from", f.String()}})
		}
	}
}

func (l *copyList) addTarget(ctx context.Context, conn *client.Store, v *v1.Volume, target string) error {
	list, err := conn.Host.ListRestorable(client.WithNode(ctx, v.Status.Node), &rpc.ListRestorableRequest{Target: target, Volume: v.Metadata.Name})
	var all restore.Catalog
	if err == nil {
		err = json.Unmarshal(list.GetJson(), &all)
	}
	for _, b := range all.Backups {
		l.Copies = append(l.Copies, volumeCopy{Name: target + "/" + b.ID, Kind: targetCopy, Made: b.Time, Size: v1.Size(meta.Bytes(b.Bytes)),
			Problem: ctl.EscapeAll(b.Problem), words: []string{"--from", "backuptarget/" + target, "--backup", b.ID}})
	}
	return err
}

func volumeIn(state site.State, name string) (*v1.Volume, error) {
	if state.Snapshot == nil {
		return nil, errors.New("the page is not connected to the cluster")
	}
	key := meta.Key{Kind: v1.VolumeKind.Name, Name: name}
	o, exists := state.Snapshot.Get(key)
	if !exists {
		return nil, ctl.NotFound(key)
	}
	return o.(*v1.Volume), v1.CheckOnNode(o.(*v1.Volume))
}

// serveCopies lists the snapshots and backups of a volume.
func (s *server) serveCopies(w http.ResponseWriter, r *http.Request) {
	x, state := s.knownSite(w, r.URL.Query().Get("site"))
	if x == nil {
		return
	}
	v, err := volumeIn(state, r.URL.Query().Get("volume"))
	if err != nil {
		http.Error(w, err.Error(), http.StatusNotFound)
		return
	}
	_ = newStream[copyList](w).send(s.listCopies(r.Context(), x, state, v))
}

// volumePlan is an action on the data of a volume. Such verbs have no dry run, so the page works out their effect.
type volumePlan struct {
	preview
	request `json:"-"`
	state   site.State
	volume  *v1.Volume
	copies  func() copyList
	// verbs run one after the other, until one fails.
	verbs [][]string
	// basis is what the effect depends on without showing it.
	basis []string
}

var volumeActions = map[string]func(*volumePlan) error{
	"snapshot": (*volumePlan).snapshot, "backup": (*volumePlan).backUp, "restore": (*volumePlan).restore,
	"delete-snapshot": (*volumePlan).deleteSnapshot,
}

func (s *server) planVolumeAction(ctx context.Context, x *site.Site, q request) *volumePlan {
	p := &volumePlan{request: q, state: x.State()}
	p.copies = func() copyList { return s.listCopies(ctx, x, p.state, p.volume) }
	var err error
	if p.volume, err = volumeIn(p.state, q.Name); err == nil {
		err = volumeActions[q.Action](p)
	}
	if err != nil {
		p.Notes = ctl.EscapeAll(err.Error())
		return p
	}
	p.noteCompanions()
	p.Command = ctl.EscapeAll(strings.Join(ctl.Collect(p.verbs, func(verb []string) string { return commandLine(arguments(x, verb...)) }), " &&\n"))
	p.preview.Digest = fmt.Sprintf("%x", sha256.Sum256(fmt.Appendf(nil, "%d %q %q %q", p.volume.Metadata.UID, p.Command, p.Effects, p.basis)))
	return p
}

func (p *volumePlan) effect(name, text string) { p.Effects = append(p.Effects, [2]string{name, text}) }

// users returns the workloads whose tasks mount the volume now.
func (p *volumePlan) users() string {
	var names []string
	p.state.Snapshot.Each(v1.TaskKind.Name, func(o meta.Object) bool {
		t := o.(*v1.Task)
		if _, mounts := t.Spec.MountsVolume(p.Name); mounts && !t.Status.Phase.Terminal() {
			names = append(names, ctl.RefName(v1.WorkloadOf(t).Kind, v1.WorkloadOf(t).Name))
		}
		return true
	})
	slices.Sort(names)
	return cmp.Or(strings.Join(slices.Compact(names), ", "), "nothing")
}

// noteCompanions names the volumes that an action concerns as well, since tasks write them together with this one.
func (p *volumePlan) noteCompanions() {
	var names []string
	for _, v := range ties.Belonging(p.volume, func(name string) (*v1.Volume, bool) {
		v, err := volumeIn(p.state, name)
		return v, err == nil
	}) {
		if v.Metadata.Name != p.Name {
			names = append(names, ctl.RefName(v1.VolumeKind.Name, v.Metadata.Name))
		}
	}
	if len(names) > 0 {
		p.effect("does the same for", strings.Join(names, ", "))
	}
}

func (p *volumePlan) snapshot() error {
	p.Summary = "Copies the data on its own node, which needs room for that. A snapshot is lost with its disk, so it is no backup."
	p.effect("pauses briefly", p.users())
	p.effect("stored on", "node "+p.volume.Status.Node)
	p.verbs = [][]string{{"volume", "snapshot", p.Name}}
	return nil
}

func (p *volumePlan) deleteSnapshot() error {
	list := p.copies()
	i := slices.IndexFunc(list.Copies, func(c volumeCopy) bool { return c.Kind == snapshotCopy && c.Name == p.Copy })
	if i < 0 {
		return fmt.Errorf("volume %s has no snapshot %q. %s", p.Name, p.Copy, strings.Join(list.Notes, " "))
	}
	c := list.Copies[i]
	p.Summary = "Deletes this snapshot for good. The data of the volume, its other snapshots and its backups stay."
	p.effect("deletes", fmt.Sprintf("the snapshot %s of %s, with %s", c.Name, c.Made.UTC().Format("2006-01-02 15:04:05 MST"), c.Size))
	p.verbs = [][]string{{"volume", "rm", p.Name + "@" + c.Name}}
	return nil
}

func (p *volumePlan) backUp() error {
	in, home := p.state.Input(time.Now()), "node/"+p.volume.Status.Node
	if p.state.MayWrite(meta.New[v1.BackupTarget]("")) {
		p.Places = ctl.Collect(health.BackupSeriesOf(in, p.volume), func(s *v1.BackupSeries) string { return "backuptarget/" + s.Spec.Target })
	}
	for _, n := range health.ObjectsOf[v1.Node](&in) {
		if place := "node/" + n.Metadata.Name; place != home && n.Status.State == v1.NodeReady {
			p.Places = append(p.Places, place)
		}
	}
	p.Places = append(p.Places, home)
	place := cmp.Or(p.Copy, p.Places[0])
	if !slices.Contains(p.Places, place) {
		return fmt.Errorf("cannot back up to %q; use one of %s", place, strings.Join(p.Places, ", "))
	}
	p.effect("pauses briefly", p.users())
	p.effect("stored on", place+ctl.When(place == home, ", which has the data, too; both would be lost with it"))
	if kind, name, _ := strings.Cut(place, "/"); kind == "node" {
		p.Summary = "Writes an encrypted file. Keep the passphrase elsewhere: without it the file is useless."
		p.verbs, p.NeedsPassphrase = [][]string{{"volume", "backup", p.Name, "--to-node", name}}, true
	} else {
		p.Summary = "Backs up all that this target covers, not only this volume. What has not changed gets no new backup."
		p.verbs = [][]string{{"backup", "run", name}}
	}
	return nil
}

func (p *volumePlan) restore() error {
	list := p.copies()
	i := slices.IndexFunc(list.Copies, func(c volumeCopy) bool { return c.Name == p.Copy })
	if i < 0 {
		return fmt.Errorf("volume %s has no snapshot or backup %q. %s", p.Name, p.Copy, strings.Join(list.Notes, " "))
	}
	from := list.Copies[i]
	if from.Problem != "" {
		return fmt.Errorf("%s cannot be restored now: %s", from.Name, from.Problem)
	}
	made := from.Made.UTC().Format("2006-01-02 15:04:05 MST")
	p.Summary, p.NeedsPassphrase = fmt.Sprintf("Replaces the data with that of the %s %s.", from.Kind, from.Name), from.Kind == fileCopy
	if p.SnapshotFirst {
		p.effect("first", "a snapshot, while the tasks still run; if that fails, nothing is restored")
		p.verbs = [][]string{{"volume", "snapshot", p.Name}}
	}
	p.effect("stops and starts again", p.users())
	p.effect("the volume loses", "all that was written after "+made)
	if p.volume.Status.Made && !v1.DataMissing(p.volume) {
		p.effect("keeps", "the replaced data, as a snapshot before-restore-…, so a snapshot first is only a second copy")
	}
	p.verbs = append(p.verbs, append([]string{"volume", "restore", p.Name}, from.words...))
	for _, c := range list.Copies { // each restore adds one, so a request that is sent twice takes effect once
		if strings.HasPrefix(c.Name, "before-restore") {
			p.basis = append(p.basis, c.Name)
		}
	}
	return nil
}

// volumeTime is how long an action on a volume may take. Its verbs move the data themselves, so they outlast their browser.
const volumeTime = 24 * time.Hour

// runVolumeAction runs the verbs of an action, if they do what its preview showed.
func (s *server) runVolumeAction(w http.ResponseWriter, r *http.Request, x *site.Site, q request) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), volumeTime)
	defer cancel()
	switch plan := s.planVolumeAction(ctx, x, q); {
	case plan.preview.Digest == "":
		http.Error(w, plan.Notes, http.StatusConflict)
	case plan.preview.Digest != q.Digest:
		http.Error(w, fmt.Sprintf("volume/%s: %v", q.Name, errChanged), http.StatusConflict)
	case plan.NeedsPassphrase && strings.TrimSpace(q.Passphrase) == "": // the verb would ask this machine's terminal
		http.Error(w, "a backup file needs a passphrase", http.StatusBadRequest)
	default:
		out, code := newStream[output](w), ctl.CodeOK
		for i := 0; i < len(plan.verbs) && code == ctl.CodeOK; i++ {
			p := s.newProgram(linesTo(out), linesTo(out))
			p.Getenv = func(name string) string {
				if name == encryption.PassphraseVariable {
					return q.Passphrase
				}
				return s.program.Getenv(name)
			}
			code = s.execute(p, ctx, arguments(x, plan.verbs[i]...))
		}
		_ = out.send(output{Code: &code})
	}
}
