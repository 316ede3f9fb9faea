package cluster

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/printer"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/cluster/removal"
	"warren.io/warren/runtime/store"
)

func nodeSecretsCommand(p *ctl.Program) *cli.Command {
	return &cli.Command{
		Name: "secrets", Usage: "list the secrets that a machine knew, and which are unchanged", ArgsUsage: "NAME",
		Description: "This also works for a node that was removed, or replaced by a recovery: warrenctl help stolen-machine",
		Flags:       []cli.Flag{&cli.StringFlag{Name: "output", Aliases: []string{"o"}, Value: "text", Usage: "text or json"}},
		Action:      p.Action(listNodeSecrets),
	}
}

func listNodeSecrets(p *ctl.Program, c *cli.Context) error {
	format := c.String("output")
	if format != "text" && format != "json" {
		return ctl.Usagef("--output %q: use text or json", format)
	}
	if c.NArg() > 1 {
		return ctl.WithHint(ctl.Usagef("secrets: name one node at a time"), "warrenctl node secrets %s", c.Args().First())
	}
	s, keys, err := nodesNamed(p, c)
	if err != nil {
		return err
	}
	// A list leaves out what a worker or a lesser role cannot see, which would look like nothing to do.
	_, err = s.Get(c.Context, authorityKey)
	if errors.Is(err, store.ErrNotFound) {
		return ctl.WithHint(err, "the same as an admin, at a manager; a cluster without an authority has no secrets")
	}
	if err != nil {
		return err
	}
	objects, _, err := s.List(c.Context)
	if err != nil {
		return err
	}
	machine, ok := machineNamed(keys[0].Name, objects)
	if !ok {
		return ctl.WithHint(fmt.Errorf("node %q: %w, nor is there a record of it", keys[0].Name, store.ErrNotFound),
			"warrenctl node secrets MANAGER, which lists all secrets")
	}
	all := removal.Exposures(machine.Secrets, objects)
	if format == "json" {
		text, err := json.MarshalIndent(map[string][]removal.Exposure{"items": all}, "", "  ")
		if err != nil {
			return err
		}
		p.Printf("%s\n", text)
	} else {
		exposureTable(all, objects).Print(p.Out)
	}
	for _, o := range objects {
		if t, ok := o.(*v1.BackupTarget); ok && !machine.Left.IsZero() && removal.OpensState(all, t) {
			p.Note("warning: the machine knew the passphrase of backuptarget/%s, so each backup exposes all new values", t.Metadata.Name)
		}
	}
	if slices.ContainsFunc(all, func(e removal.Exposure) bool { return e.Object.Kind == v1.AuthorityKind.Name }) {
		isLater := func(o meta.Object) bool { return !machine.Left.IsZero() && o.Meta().Created.After(machine.Left) }
		noteCredentials(p, slices.DeleteFunc(slices.Clone(objects), isLater),
			"a manager stores only hashes of the credentials %s, but programs send them to it; "+
				"if it was running in the wrong hands, replace them")
	}
	for _, relay := range resource.All[*v1.Relay](objects) {
		noteEnrollmentTokens(p, c, relay)
	}
	noteExposures(p, machine, all)
	return nil
}

// machineNamed returns the machine that has left under a name, or else the one that has it now.
func machineNamed(name string, objects []meta.Object) (machine v1.FormerNode, ok bool) {
	var node *v1.Node
	for _, o := range objects {
		switch o := o.(type) {
		case *v1.Node:
			if o.Metadata.Name == name {
				node = o
			}
		case *v1.Authority:
			if i := slices.IndexFunc(o.Status.Former(), func(f v1.FormerNode) bool { return f.Name == name }); i >= 0 {
				machine = o.Status.Former()[i]
			}
		}
	}
	hasLeft := !machine.Left.IsZero()
	if node == nil {
		return machine, hasLeft
	}
	// The record precedes the removal, which may have failed.
	replaced := hasLeft && (!machine.Backup.IsZero() || node.Metadata.Created.After(machine.Left))
	// If the replacement is Down, it may be the one that is lost now.
	if replaced && node.Status.State != v1.NodeDown {
		return machine, true
	}
	return v1.FormerNode{Name: name, Secrets: removal.SecretsKnownTo(node, objects)}, true
}

func exposureTable(all []removal.Exposure, objects []meta.Object) printer.Table {
	users := map[meta.Key][]string{}
	for _, o := range objects {
		spec, ok := o.SpecOf().(meta.Referrer)
		owner := o.Meta().Owner
		hasBuiltInOwner := owner.UID != 0 && owner.Kind != v1.CustomResourceKind.Name
		if !ok || hasBuiltInOwner { // a service stands for its tasks
			continue
		}
		for _, key := range spec.References() {
			users[key] = append(users[key], ctl.RefName(o.Key().Kind, o.Key().Name))
		}
	}
	table := printer.Table{{"OBJECT", "KEY", "STATE", "USED BY", "CHANGE IT WITH"}}
	for _, e := range all {
		key := meta.Key{Kind: e.Object.Kind, Name: e.Object.Name}
		usedBy := strings.Join(slices.Compact(slices.Clone(users[key])), ",")
		table = append(table, []string{ctl.RefName(key.Kind, key.Name), e.Key, string(e.State), cmp.Or(usedBy, "-"), cmp.Or(e.Remedy, "-")})
	}
	return table
}

func noteExposures(p *ctl.Program, machine v1.FormerNode, all []removal.Exposure) {
	count := map[removal.SecretState]int{}
	for _, e := range all {
		count[e.State]++
	}
	unchanged, left := count[removal.SecretUnchanged], machine.Left.Format(time.RFC3339)
	switch {
	case machine.Left.IsZero():
		p.Note("node %s is in the cluster, and can learn new values until it is removed", machine.Name)
	case machine.Backup.IsZero():
		p.Note("%d of %d are unchanged since node %s was removed at %s", unchanged, len(all), machine.Name, left)
	default:
		p.Note("%d of %d are unchanged since node %s was recovered at %s", unchanged, len(all), machine.Name, left)
		p.Note("warning: the old machine also knew all values that it got after the backup of %s", machine.Backup.Format(time.RFC3339))
	}
	if exposed := count[removal.SecretExposed]; exposed > 0 {
		p.Note("warning: %d more were backed up with a passphrase that it knew; change them again once no backup uses that", exposed)
	}
	if count[removal.SecretRecreated] > 0 {
		p.Note("warning: a recreated secret cannot be compared, and may have its old value")
	}
	wasManager := slices.ContainsFunc(all, func(e removal.Exposure) bool { return e.Object.Kind == v1.AuthorityKind.Name })
	if wasManager {
		p.Note("if it had a --backup-passphrase-file, replace that on all managers first: " +
			"this list cannot show what a --backup-dir exposes")
	}
	p.Note("for all that this list lacks: warrenctl help stolen-machine")
}
