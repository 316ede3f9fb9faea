package sites

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/relaylogin"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/addons/sites/fleet"
	"warren.io/warren/runtime/addons/sites/relay"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/store"
)

func retireCommand(p *ctl.Program, execute ctl.Execute) *cli.Command {
	return &cli.Command{
		Name: "retire", Usage: "back up a site, wipe its boxes, and have them wait for another approval", ArgsUsage: "SITE",
		Description: "Repeat the command to finish it after an interruption. See warrenctl help retire",
		Action:      action(p, func(o *office, c *cli.Context) error { return o.retire(c, execute) }),
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "node", Usage: "drain, wipe and remove only the node `NAME`; the site goes on"},
			&cli.BoolFlag{Name: "dry-run", Usage: "only say what would happen"},
			&cli.BoolFlag{Name: "yes", Usage: "do not ask"},
			&cli.BoolFlag{Name: resource.LoseVolumesFlag, Usage: "give up the data of which no copy would be left"},
			&cli.BoolFlag{Name: "no-backup", Usage: "make no last backup, and give up all that is in no earlier one"},
			&cli.StringFlag{Name: tokenFlag, Usage: "have the boxes wait with the enrollment token in this `FILE`, in place of their own"},
			&cli.BoolFlag{Name: "force", Usage: "go on although a box cannot be wiped, or could not wait at the relay"},
			ctl.TimeoutFlag("maximum total time (default: none for the backup, and 5m for each other wait)"),
		},
	}
}

// retirement is one run of site retire. hack/design/sites.md#retirement has the design.
type retirement struct {
	*office
	c       *cli.Context
	execute ctl.Execute
	site    string
	only    string // --node
	// token is that of tokenFlag. tokenMayHelp is set if a stranded box could take one.
	token        relay.Token
	tokenMayHelp bool

	store        *client.Store
	relayAddress string
	record       relaylogin.Retirement // of an earlier run, until this one has a plan
	live         []relaylogin.RetiringBox
	wiped        []relaylogin.RetiringBox // by an earlier run
	left         []string                 // why nodes are not wiped
	waited       time.Duration            // for update locks
}

func (o *office) retire(c *cli.Context, execute ctl.Execute) (err error) {
	if c.NArg() != 1 {
		return usageError(c)
	}
	r := &retirement{office: o, c: c, execute: execute, site: c.Args().First(), only: c.String("node")}
	if err := checkSiteName(r.site); err != nil {
		return err
	}
	if why := meta.CheckName(r.only); c.IsSet("node") && why != "" { // an empty variable must not mean all nodes
		return ctl.Usagef("--node: the name of a node %s", why)
	}
	if r.only != "" && c.Bool("no-backup") {
		return ctl.Usagef("--node makes no backup anyway; to give up the data on the node, use --%s", resource.LoseVolumesFlag)
	}
	if c.IsSet(tokenFlag) {
		if r.token, err = o.readEnrollmentToken(c, tokenFlag); err != nil {
			return err
		}
	}
	if r.record, err = o.login.Retirement(r.site); err != nil {
		return err
	}
	ctx := c.Context
	if c.IsSet("timeout") {
		var cancel func()
		ctx, _, cancel = ctl.TimeoutOf(c).Context(ctx)
		defer cancel()
	}
	err = r.run(ctx)
	if ctl.TimedOut(c.Context, ctx, err) {
		err = fmt.Errorf("the retirement is not finished %s", ctl.TimeoutOf(c))
		return &ctl.ExitError{Err: err, Code: ctl.CodeTimeout, Hint: "the same command again"}
	}
	return err
}

func (r *retirement) run(ctx context.Context) (err error) {
	if err := r.checkAdmin(ctx); err != nil {
		return err
	}
	site, err := r.relay.Site(ctx, r.site)
	if err != nil {
		return err
	}
	for _, link := range site.Links {
		if link.Twin {
			return ctl.WithHint(fmt.Errorf("site %s and a restored copy of it are both connected", r.site), "warrenctl help relay")
		}
	}
	var objects []meta.Object
	if r.store, err = r.dial(r.c, r.site); err == nil {
		defer func() { _ = r.store.Close() }()
		objects, _, err = r.store.List(ctx)
	}
	if err == nil {
		err = r.plan(ctx, objects)
	}
	if isOutOfReach(err) && r.record.IsWhole && r.only == "" && !r.c.Bool("dry-run") {
		r.Note("site %s does not answer, and may have got its order already", r.site)
		return r.finish(ctx, false)
	}
	if err != nil {
		return err
	}
	stake := r.assess(objects, "")
	if r.only == "" {
		stake.losses = append(stake.losses, describeReturnedBoxes(site)...)
	}
	if err := r.agree(ctx, stake); err != nil || r.c.Bool("dry-run") {
		return err
	}
	if r.only != "" && len(r.live) > 0 {
		if err := r.vacate(ctx, resource.Find[*v1.Node](objects, r.only), stake); err != nil {
			return err
		}
	}
	if err := r.prepare(ctx, stake); err != nil {
		r.resume(ctx)
		return err
	}
	return r.wipe(ctx)
}

