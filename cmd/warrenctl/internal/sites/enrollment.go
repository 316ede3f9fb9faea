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

	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/printer"
	"warren.io/warren/cmd/warrenctl/internal/relaylogin"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/addons/sites/fleet"
	"warren.io/warren/runtime/addons/sites/relay"
	"warren.io/warren/runtime/client"
)

const (
	enrollmentHelp = "warrenctl help enrollment"
	boxHelp        = "BOX is the code, the serial number or a MAC address that site list shows. See " + enrollmentHelp

	shortCodeWarning = "three groups of a code are too few against a dishonest relay; if the box shows five, use all"
)

func cancelCommand(p *ctl.Program) *cli.Command {
	return &cli.Command{
		Name: "cancel", Usage: "take back the approval of a box that is not installed yet", ArgsUsage: "BOX",
		Description: boxHelp, Action: action(p, (*office).cancel),
	}
}

func (o *office) cancel(c *cli.Context) error {
	if c.NArg() != 1 {
		return usageError(c)
	}
	box, err := o.findBox(c.Context, c.Args().First())
	if err != nil {
		return err
	}
	if err := o.relay.CancelApproval(c.Context, box.Code); err != nil {
		return err
	}
	if !box.Connected {
		return ctl.WithHint(fmt.Errorf("the relay has dropped the approval for site/%s, but box %s is not connected, and may finish "+
			"with what it has got", box.Site, box.Code), "warrenctl site list, until the box is connected and Waiting; or keep it switched off")
	}
	o.Printf("the approval of box %s for site/%s is canceled\n", box.Code, box.Site)
	return nil
}

// unfinishedBoxes returns the boxes that site list shows: all, or with a selection those of the selected sites.
func (o *office) unfinishedBoxes(c *cli.Context, sites []fleet.Status) ([]fleet.BoxStatus, error) {
	all, err := o.relay.Boxes(c.Context)
	isUnselected := func(b fleet.BoxStatus) bool {
		isOf := func(s fleet.Status) bool { return s.Name == b.Site }
		return c.Args().Present() && c.Args().First() != allSites && !slices.ContainsFunc(sites, isOf)
	}
	return slices.DeleteFunc(o.login.Secret.UnfinishedBoxes(all), isUnselected), err
}

func (o *office) printBoxes(boxes []fleet.BoxStatus) {
	rows := printer.Table{{"BOX", "STATE", "SERIAL", "MAC", "RELEASE", "FROM", "SINCE", "SITE", "MESSAGE"}}
	for _, b := range boxes {
		since := ctl.When(!b.Since.IsZero(), ctl.Ago(b.Since, o.Now()))
		rows = append(rows, []string{
			b.Code, string(b.State), b.Serial, strings.Join(b.MACs, ","), b.Release, b.From, since, b.Site, b.Message,
		})
	}
	rows.Print(o.Out)
}

var errNoBox = errors.New("is not waiting at the relay")

func (o *office) findBox(ctx context.Context, name string) (relay.Box, error) {
	all, err := o.relay.Boxes(ctx)
	if err != nil {
		return relay.Box{}, err
	}
	box, err := findBox(all, name)
	if errors.Is(err, errNoBox) {
		err = ctl.WithHint(err, "warrenctl site list; check the power and the network of the box")
	}
	if box.State == relay.BoxWaiting && box.IsNamedByShortCode(name) { // whatever release the relay lists for it
		o.Note("warning: %s", shortCodeWarning)
	}
	return box, err
}

// findBox never guesses between boxes that could be approved. A box that was wiped has its serial number twice, with
// its old code and its new one.
func findBox(all []relay.Box, name string) (relay.Box, error) {
	named := slices.DeleteFunc(slices.Clone(all), func(b relay.Box) bool { return !b.IsNamed(name) })
	if len(named) == 0 {
		return relay.Box{}, fmt.Errorf("box %s %w", name, errNoBox)
	}
	without := func(drop func(relay.Box) bool) []relay.Box {
		return slices.DeleteFunc(slices.Clone(named), drop)
	}
	unfinished := without(func(b relay.Box) bool { return b.State == relay.BoxDone })
	if len(unfinished) == 0 {
		return slices.MaxFunc(named, func(a, b relay.Box) int { return cmp.Compare(a.Approval, b.Approval) }), nil
	}
	named = unfinished
	if live := without(func(b relay.Box) bool { return b.State == relay.BoxWaiting && !b.Connected }); len(live) > 0 {
		named = live
	}
	if len(named) > 1 {
		codes := ctl.CommaList(named, func(b relay.Box) string { return b.Code })
		return relay.Box{}, ctl.WithHint(fmt.Errorf("several boxes claim to be %s: %s", name, codes),
			"the code on the screen of the box")
	}
	return named[0], nil
}

// needsApproval reports whether a command has to send an approval. A repeated one only follows the box, unless that
// has failed: then the arguments may have been corrected.
func (o *office) needsApproval(box relay.Box, a fleet.Approval) (bool, error) {
	switch {
	case box.State == relay.BoxWaiting:
		return true, o.login.Secret.CheckBox(box)
	case box.Site != a.Site || box.Action != a.Action:
		err := fmt.Errorf("box %s is approved already, to %s site %s", box.Code, strings.ToLower(string(box.Action)), box.Site)
		if box.State == relay.BoxDone {
			return false, err
		}
		return false, ctl.WithHint(err, "warrenctl site cancel %s", box.Code)
	case box.State == relay.BoxFailed:
		return true, nil
	}
	o.Note("box %s is approved for site %s already, and keeps what it was given then", box.Code, box.Site)
	return false, nil
}

