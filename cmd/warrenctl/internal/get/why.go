package get

import (
	"errors"
	"fmt"
	"strings"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/store"
)

// WhyCommand returns the verb why.
func WhyCommand(p *ctl.Program) *cli.Command {
	return &cli.Command{
		Name: "why", Usage: "explain the state of a task, service, job, ingress, node, volume, source or other resource", ArgsUsage: "KIND/NAME",
		Description: "The first line is the cause. Deleted tasks and services are explained in full if they were deleted since warren started, and otherwise briefly, as\n" +
			"long as their events exist. The kind can be omitted.\n" +
			"KIND is task, service, job, cronjob, node, volume, ingress, certificate, floatingaddress, gitsource, bundle, set or notification.\nThe directory of --manifests is set/manifests.",
		Action: func(c *cli.Context) error {
			if words := c.Args().Slice(); len(words) == 1 && resource.IsName(words[0]) {
				return whyByName(p, c, words[0])
			}
			kind, keys, err := resource.KeysOf(c.Args().Slice())
			switch {
			case err != nil:
				return err
			case len(keys) == 0 && kind != nil:
				return ctl.Usagef("name one of the %s", kind.Plural)
			case len(keys) == 0:
				return ctl.WithHint(ctl.Usagef("missing name"), "warrenctl why service/NAME")
			}
			for _, key := range keys {
				switch key.Kind {
				case v1.TaskKind.Name, v1.ServiceKind.Name, v1.NodeKind.Name, v1.VolumeKind.Name:
				case v1.GitSourceKind.Name, v1.BundleKind.Name, v1.SetKind.Name, v1.NotificationKind.Name:
				case v1.IngressKind.Name, v1.CertificateKind.Name, v1.FloatingAddressKind.Name, v1.JobKind.Name, v1.CronJobKind.Name:
				default:
					return ctl.WithHint(ctl.Usagef("why works for tasks, services, jobs, ingresses, certificates, floating addresses, "+
						"nodes, volumes, sources and notifications, but not for a %s",
						strings.ToLower(key.Kind)), "warrenctl describe %s", ctl.RefName(key.Kind, key.Name))
				}
			}
			return runWhy(p, c, keys)
		},
	}
}

// whyByName tries each kind that why knows, services first.
func whyByName(p *ctl.Program, c *cli.Context, name string) error {
	var err error
	for _, k := range []*meta.Kind{v1.ServiceKind, v1.TaskKind, v1.NodeKind, v1.GitSourceKind, v1.BundleKind,
		v1.JobKind, v1.CronJobKind, v1.IngressKind, v1.FloatingAddressKind} {
		if err = runWhy(p, c, []meta.Key{{Kind: k.Name, Name: name}}); !errors.Is(err, store.ErrNotFound) {
			return err
		}
	}
	return ctl.WithHint(fmt.Errorf("there is no service, task, node or source %q", name), "warrenctl get all")
}

func runWhy(p *ctl.Program, c *cli.Context, keys []meta.Key) error {
	s, err := p.Client(c)
	if err != nil {
		return err
	}
	var missing []error
	for i, key := range keys {
		lines, err := s.Why(c.Context, key)
		switch {
		case errors.Is(err, store.ErrNotFound):
			missing = append(missing, ctl.ObjectError(key, err))
			continue
		case err != nil:
			return fmt.Errorf("why %s: %w", ctl.RefName(key.Kind, key.Name), err)
		case len(lines) > 0 && lines[0] == "":
			return ctl.WithHint(fmt.Errorf("the leader runs an older release, which cannot explain a %s", strings.ToLower(key.Kind)),
				"warrenctl describe %s", ctl.RefName(key.Kind, key.Name))
		case i > 0:
			p.Printf("\n")
		}
		for _, l := range lines {
			p.Printf("%s\n", l)
		}
	}
	return errors.Join(missing...)
}
