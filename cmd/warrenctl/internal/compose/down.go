package compose

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/policy/projects"
	"warren.io/warren/runtime/policy/provenance"
)

func downCommand(action toAction) *cli.Command {
	return &cli.Command{Name: "down", Usage: "delete the project, but not its data", ArgsUsage: "[SERVICE...]", Action: action((*call).down),
		Description: "This is delete --wait for what the files have. With -p and without -f, it is for the whole project.\n" +
			"Anonymous volumes start anew, as in Docker. Their data stays in a snapshot.",
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "volumes", Aliases: []string{"v"}, Usage: "also delete the named and anonymous volumes, with their data"},
			orphansFlag(), dryRunFlag(),
		}}
}

// removal is what down knows about its project.
type removal struct {
	*stack
	decided projects.Removal
}

func (x *call) down() error {
	isForAll := x.c.Bool("volumes") || x.c.Bool("remove-orphans")
	if x.c.Args().Present() && isForAll {
		return ctl.WithHint(ctl.Usagef("-v and --remove-orphans are for the whole project"), "warrenctl volume rm NAME, for one volume")
	}
	st, err := x.openStack(x.readsFiles() && !x.c.Args().Present())
	if err != nil {
		return err
	}
	r := newRemoval(st)
	if x.c.Args().Present() {
		services, err := st.deployed(x.c.Args().Slice())
		if err != nil {
			return err
		}
		return r.delete(append(ctl.Collect(services, (*v1.Service).Key), r.decided.OneOffsOf(x.c.Args().Slice())...), nil)
	}
	var volumes []*v1.Volume
	if x.c.Bool("volumes") {
		if volumes, err = r.volumes(); err != nil {
			return err
		}
	}
	if err := r.delete(r.decided.Objects(), volumes); err != nil {
		return err
	}
	if x.c.Bool("volumes") && !x.isDryRun() {
		if err := r.removeData(volumes); err != nil {
			return ctl.WithHint(err, "warrenctl volume kept, and warrenctl volume rm --kept DATA")
		}
	}
	if r.read != nil && !x.c.Bool("remove-orphans") {
		resource.WarnOrphans(x.p, x.c.Context, r.s, string(r.project), r.read, "--remove-orphans")
	}
	return nil
}

func (x *call) isDryRun() bool { return x.c.Bool("dry-run") || x.p.IsPreview() }

func (x *call) deleteVerb() []string {
	if x.c.Bool("dry-run") {
		return []string{"delete", "--dry-run"}
	}
	return []string{"delete", "--wait"}
}

func newRemoval(st *stack) *removal {
	r := &removal{st, projects.Removal{Index: st.index, Stack: string(st.project)}}
	if r.read == nil {
		return r
	}
	for _, w := range r.read.Warnings {
		if w.Path == "" { // a variable that is not set, for one, may change which objects are meant
			r.p.Note("warning: %s", w)
		}
	}
	r.decided.Files = r.read.Objects()
	r.decided.Files = append(r.decided.Files, r.loginsOfRoutes()...)
	if r.c.Bool("remove-orphans") {
		r.decided.IsOrphan = func(key meta.Key) bool { return !r.read.Project.KeepsPruned(key) }
	}
	return r
}

// loginsOfRoutes returns the Secrets that the labels for the Ingresses of the files have become.
func (r *removal) loginsOfRoutes() (secrets []meta.Object) {
	for _, ingress := range resource.All[*v1.Ingress](r.index.Deployed(r.decided.Stack)) {
		for _, rule := range ingress.Spec.Rules {
			if rule.BasicAuth != nil && r.decided.IsWritten(ingress.Key()) {
				secrets = append(secrets, meta.New[v1.Secret](rule.BasicAuth.Secret))
			}
		}
	}
	return secrets
}

// readsFiles reports whether a command is only for what the files have. As in Docker, a name in the environment does not
// take the place of files that are there.
func (x *call) readsFiles() bool {
	if x.c.IsSet("project-name") {
		return x.c.IsSet("file")
	}
	_, isNamed := x.givenName()
	return !isNamed || x.c.IsSet("file") || x.hasFiles()
}

func (x *call) hasFiles() bool {
	_, err := x.files()
	return err == nil
}

// volumes returns those to delete.
func (r *removal) volumes() ([]*v1.Volume, error) {
	removed, directories := r.decided.Volumes()
	if err := r.checkEarlierData(removed); err != nil {
		return nil, err
	}
	for _, v := range directories {
		r.p.Note("volume %s stays, since it stands for a directory, which Docker would keep", v.Metadata.Name)
	}
	return removed, nil
}