// send seals an approval, and leaves it at the relay.
func (o *office) send(c *cli.Context, box relay.Box, a fleet.Approval, labels map[string]string) error {
	a.ID, a.By = max(o.Now().UnixMilli(), box.Approval+1), o.login.User
	request := relay.ApproveRequest{Site: a.Site, Action: a.Action, Force: c.Bool("force")}
	if len(labels) > 0 {
		request.Labels = o.login.Secret.Label(a.Site, labels)
	}
	var err error
	request.ID = a.ID
	if request.Sealed, err = o.login.Secret.Seal(a, box); err != nil {
		return err
	}
	if err := o.relay.Approve(c.Context, box.Code, request); err != nil {
		return err
	}
	o.noteApproval(a, labels)
	o.Printf("box %s approved for site/%s\n", box.Code, a.Site)
	return nil
}

const goesOn = "the box goes on by itself; repeat the command to follow it"

// follow shows the progress of a box until it is installed or has failed. It returns the name of its node.
func (o *office) follow(c *cli.Context, code string) (node string, _ error) {
	timeout := ctl.TimeoutOf(c)
	ctx, further, cancel := timeout.Context(c.Context)
	defer cancel()
	shown := map[string]bool{}
	last := ""
	note := func(text string) {
		if text != "" && text != last {
			o.Note("%s", text)
		}
		last = cmp.Or(text, last)
	}
	for version := ""; ; {
		box, err := o.relay.AwaitBox(ctx, code, version)
		switch {
		case c.Err() != nil:
			o.Note(goesOn)
			return "", c.Err()
		case ctx.Err() != nil:
			err = fmt.Errorf("box %s is not installed %s", code, timeout)
			return "", &ctl.ExitError{Err: err, Code: ctl.CodeTimeout, Hint: goesOn}
		case relay.ReasonOf(err) == relay.Unreachable:
			note("cannot reach the relay; trying again")
			_ = ctl.Sleep(ctx, resource.RetryInterval) // the next call notices the end
			continue
		case err != nil:
			return "", err
		}
		if box.Version != version {
			further()
		}
		version = box.Version
		progress := o.login.Secret.ProgressKey(code).Open(box.Progress)
		for _, line := range progress.Log {
			if !shown[line] {
				o.Note("%s", line)
			}
			shown[line] = true
		}
		switch {
		case box.State == relay.BoxWaiting:
			return "", fmt.Errorf("the approval of box %s was canceled: by a colleague, or since a site that it was to "+
				"replace has connected again", code)
		case progress.State == relay.BoxDone && progress.Error != "":
			return "", ctl.WithHint(fmt.Errorf("box %s is installed, but %s", code, progress.Error), "%s", applyAgain(c, box.Site))
		case progress.State == relay.BoxDone:
			return progress.Node, nil
		case box.State == relay.BoxDone:
			return "", fmt.Errorf("the relay says that box %s is installed, but the box has not confirmed that", code)
		case !box.Connected:
			note("the box is not connected to the relay; waiting")
		case progress.State == relay.BoxFailed:
			return "", ctl.WithHint(fmt.Errorf("box %s: %s", code, progress.Error),
				"repeat the command with other arguments, or warrenctl site cancel %s; until then the box keeps trying", code)
		default:
			note(progress.Step)
		}
	}
}

// visitTimeout is how long a site that has just connected may take to accept a login.
const visitTimeout = 30 * time.Second

// complete follows a box to the end, and logs in to its site, so that the next command works. The caller closes the
// connection.
func (o *office) complete(c *cli.Context, box relay.Box, site, result string) (*client.Store, error) {
	node, err := o.follow(c, box.Code)
	if err != nil {
		return nil, err
	}
	s, err := o.visit(c, site)
	switch {
	case err != nil:
	case box.State == relay.BoxDone: // the node may have died since
		o.Printf("box %s was installed earlier, as node/%s of site/%s\n", box.Code, node, site)
	default:
		o.Printf("site/%s is %s, with box %s as node/%s\n", site, result, box.Code, node)
	}
	return s, err
}

func (o *office) visit(c *cli.Context, site string) (*client.Store, error) {
	ctx, cancel := context.WithTimeout(c.Context, visitTimeout)
	defer cancel()
	_, err := o.login.Credentials(site)
	hasEarlierLogin := err == nil
	for failures := 1; ; failures++ {
		s, err := o.dial(c, site)
		if err == nil {
			if _, err = s.Info(ctx); err == nil {
				return s, nil
			}
			_ = s.Close()
		}
		// The name was that of another cluster, or the backup is older than a rotation. A site that does not know the
		// user's certificate only closes the connection.
		isRefused := errors.Is(err, client.ErrCertificate) || failures > 3 && relay.ReasonOf(err) == ""
		if isRefused && hasEarlierLogin {
			hasEarlierLogin, err = false, errors.Join(err, o.login.Forget(site))
			o.Note("warning: site %s does not know your earlier login; colleagues who have used it need: "+
				"warrenctl config delete-context %s%[1]s", site, relaylogin.Prefix)
		}
		if ctl.Sleep(ctx, resource.RetryInterval) != nil {
			return nil, fmt.Errorf("the box is installed, but you cannot log in to site %s: %w", site, err)
		}
	}
}
