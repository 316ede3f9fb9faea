package warrenctl

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/store"
)

func applyCommand(p *program) *cli.Command {
	return &cli.Command{
		Name: "apply", Usage: "apply manifests or Compose files, all or nothing", ArgsUsage: "-f FILE|DIR|- ...",
		Description: setsHelp + "\n" +
			"With --wait the exit code is 0 once everything has run for 10s, or for its update.minHealthyTime; 3 if something cannot run; 4 on a timeout.",
		Flags: slices.Concat(fileFlags(), []cli.Flag{
			&cli.BoolFlag{Name: "dry-run", Usage: "show what would happen without changing anything"},
			&cli.BoolFlag{Name: "wait", Usage: "wait until all tasks of the applied services are up to date, and pruned objects are gone"},
			timeoutFlag(sinceProgress), pullFlag(),
			&cli.BoolFlag{Name: "force", Usage: "prune even if that deletes more than half of the set"},
			&cli.DurationFlag{Name: "confirm", Usage: "undo the change after `TIME`, such as 10m, unless it is confirmed with warrenctl confirm"},
		}, setFlags(), composeFlags()),
		Action: p.action(runApply),
	}
}

func runApply(p *program, c *cli.Context) error {
	s, objects, o, err := prepareApply(p, c)
	if err != nil {
		return err
	}
	if c.Bool("dry-run") {
		plan, err := manifest.Compare(c.Context, writableKinds(s), objects, o)
		if err != nil {
			return withApplyHint(err)
		}
		printSteps(p, plan, " (dry run)")
		warnAboutData(p, c.Context, s, plan)
		return nil
	}
	there, err := volumesAndNodes(c.Context, s, o.Prune)
	if err != nil {
		return err
	}
	images, err := pullForApply(p, c, s, objects)
	if err != nil {
		return err
	}
	plan, err := manifest.Apply(c.Context, writableKinds(s), objects, o)
	if err != nil {
		return withApplyHint(err)
	}
	printSteps(p, plan, "")
	printTrial(p, plan)
	warnAboutData(p, c.Context, s, plan)
	var changed []meta.Object
	for _, step := range plan.Steps {
		if step.Action == manifest.Configured {
			changed = append(changed, step.To)
		}
	}
	warnGitManaged(p, c.Context, s, changed)
	for _, step := range plan.Steps {
		if v, ok := step.From.(*v1.Volume); ok && step.Action == manifest.Deleted {
			for _, word := range deletedDataNotes(v, there) {
				p.note("%s", word)
			}
		}
	}
	if err := images.finish(c, plan); err != nil || !c.Bool("wait") {
		return err
	}
	return waitForPlan(p, c.Context, s, plan, timeoutOf(c))
}

// prepareApply reads the flags and files of apply and diff, and connects to the node.
func prepareApply(p *program, c *cli.Context) (*client.Store, []meta.Object, manifest.Options, error) {
	o, err := applyOptions(p, c)
	if err != nil {
		return nil, nil, o, err
	}
	objects, err := readObjects(p, c)
	if err != nil {
		return nil, nil, o, err
	}
	s, err := p.client(c)
	return s, objects, o, err
}

// waitForPlan waits until everything that was applied runs and everything that was pruned is gone.
func waitForPlan(p *program, ctx context.Context, s *client.Store, plan manifest.Plan, most timeout) error {
	gone := &deletionWaiter{remaining: map[meta.Key]bool{}, uids: map[meta.Key]int64{}}
	for _, step := range plan.Steps {
		if step.Action == manifest.Deleted {
			gone.keys = append(gone.keys, step.Key)
			gone.uids[step.Key] = step.From.Meta().UID
		}
	}
	began := time.Now()
	w, err := waiterFor(p, ctx, s, plan)
	if err != nil {
		return err
	}
	defer warnCachedImages(p, ctx, s, w.keys)
	if err := w.run(ctx, watchServices(s), most); err != nil || len(gone.keys) == 0 {
		return err
	}
	if most.total {
		most.limit -= time.Since(began)
	}
	return gone.wait(ctx, p, s, most.limit)
}

// writableKinds returns the part of the store that users write, which is all that apply needs to read.
func writableKinds(s *client.Store) store.Store {
	var names []string
	for _, k := range v1.Kinds {
		if k.UserWritable() {
			names = append(names, k.Name)
		}
	}
	return s.Only(names...)
}

func printSteps(p *program, plan manifest.Plan, suffix string) {
	for _, s := range plan.Steps {
		p.printf("%s %s%s\n", refName(s.Key.Kind, s.Key.Name), s.Action, suffix)
	}
}

// setFlags returns the flags of apply and diff for sets.
func setFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "set", Usage: "name of the set that the objects belong to (default with --prune: name of the file or directory)"},
		&cli.BoolFlag{Name: "prune", Usage: "delete objects of the set that are no longer in the files"},
	}
}

// setsHelp describes sets in the help of apply.
const setsHelp = "Objects that are not in the files stay as they are. With --prune, those that were applied with the same set before are\n" +
	"deleted. Objects without a set, or of other sets, are never deleted."

// applyOptions reads the flags. A Compose project is a set.
func applyOptions(p *program, c *cli.Context) (manifest.Options, error) {
	o := manifest.Options{Set: c.String("set"), Prune: c.Bool("prune")}
	project, err := composeProject(p, c)
	if err != nil {
		return o, err
	}
	if project != nil {
		o.Set, o.Keeps = project.Name, project.KeepsPruned
	}
	switch {
	case c.Bool("force") && !o.Prune:
		return o, usagef("--force needs --prune")
	case c.Bool("force"):
		o.Guard = manifest.GuardNone
	}
	if o.Set == "" && o.Prune {
		name, err := setName(fileNames(c))
		if err != nil {
			return o, err
		}
		o.Set = name
	}
	if why := meta.CheckName(o.Set); o.Set != "" && why != "" {
		return o, usagef("--set: %s", why)
	}
	o.Confirm = c.Duration("confirm")
	if c.IsSet("confirm") && (o.Confirm < v1.MinTrial || o.Confirm > v1.MaxTrial) {
		return o, usagef("--confirm %s is out of range; the range is %s to %s", o.Confirm, meta.Duration(v1.MinTrial), meta.Duration(v1.MaxTrial))
	}
	return o, checkPullFlag(c)
}

// setName returns the name of the applied file or directory, without its extension.
func setName(files []string) (string, error) {
	if len(files) != 1 || files[0] == "-" {
		return "", withHint(usagef("the set needs a name, since it cannot be taken from a single file or directory"), "--set NAME")
	}
	path, err := filepath.Abs(files[0])
	if err != nil {
		return "", err
	}
	name := strings.ToLower(strings.TrimSuffix(filepath.Base(path), filepath.Ext(path)))
	if why := meta.CheckName(name); why != "" {
		return "", withHint(usagef("the set needs a name: %s", why), "--set NAME")
	}
	return name, nil
}

// setLabel returns the name of the set that an object was applied with, or "".
func setLabel(o meta.Object) string { return o.Meta().Labels[manifest.SetLabel] }

// withApplyHint adds the next step to errors of apply.
func withApplyHint(err error) error {
	switch {
	case errors.Is(err, manifest.ErrDeleting):
		return withHint(err, "the same command again in a moment")
	case errors.Is(err, manifest.ErrPruneTooMuch):
		return withHint(err, "warrenctl diff with the same flags; then add --force if that is what you want")
	case errors.Is(err, manifest.ErrOtherSet):
		return withHint(err, "remove it from the files, or add --set with the name of its set")
	}
	return err
}
