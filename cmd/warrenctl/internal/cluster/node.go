package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/cmd/warrenctl/internal/volumes"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/policy"
	"warren.io/warren/runtime/policy/health"
	"warren.io/warren/runtime/store"
)

// NodeCommand returns the verb node.
func NodeCommand(p *ctl.Program) *cli.Command {
	return &cli.Command{
		Name: "node", Usage: "inspect, restart, drain, promote and remove nodes",
		ArgsUsage: "logs|check|secrets|restart|reboot|cordon|drain|uncordon|promote|demote|rm NAME...",
		Subcommands: []*cli.Command{
			nodeLogsCommand(p), nodeCheckCommand(p), nodeSecretsCommand(p), nodeRestartCommand(p), nodeRebootCommand(p),
			{Name: "cordon", Usage: "stop scheduling new tasks on nodes; existing tasks stay", ArgsUsage: "NAME...",
				Action: nodeAction(p, "cordoned", func(s *v1.NodeSpec) { s.Unschedulable = true })},
			{Name: "uncordon", Usage: "schedule tasks on nodes again, and end a drain", ArgsUsage: "NAME...",
				Action: nodeAction(p, "uncordoned", func(s *v1.NodeSpec) { s.Unschedulable, s.Drain = false, "" })},
			{Name: "drain", Usage: "cordon a node and replace its tasks on other nodes", ArgsUsage: "NAME", Action: p.Action(drainNode),
				Description: "A task stops when its successor on another node is ready, one at a time in each service. Tasks of global services stop.\n" +
					"A task that must not overlap stops before its successor starts.\n" +
					"The drain waits for the running task of a job; with --force it is stopped, and counts as failed.\n" +
					"A volume with a standby switches over to it, and loses nothing.\n" +
					"The cluster continues the drain when this command ends, until warrenctl node uncordon NAME.",
				Flags: []cli.Flag{ctl.TimeoutFlag(ctl.SinceProgress),
					&cli.BoolFlag{Name: "force", Usage: "stop all tasks at once, even if they fit on no other node"}}},
			{Name: "promote", Usage: "promote workers to managers", ArgsUsage: "NAME...", Action: p.Action(setNodeRoles),
				Description: "The worker must run with --listen. It becomes a manager within seconds; its tasks keep running.\n" +
					"With --role, this also changes what a manager is: warrenctl help two-machines",
				Flags: []cli.Flag{&cli.StringFlag{Name: "role", Value: "manager", Usage: "manager, witness or standby"}}},
			{Name: "demote", Usage: "demote managers to workers", ArgsUsage: "NAME...", Action: p.Action(setNodeRoles),
				Description: "This is refused if the remaining reachable managers would not be a majority. Tasks keep running."},
			{Name: "rm", Aliases: []string{"remove"}, Usage: "remove nodes permanently", ArgsUsage: "NAME...", Action: p.Action(removeNodes),
				Description: "The tasks of a node that is Down are replaced elsewhere, including those that wait for it. If the node is still alive, it\n" +
					"stops its tasks and stays out: its key is refused for good. To use the machine again, run warren reset there, and join.\n" +
					"For a manager, the command ends when it no longer receives the state of the cluster.",
				Flags: []cli.Flag{&cli.BoolFlag{Name: "force", Usage: "also remove nodes that are not Down, after stopping their tasks"},
					&cli.BoolFlag{Name: resource.LoseVolumesFlag, Usage: "also remove nodes with the only copy of a volume"},
					&cli.DurationFlag{Name: "timeout", Value: 30 * time.Second, Usage: "with --force: how long to wait for the tasks to stop before removing the node"}}},
		},
	}
}

// nodesNamed returns the nodes in the arguments, at least one.
func nodesNamed(p *ctl.Program, c *cli.Context) (*client.Store, []meta.Key, error) {
	keys, err := resource.KeysOfKind(v1.NodeKind, "a node", c.Args().Slice()...)
	if err == nil && len(keys) == 0 {
		err = ctl.WithHint(ctl.Usagef("%s: missing node", c.Command.Name), "warrenctl get nodes")
	}
	if err != nil {
		return nil, nil, err
	}
	s, err := p.Client(c)
	return s, keys, err
}

