package sim

import (
	"context"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/addons/alerts"
	"warren.io/warren/controllers/addons/backups"
	"warren.io/warren/controllers/addons/backups/backupseries"
	"warren.io/warren/controllers/addons/gitops"
	"warren.io/warren/controllers/addons/gitops/sets"
	"warren.io/warren/controllers/addons/ingress"
	"warren.io/warren/controllers/addons/ingress/certificates"
	"warren.io/warren/controllers/addons/logship"
	trialcontroller "warren.io/warren/controllers/addons/trials"
	"warren.io/warren/controllers/addons/upgrades"
	"warren.io/warren/controllers/registry"
	"warren.io/warren/runtime/addons/trials"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/host"
)

// addons returns the controllers of the add-ons on a leader. Their slow work is the real one, but for the servers outside.
func (l *leader) addons() []control.Controller {
	s := l.w.sets(workStore{l.w.store, &l.process})
	git, acme := repositories{l.w, s}, issuers{&l.process}
	rollBack := func(ctx context.Context, t *v1.Trial) (string, error) {
		return trials.RollBack(ctx, s.Admit(s.Store), t)
	}
	return []control.Controller{
		alerts.Controller{Sender: sender{&l.process}, Memory: &alerts.Memory{}},
		backups.Targets{Unlock: unlockBackups, Seal: sealed},
		sets.Controller{Applier: s, Memory: &sets.Memory{}, StableTime: v1.DefaultHealthyTime, FindImage: l.w.findImage},
		gitops.Controller{Repositories: git},
		gitops.Cache{Repositories: git},
		gitops.Bundles{},
		ingress.Ingresses{Memory: &ingress.Memory{}},
		ingress.History{},
		certificates.Planner{Keys: acme},
		certificates.Renewer{Keys: acme, ACME: acme},
		logship.Targets{Seal: sealed},
		trialcontroller.Controller{RollBack: rollBack, Ends: map[string]time.Time{}},
		upgrades.Controller{Memory: &upgrades.Memory{}},
	}
}

// equipment is what the controllers of a node work with, also those of the add-ons.
type equipment struct {
	registry.Agent
	Ingress      *ingress.Controller
	LogShipping  logship.Host         // may be nil
	Backups      host.BackupScheduler // may be nil
	BackupSeries backupseries.Host    // may be nil
	Upgrader     host.Upgrader
}

func (e equipment) controllers() []control.Controller {
	name := e.Node.Node
	e.Ingress.Node = name
	e.Services, e.Applied = e.Ingress.Follow(e.Services, e.Applied)
	e.Addons = []control.Controller{e.Ingress, logship.Shippers{Node: name, Host: e.LogShipping},
		&backups.Files{Node: name, Host: e.Backups}, &backupseries.Controller{Node: name, Host: e.BackupSeries},
		upgrades.Orders{Node: name, Machine: e.Node.Machine, Host: e.Upgrader}}
	return e.Controllers()
}

// Controllers returns the names of the controllers that the leader and the nodes run.
func (w *Cluster) Controllers() (names []string) {
	for _, p := range w.actors {
		for _, c := range p.engine.Controllers {
			names = append(names, c.Contract().Name)
		}
	}
	return names
}
