package restore

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	v1 "warren.io/warren/apis/v1"
)

// loss is data that a plan gives up although it may still exist, and is newer than what is restored.
type loss struct{ what, remedy string }

// ErrLoss means that a recovery has stopped before giving up data that may still exist.
var ErrLoss = errors.New("this would give up data that may still exist; nothing was restored")

// lose records a loss. Whoever has asked for an earlier time has given up all that is newer.
func (p *Plan) lose(what, remedy string) {
	if p.options.At.IsZero() {
		p.losses = append(p.losses, loss{what, remedy})
	}
}

func (p *Plan) mayHaveSurvived(node string) bool {
	return node != "" && node != p.machine.Node && !slices.Contains(p.options.LostNodes, node)
}

func (p *Plan) loseNode(node string, of Subject) {
	p.lose(fmt.Sprintf("the data of %s on node %s, which may have survived", of, node),
		fmt.Sprintf("--keep-node %s if that node is alive or switched off, or --lost-node %[1]s if it is gone", node))
}

// await leaves a node its volumes although it is silent: a till is switched off every night.
func (p *Plan) await(node string) {
	if slices.Contains(p.awaited, node) {
		return
	}
	p.awaited = append(p.awaited, node)
	p.warn("node %s may have newer data than the backups, so its volumes and their tasks wait for it; if it is gone: "+
		"--lost-node %[1]s, or later what warrenctl why volume/NAME says", node)
}

// checkCopies looks for other copies of a volume that is restored. With hasMoved, those that the state knows are older.
func (p *Plan) checkCopies(v *v1.Volume, hasMoved bool) {
	name, standby := v.Metadata.Name, v.Status.Standby.Node
	if !hasMoved && p.machine.HasData(v1.DataID(name, v.Metadata.UID)) {
		p.lose(fmt.Sprintf("the data of volume/%s on this machine, which would become kept data", name),
			fmt.Sprintf("--skip volume/%s, and then warrenctl volume adopt", name))
	}
	if p.mayHaveSurvived(standby) {
		p.lose(fmt.Sprintf("the copy of volume/%s on its standby, node %s", name, standby),
			fmt.Sprintf("--skip volume/%s, and then warrenctl volume promote %[1]s; or --lost-node %s if it is gone", name, standby))
	}
}

// checkUnreadable finds the parts whose newest backups do not open. It passes over those that the site no longer has.
func (p *Plan) checkUnreadable() {
	for _, part := range p.Parts {
		all := filter(p.all.Unreadable, func(u Unreadable) bool {
			isTooNew := !p.options.At.IsZero() && u.stored.After(p.options.At)
			return u.Cluster == p.site.Cluster() && u.Of == part.Of && u.order != older && !u.Damaged && !isTooNew
		})
		isLocked := slices.ContainsFunc(all, Unreadable.hasOtherPassphrase)
		switch {
		case len(all) == 0:
		case part.Backup.ID == "":
			if isLocked && part.Remark == missing {
				p.warn("%s has backups with another passphrase", part.Of)
			}
		case isLocked: // also with a time, since they are not too new for it
			p.losses = append(p.losses, loss{fmt.Sprintf("newer backups of %s, which have another passphrase", part.Of),
				"--passphrase-file with the passphrase that the site had last"})
		default:
			p.losses = append(p.losses, loss{fmt.Sprintf("newer backups of %s, which are archived", part.Of),
				"the same command when the provider has restored them"})
		}
	}
}

// Losses describes what the plan gives up.
func (p *Plan) Losses() []string {
	all := []string{"what was written after these backups"}
	for _, l := range p.losses {
		all = append(all, l.what)
	}
	return all
}

// CheckLosses fails with ErrLoss if the plan gives up data that may still exist, unless the user has accepted that.
func (p *Plan) CheckLosses() error {
	if len(p.losses) == 0 || p.options.AcceptLoss {
		return nil
	}
	var remedies []string
	for _, l := range p.losses {
		if !slices.Contains(remedies, l.remedy) {
			remedies = append(remedies, l.remedy)
		}
	}
	return fmt.Errorf("%w\ntry: %s\ntry: --accept-loss, to give it up", ErrLoss, strings.Join(remedies, "\ntry: "))
}