// nodeAction returns the action that changes the spec of nodes, all or none.
func nodeAction(p *ctl.Program, done string, change func(*v1.NodeSpec)) cli.ActionFunc {
	return func(c *cli.Context) error {
		s, keys, err := nodesNamed(p, c)
		if err != nil {
			return err
		}
		return changeNodes(p, c, s, keys, done, change)
	}
}

func changeNodes(p *ctl.Program, c *cli.Context, s *client.Store, keys []meta.Key, done string, change func(*v1.NodeSpec)) error {
	return resource.Modify(p, c.Context, s, keys, func(o meta.Object) (string, error) {
		change(&o.(*v1.Node).Spec)
		return done, nil
	})
}

func removeNodes(p *ctl.Program, c *cli.Context) error {
	s, keys, err := nodesNamed(p, c)
	if err == nil && !c.Bool(resource.LoseVolumesFlag) {
		err = resource.CheckVolumeData(c.Context, s, keys)
	}
	if err == nil {
		noteDataLeftOn(p, c, s, keys)
	}
	if err == nil && c.Bool("force") {
		err = stopTasks(p, c, s, keys)
	}
	if err != nil {
		return err
	}
	before, _ := volumes.ReadSite(c.Context, s) // only for a warning
	_, err = s.Commit(c.Context, ctl.Collect(keys, resource.DeleteOp)...)
	switch {
	case errors.Is(err, store.ErrNotFound) && len(keys) == 1:
		return ctl.NotFound(keys[0])
	case errors.Is(err, store.ErrForbidden) && !c.Bool("force"):
		return ctl.WithHint(err, "warrenctl node drain %s, then warrenctl node rm %s --force", keys[0].Name, keys[0].Name)
	case err != nil:
		return err
	}
	for _, key := range keys {
		p.Printf("%s removed\n", ctl.RefName(key.Kind, key.Name))
		volumes.NoteKeptData(p, before, key.Name)
	}
	return nil
}

func noteDataLeftOn(p *ctl.Program, c *cli.Context, s *client.Store, nodes []meta.Key) {
	in := resource.ServicesAndTasks(c.Context, s)
	for _, key := range nodes {
		resource.NoteLocalData(p, health.LocalDataOn(in, key.Name), "stays on node "+key.Name)
	}
}

// stopTasks stops the tasks of nodes that are to be removed, but not those of the only manager, which cannot be.
func stopTasks(p *ctl.Program, c *cli.Context, s *client.Store, keys []meta.Key) error {
	all, err := s.Membership.Managers(c.Context, false)
	for _, key := range keys {
		if err == nil && len(all) == 1 && all[0].Name == key.Name {
			err = fmt.Errorf("remove node %q: %w: it is the only manager", key.Name, store.ErrForbidden)
		}
	}
	if err == nil {
		err = changeNodes(p, c, s, keys, "draining by force", func(s *v1.NodeSpec) { s.Unschedulable, s.Drain = true, v1.DrainForce })
	}
	for _, key := range keys { // tasks that first hand over their connections lose none
		if err == nil {
			_, err = newDrainWatcher(p, key.Name).watch(c.Context, s, ctl.Timeout{Limit: c.Duration("timeout"), Total: true})
		}
	}
	return err
}

func drainNode(p *ctl.Program, c *cli.Context) error {
	s, keys, err := nodesNamed(p, c)
	if err == nil && len(keys) > 1 {
		err = ctl.WithHint(ctl.Usagef("drain one node at a time"), "warrenctl node drain %s", keys[0].Name)
	}
	if err != nil {
		return err
	}
	if err := checkCanDrain(c, s, keys[0]); err != nil {
		return err
	}
	noteDataLeftOn(p, c, s, keys)
	err = changeNodes(p, c, s, keys, "draining", func(spec *v1.NodeSpec) {
		if spec.Unschedulable = true; spec.Drain == "" || c.Bool("force") {
			spec.Drain = v1.DrainGentle
		}
		if c.Bool("force") {
			spec.Drain = v1.DrainForce
		}
	})
	if err != nil || p.DryRun {
		return err
	}
	return newDrainWatcher(p, keys[0].Name).run(c.Context, s, ctl.TimeoutOf(c))
}