// delete deletes objects and volumes, all or none.
func (r *removal) delete(keys []meta.Key, volumes []*v1.Volume) error {
	for _, v := range volumes {
		if v.Spec.SlotOf == "" { // the others go with their owner
			keys = append(keys, v.Key())
		}
		if v.Spec.Remote() && v.Spec.Credentials == v.Metadata.Name { // which the files have given it
			keys = append(keys, v.Spec.References()...)
		}
	}
	if len(keys) == 0 {
		r.p.Note("nothing to delete%s", r.project.Suffix())
		return nil
	}
	r.c.Context = resource.WithoutDataNotes(r.c.Context)
	isDeleted := func(name string) bool { return resource.Named(volumes, name) != nil }
	anonymous := slices.DeleteFunc(r.decided.AnonymousVolumes(keys), isDeleted)
	err := r.call.run(r.deleteVerb(), ctl.Collect(keys, func(key meta.Key) string { return ctl.RefName(key.Kind, key.Name) })...)
	if err == nil {
		anonymous, err = r.reset(anonymous)
	}
	if err != nil && len(anonymous) > 0 && !r.isDryRun() { // the error of an interrupted verb is not shown
		r.p.Note("once the services are gone, run warrenctl volume reset for %s, or they get the old files back", strings.Join(anonymous, ", "))
	}
	return err
}

// reset has the next up fill anonymous volumes from the image, which may be another one by then. Docker makes new ones,
// and leaves the old ones behind. Here their data stays in snapshots.
func (r *removal) reset(volumes []string) (left []string, failed error) {
	for _, name := range volumes {
		if r.isDryRun() {
			r.p.Note("volume %s would start empty, and keep its data in a snapshot", name)
		} else if err := r.call.run([]string{"volume", "reset"}, name); err != nil {
			left, failed = append(left, name), cmp.Or(failed, err)
		}
	}
	return left, failed
}

// removeData removes what the nodes have kept of deleted volumes, since new ones would get it back. Setting retain
// beforehand would take a commit of its own, and a crash after that would leave living volumes that keep nothing.
func (r *removal) removeData(deleted []*v1.Volume) error {
	all, _, err := r.s.Only(v1.NodeKind.Name).List(r.c.Context)
	if err != nil {
		return err
	}
	for _, n := range resource.All[*v1.Node](all) {
		node, kept := n.Metadata.Name, n.Status.Kept
		for _, v := range deleted {
			id := v1.DataID(v.Metadata.Name, v.Metadata.UID)
			isIt := func(k v1.KeptData) bool { return k.ID == id }
			if v.Status.Node != node && !slices.ContainsFunc(kept, isIt) {
				continue
			}
			err := r.s.Host.RemoveKept(client.WithNode(r.c.Context, node), id)
			if err != nil && !errors.Is(err, host.ErrNotFound) {
				return fmt.Errorf("volume %s is deleted, but its data %s is still on node %s: %w", v.Metadata.Name, id, node, err)
			}
		}
	}
	return nil
}

// checkEarlierData refuses to go on while the next up would get the data of volumes back that were gone before. That may
// be left by an interrupted down -v, but somebody may also have kept it on purpose.
func (r *removal) checkEarlierData(removed []*v1.Volume) error {
	all, _, err := r.s.Only(v1.NodeKind.Name).List(r.c.Context)
	if err != nil {
		return err
	}
	for _, n := range resource.All[*v1.Node](all) {
		for _, k := range n.Status.Kept {
			goesNow := slices.ContainsFunc(removed, func(v *v1.Volume) bool { return k.ID == v1.DataID(v.Metadata.Name, v.Metadata.UID) })
			if !goesNow && r.wouldGetBack(k, removed) {
				name, _ := v1.ParseDataID(k.ID)
				return ctl.WithHint(fmt.Errorf("a new volume %s would get earlier data back, so nothing was deleted", name),
					"warrenctl volume rm --kept %s --node %s, and this command again; or down without -v", k.ID, n.Metadata.Name)
			}
		}
	}
	return nil
}

// wouldGetBack reports whether kept data would return to a volume of the project that down -v is to leave empty.
func (r *removal) wouldGetBack(k v1.KeptData, removed []*v1.Volume) bool {
	name, _ := v1.ParseDataID(k.ID)
	origin := provenance.Decode(k.Records).Origin
	stays := r.index.Get(volumeKey(name)) != nil && !slices.ContainsFunc(removed, func(v *v1.Volume) bool { return v.Metadata.Name == name })
	switch {
	case k.Form != "", stays, !r.decided.IsWritten(volumeKey(name)), r.decided.IsDirectory(name, origin):
		return false
	case origin.Project != "":
		return origin.Project == r.name && origin.Source != "" // the volumes of images go only with their services
	}
	return r.read != nil || r.index.IsNameOfStack(name, string(r.project))
}

func volumeKey(name string) meta.Key { return meta.Key{Kind: v1.VolumeKind.Name, Name: name} }