// isOutOfReach reports whether a call has failed for want of a connection, and not by a refusal.
func isOutOfReach(err error) bool {
	reason := relay.ReasonOf(err)
	return errors.Is(err, store.ErrUnavailable) || errors.Is(err, store.ErrUnknown) ||
		reason == relay.Unreachable || reason == relay.Silent
}

// plan asks the nodes, and sorts them into live, wiped and left.
func (r *retirement) plan(ctx context.Context, objects []meta.Object) error {
	if link := resource.Find[*v1.Relay](objects, v1.RelayName); link != nil {
		r.relayAddress = cmp.Or(link.Status.Address, link.Spec.Address)
	}
	nodes, err := r.chooseNodes(resource.All[*v1.Node](objects))
	if err != nil {
		return err
	}
	boxes := ctl.Collect(nodes, func(n *v1.Node) relaylogin.RetiringBox {
		return relaylogin.RetiringBox{Node: n.Metadata.Name, UID: n.Metadata.UID}
	})
	answers, err := r.call(ctx, rpc.RetireStep_RETIRE_STEP_PLAN, boxes)
	if err != nil {
		return err
	}
	tokens, err := r.relay.EnrollmentTokens(ctx)
	if err != nil {
		return err
	}
	isValid := map[string]bool{}
	for _, t := range tokens {
		isValid[t.Name] = true
	}
	if r.token.Name != "" && !isValid[r.token.Name] {
		return ctl.WithHint(fmt.Errorf("--%s: the relay has no enrollment token %s", tokenFlag, r.token.Name), "warrenctl site tokens")
	}
	for i, box := range boxes {
		a := answers[i]
		earlier := slices.IndexFunc(r.record.Boxes, func(b relaylogin.RetiringBox) bool { return b.UID == box.UID && b.Node == box.Node })
		switch {
		case a.GetAbsent() && earlier >= 0:
			r.wiped = append(r.wiped, r.record.Boxes[earlier])
		case a.GetAbsent():
			r.left = append(r.left, fmt.Sprintf("node/%s %s", box.Node, a.GetRefusal()))
		case a.GetRefusal() != "":
			return refusalOf(a)
		default:
			box.Key, box.Stranded = a.GetKey(), r.strands(a, isValid[a.GetToken()])
			r.live = append(r.live, box)
			r.noteToken(box, a)
		}
	}
	return nil
}

// chooseNodes returns the nodes to retire, workers first.
func (r *retirement) chooseNodes(all []*v1.Node) ([]*v1.Node, error) {
	isManager := func(n *v1.Node) bool { return n.Status.Role == v1.RoleManager }
	managers := slices.DeleteFunc(slices.Clone(all), func(n *v1.Node) bool { return !isManager(n) })
	if r.only == "" {
		return append(slices.DeleteFunc(all, isManager), managers...), nil
	}
	switch n := resource.Named(all, r.only); {
	case n == nil:
		return nil, ctl.WithHint(fmt.Errorf("site %s has no node %s", r.site, r.only), "warrenctl --context %s get nodes", r.site)
	case isManager(n) && len(managers) == 1:
		return nil, ctl.WithHint(fmt.Errorf("node %s is the only manager of site %s", r.only, r.site),
			"without --node, to retire the whole site")
	default:
		return []*v1.Node{n}, nil
	}
}

// agree shows the plan, and returns nil if the flags and the user accept it.
func (r *retirement) agree(ctx context.Context, stake stake) error {
	var stranded []string
	for _, box := range r.live {
		r.Note("node/%s will stop its tasks, and wipe its volumes, secrets, keys and logs", box.Node)
		if box.Stranded != "" {
			stranded = append(stranded, fmt.Sprintf("node/%s could not wait at the relay: %s", box.Node, box.Stranded))
		}
	}
	if r.only == "" {
		r.Note("site/%s will be removed at the relay", r.site)
	}
	for _, line := range stake.notes {
		r.Note("%s", ctl.Sanitize(line))
	}
	for _, line := range slices.Concat(r.left, stranded, stake.losses) {
		r.Note("warning: %s", ctl.Sanitize(line))
	}
	switch {
	case len(r.live)+len(r.wiped) == 0:
		return errors.New("no box can be wiped; nothing was changed")
	case len(r.left) > 0 && !r.c.Bool("force"):
		return ctl.WithHint(errors.New("not every box can be wiped; nothing was changed"),
			"have it switched on or upgrade it; or --force, which leaves its secrets and data on it")
	case len(stranded) > 0 && !r.c.Bool("force"):
		return ctl.WithHint(errors.New("a wiped box would be out of your reach; nothing was changed"), "%s", r.strandedHint())
	case len(stake.losses) > 0 && !r.acceptsLosses():
		return ctl.WithHint(errors.New("data would be lost; nothing was changed"), "%s", stake.hint())
	case r.c.Bool("dry-run"):
		r.Printf("%s can be retired (dry run)\n", ctl.When(r.only == "", "site/"+r.site)+ctl.When(r.only != "", "node/"+r.only))
	case !r.c.Bool("yes") && !r.Confirm(ctx):
		return ctl.WithHint(errors.New("not confirmed; nothing was changed"), "the same command with --yes")
	}
	return nil
}