// checkCanDrain refuses a node that is Down, unless the user gives it up. It may only be cut off, and then even the tasks
// that must not run twice would.
func checkCanDrain(c *cli.Context, s *client.Store, key meta.Key) error {
	o, _ := s.Get(c.Context, key) // the change reports an error
	n, exists := o.(*v1.Node)
	isDown := exists && n.Status.State == v1.NodeDown
	if !isDown || c.Bool("force") || policy.IsNodeGivenUp(n) {
		return nil
	}
	return ctl.WithHint(fmt.Errorf("node/%s is Down: its tasks may still run, and it cannot stop them", key.Name),
		"warrenctl node drain %s --force once the machine is switched off, or warrenctl node cordon %s", key.Name, key.Name)
}

// drainWatcher shows how the tasks of a node are replaced. The cluster does this with or without it.
type drainWatcher struct {
	p          *ctl.Program
	name       string
	nodes      map[string]*v1.Node
	object     *v1.Node
	tasks      map[string]*v1.Task
	volumes    map[string]*v1.Volume
	lastLine   string
	fewestLeft int // fewest tasks left so far; -1 at first
	// onProgress is called after progress.
	onProgress func()
}

func newDrainWatcher(p *ctl.Program, node string) *drainWatcher {
	return &drainWatcher{p: p, name: node, nodes: map[string]*v1.Node{}, tasks: map[string]*v1.Task{},
		volumes: map[string]*v1.Volume{}, fewestLeft: -1, onProgress: func() {}}
}

func (d *drainWatcher) run(ctx context.Context, s *client.Store, most ctl.Timeout) error {
	switch empty, err := d.watch(ctx, s, most); {
	case empty && d.object.Status.State == v1.NodeDown:
		d.p.Printf("node/%s is Down; what still runs there stops when it is back, and its volumes stay on it\n", d.name)
		return nil
	case empty:
		d.p.Printf("node/%s drained\n", d.name)
		return nil
	case err != nil:
		return err
	}
	status := ctl.When(d.lastLine != "", ": "+strings.TrimPrefix(d.lastLine, "node/"+d.name+": "))
	err := fmt.Errorf("node/%s is not drained %s%s; it stays cordoned, and the drain continues", d.name, most, status)
	return &ctl.ExitError{Err: err, Code: ctl.CodeTimeout,
		Hint: fmt.Sprintf("warrenctl node uncordon %s to end the drain, or warrenctl node drain %s --force", d.name, d.name)}
}

// watch waits until the node is empty, and reports whether that happened in time.
func (d *drainWatcher) watch(ctx context.Context, s *client.Store, most ctl.Timeout) (empty bool, err error) {
	timed, further, cancel := most.Context(ctx)
	defer cancel()
	d.onProgress = further
	err = resource.WatchState(d.p, timed, s.Only(v1.NodeKind.Name, v1.TaskKind.Name, v1.VolumeKind.Name), d.update, d.report)
	if d.p.Interactive && d.lastLine != "" {
		_, _ = fmt.Fprintln(d.p.Err)
	}
	if errors.Is(err, resource.ErrDone) || ctl.TimedOut(ctx, timed, err) {
		return errors.Is(err, resource.ErrDone), nil
	}
	return false, err
}

func (d *drainWatcher) update(key meta.Key, o meta.Object) {
	switch x := o.(type) {
	case *v1.Node:
		if d.nodes[key.Name] = x; key.Name == d.name {
			d.object = x
		}
	case *v1.Task:
		d.tasks[key.Name] = x
	case *v1.Volume:
		if old := d.volumes[key.Name]; old != nil && old.Status.Node == d.name && old.Status.Move.Copied != x.Status.Move.Copied {
			d.onProgress()
		}
		d.volumes[key.Name] = x
	default:
		if key.Kind == v1.VolumeKind.Name {
			delete(d.volumes, key.Name)
		} else if key.Kind != v1.NodeKind.Name {
			delete(d.tasks, key.Name)
		} else if delete(d.nodes, key.Name); key.Name == d.name {
			d.object = nil
		}
	}
}

