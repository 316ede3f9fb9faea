// Package alerts has the verb notification, and what describe shows of a Notification.
package alerts

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/resource"
)

// Command returns the verb notification.
func Command(p *ctl.Program) *cli.Command {
	return &cli.Command{
		Name: "notification", Usage: "test the webhooks that are notified of failures", ArgsUsage: "test NAME",
		Description: "Webhooks are resources of kind Notification: warrenctl help notifications",
		Subcommands: []*cli.Command{
			{Name: "test", Usage: "have the leader post a test message, and show the response", ArgsUsage: "NAME", Action: p.Action(test),
				Flags: []cli.Flag{ctl.TimeoutFlag("how long to wait for the result")}},
		},
	}
}

func test(p *ctl.Program, c *cli.Context) error {
	keys, err := resource.KeysOfKind(v1.NotificationKind, "a notification", c.Args().Slice()...)
	if err != nil {
		return err
	}
	if len(keys) != 1 {
		return ctl.WithHint(ctl.Usagef("name one notification"), "warrenctl get notifications")
	}
	s, err := p.Client(c)
	if err != nil {
		return err
	}
	request, ref := p.Now().UTC().Format(time.RFC3339Nano), ctl.RefName(keys[0].Kind, keys[0].Name)
	if err := resource.Annotate(c.Context, s, keys[0], v1.AnnotationTestAt, request); err != nil {
		return err
	}
	most := ctl.TimeoutOf(c)
	timed, _, cancel := most.Context(c.Context)
	defer cancel()
	n, err := resource.WatchObject(p, timed, s, keys[0], func(n *v1.Notification) bool {
		return n == nil || n.Status.Tested == request
	})
	switch {
	case ctl.TimedOut(c.Context, timed, err):
		return &ctl.ExitError{Err: fmt.Errorf("%s %s: no result; is there a leader?", ref, most), Code: ctl.CodeTimeout}
	case !errors.Is(err, resource.ErrDone):
		return err
	case n == nil:
		return fmt.Errorf("%s was deleted", ref)
	case n.Status.TestError != "":
		return ctl.WithHint(fmt.Errorf("%s: %s", ref, ctl.Sanitize(n.Status.TestError)), "warrenctl help notifications")
	}
	p.Printf("%s: the webhook accepted the test message\n", ref)
	return nil
}

// Facts returns the most important facts about a Notification.
func Facts(p *ctl.Program, n *v1.Notification) [][2]string {
	st := &n.Status
	lines := [][2]string{
		{"site", n.Spec.Site}, {"url", cmp.Or(n.Spec.URL, "in the secret")}, {"secret", n.Spec.Secret}, {"format", string(n.Spec.Format)},
		{"topics", cmp.Or(ctl.CommaList(n.Spec.Topics, func(t v1.Topic) string { return string(t) }), "all")}, {"delay", n.Spec.Delay.String()},
	}
	if st.Sent > 0 {
		lines = append(lines, [2]string{"sent", ctl.Plural(int(st.Sent), "message") + ", the last " + v1.Age(st.LastSent, p.Now()) + " ago"})
	}
	if len(st.Queue) > 0 {
		lines = append(lines, [2]string{"queued", ctl.Plural(st.Queued(), "alert") + " for " + v1.Age(st.Queue[0].Time, p.Now())})
	}
	if st.Dropped > 0 {
		lines = append(lines, [2]string{"dropped", ctl.Plural(int(st.Dropped), "alert") + ", because the queue was full or the webhook rejected them"})
	}
	failing := ctl.Collect(st.Failing(), func(x v1.Incident) string {
		return fmt.Sprintf("%s (%s, %s)", ctl.RefName(x.About.Kind, x.About.Name), x.Reason, v1.Age(x.Began, p.Now()))
	})
	return append(lines, [2]string{"failing", strings.Join(failing, ", ")})
}