func (r *retirement) acceptsLosses() bool {
	return r.c.Bool(resource.LoseVolumesFlag) || r.c.Bool("no-backup")
}

// wipe gives the order, after it has noted what a repeated command would have to look for.
func (r *retirement) wipe(ctx context.Context) error {
	r.record = relaylogin.Retirement{Boxes: slices.Concat(r.wiped, r.live), IsWhole: r.only == "", Left: r.left}
	if err := r.login.SetRetirement(r.site, r.record); err != nil {
		r.resume(ctx)
		return err
	}
	answers, err := r.call(ctx, rpc.RetireStep_RETIRE_STEP_WIPE, r.live)
	if isOutOfReach(err) { // the manager may have left before its answer
		return r.finish(ctx, false)
	}
	if err == nil {
		err = firstRefusal(answers)
	}
	if err != nil {
		r.resume(ctx)
		return ctl.WithHint(fmt.Errorf("not every box has taken the order: %w", err), "the same command again")
	}
	return r.finish(ctx, true)
}

// finish waits for the blank boxes, and then removes what they were. isOrdered says that all have taken the order.
func (r *retirement) finish(ctx context.Context, isOrdered bool) error {
	unseen := slices.Clone(r.record.Left)
	for _, box := range r.record.Boxes {
		switch {
		case box.Stranded != "" && !isOrdered:
			return ctl.WithHint(fmt.Errorf("node/%s cannot report whether it is wiped: %s", box.Node, box.Stranded),
				"warrenctl site list; if the site stays Silent, warrenctl site rm %s", r.site)
		case box.Stranded != "":
			unseen = append(unseen, fmt.Sprintf("node/%s has taken the order, but cannot report that it is wiped", box.Node))
		default:
			blank, err := r.awaitBlank(ctx, box)
			if err != nil {
				return err
			}
			if !isOrdered && r.only == "" {
				if err := r.checkNoSuccessor(ctx, blank); err != nil {
					return err
				}
			}
			r.Printf("node/%s is wiped, and waits as box %s\n", box.Node, box.Key)
		}
	}
	if err := r.removeRetired(ctx); err != nil {
		return err
	}
	if len(unseen) > 0 {
		return fmt.Errorf("these boxes may still have their secrets and data:\n%s", ctl.Sanitize(strings.Join(unseen, "; ")))
	}
	if r.only == "" {
		r.Printf("site/%s is retired\n", r.site)
	}
	return nil
}

// awaitBlank waits for the keys behind a code, which the box shows only after its wipe. So the relay cannot invent the
// result. It has no way to watch for a box that has not connected yet.
func (r *retirement) awaitBlank(ctx context.Context, box relaylogin.RetiringBox) (relay.Box, error) {
	var blank relay.Box
	err := r.until(ctx, func(ctx context.Context) (string, error) {
		all, err := r.relay.Boxes(ctx)
		if i := slices.IndexFunc(all, func(b relay.Box) bool { return b.IsNamed(box.Key) }); i >= 0 {
			blank = all[i]
			return "", nil
		}
		return fmt.Sprintf("node/%s to wipe itself and wait at the relay", box.Node), err
	})
	return blank, err
}

// checkNoSuccessor keeps an old record from removing another cluster that has had the name since.
func (r *retirement) checkNoSuccessor(ctx context.Context, blank relay.Box) error {
	const overlap = 10 * time.Minute // a manager may outlast its workers by the timeouts of some calls
	site, err := r.relay.Site(ctx, r.site)
	if err != nil {
		return err
	}
	if fleet.StatusOf(site).State != fleet.Pending && !site.LastContact.After(blank.Since.Add(overlap)) {
		return nil
	}
	err = fmt.Errorf("site %s does not answer, and has been in use since box %s was wiped", r.site, blank.Code)
	return ctl.WithHint(err, "the same command once the site is connected; or warrenctl site rm %s", r.site)
}

func (r *retirement) removeRetired(ctx context.Context) error {
	if r.only != "" {
		// The tasks have stopped, so there is nothing to wait for.
		err := r.runVerb(ctx, "node", "rm", r.only, "--force", "--timeout", "1s", "--"+resource.LoseVolumesFlag)
		if err != nil {
			return err
		}
		r.Printf("node/%s removed\n", r.only)
		return r.login.ForgetRetirement(r.site)
	}
	r.warnOfRemoval(ctx, r.site) // a box may have returned since the plan
	err := r.until(ctx, func(ctx context.Context) (string, error) {
		if err := r.relay.RemoveSite(ctx, r.site); err != nil && relay.ReasonOf(err) != relay.NotFound {
			return "the relay to remove the site", err
		}
		return "", nil
	})
	if err != nil {
		return err
	}
	r.fetchRemovals(ctx)
	return errors.Join(r.login.ForgetRetirement(r.site), r.login.Forget(r.site))
}