// report prints the progress. It returns resource.ErrDone when the node is empty.
func (d *drainWatcher) report() error {
	switch {
	case d.object == nil:
		return &ctl.ExitError{Err: fmt.Errorf("node %q was deleted in the meantime", d.name), Code: ctl.CodeNegative}
	case d.object.Spec.Drain == "":
		return &ctl.ExitError{Err: fmt.Errorf("the drain of node %q was ended by uncordon", d.name), Code: ctl.CodeNegative}
	}
	left := d.remaining()
	volumes, switching := d.switchovers()
	if len(left) == 0 && !switching {
		if held := d.floating(); held != "" {
			d.lastLine = "it still holds floatingaddress/" + ctl.Sanitize(held)
			return nil
		}
		return resource.ErrDone
	}
	if d.fewestLeft < 0 || len(left) < d.fewestLeft {
		d.fewestLeft = len(left)
		d.onProgress()
	}
	waits := slices.Concat(volumes, left)
	line := ctl.Sanitize(fmt.Sprintf("node/%s: %s left: %s", d.name, ctl.Plural(len(left), "task"),
		strings.Join(waits[:min(len(waits), 3)], "; ")))
	if more := len(waits) - 3; more > 0 {
		line += fmt.Sprintf("; and %d more", more)
	}
	if line != d.lastLine && d.p.Interactive {
		_, _ = fmt.Fprintf(d.p.Err, "\r\x1b[K%s", line)
	} else if line != d.lastLine {
		d.p.Note("%s", line)
	}
	d.lastLine = line
	return nil
}

// remaining says for each task on the node what it waits for, unless the node is down.
func (d *drainWatcher) remaining() []string {
	var stop, wait, turn []string
	for _, name := range meta.SortedKeys(d.tasks) {
		t := d.tasks[name]
		if t.Spec.Node == "" && policy.ReturnsTo(t, d.object) {
			wait = append(wait, name+" stays with the files that its predecessor has changed")
		}
		if t.Spec.Node != d.name || t.Status.Phase.Terminal() {
			continue
		}
		next := d.successor(t)
		switch {
		case !t.Metadata.Deleted.IsZero() && d.object.Status.State == v1.NodeDown:
		case !t.Metadata.Deleted.IsZero() || t.Spec.Stop != "":
			stop = append(stop, name+" stops")
		case t.Spec.Job != "":
			wait = append(wait, fmt.Sprintf("%s of job/%s is running to completion", name, t.Spec.Job))
		case t.Status.UpdateLock == v1.LockHeld:
			wait = append(wait, name+" holds its update lock")
		case next != nil:
			wait = append(wait, fmt.Sprintf("%s is waiting for its successor %s, which is %s", name, next.Metadata.Name, resource.TaskState(next)))
		default:
			turn = append(turn, name+" is waiting for its turn")
		}
	}
	return slices.Concat(wait, stop, turn)
}

// floating returns the name of a floating address that the node holds while a healthy node stands by for it, or "".
func (d *drainWatcher) floating() string {
	for _, held := range d.object.Status.FloatingAddresses {
		if held.State != v1.FloatingHolding || d.object.Status.State != v1.NodeReady {
			continue
		}
		takes := func(r v1.NodeFloatingAddress) bool {
			return r.Name == held.Name && r.State == v1.FloatingStandby && r.Problem == "" && r.Answering == held.MAC
		}
		for _, n := range d.nodes {
			if n.Status.State == v1.NodeReady && slices.ContainsFunc(n.Status.FloatingAddresses, takes) {
				return held.Name
			}
		}
	}
	return ""
}

// successor returns the task that replaces another one, if it exists already.
func (d *drainWatcher) successor(t *v1.Task) *v1.Task {
	for _, name := range meta.SortedKeys(d.tasks) {
		x := d.tasks[name]
		if x.Spec.Service == t.Spec.Service && x.Spec.Slot == t.Spec.Slot && x.Spec.OnlyNode == t.Spec.OnlyNode &&
			x.Spec.Node != d.name && x.Metadata.UID > t.Metadata.UID && x.Metadata.Deleted.IsZero() {
			return x
		}
	}
	return nil
}
