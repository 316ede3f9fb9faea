package manifest

import (
	"maps"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/health"
	"warren.io/warren/runtime/policy/nodesettings"
)

// removedRequirements finds what a plan takes from objects that need it. Their tasks keep running, so nothing else
// shows it before the next restart.
func (c *checker) removedRequirements(o Options) {
	before, after := c.states(o)
	changesNodes := c.changesNodes()
	if !changesNodes && !c.byKey[clusterKey].changesExisting() && !c.stopsService(o) {
		return
	}
	var losses []health.Requirement
	users := map[health.Requirement][]string{}
	for _, user := range after.all(v1.ServiceKind, v1.JobKind, v1.CronJobKind) {
		var tasks []*v1.Task
		if changesNodes { // all other requirements are in the user's spec, and listing tasks is expensive
			tasks = c.tasksAfter(user, before, after)
		}
		known := health.MissingRequirements(before, user, tasks)
		for _, r := range health.MissingRequirements(after, user, tasks) {
			if slices.Contains(known, r) || r.Type == health.NeedsDependency && !wantsTasks(user) {
				continue
			}
			if len(users[r]) == 0 {
				losses = append(losses, r)
			}
			users[r] = append(users[r], refName(user.Key()))
		}
	}
	for _, r := range losses {
		c.addLoss(r, Enumerate(users[r]))
	}
	c.revokedDirectories(before, after)
	if changesNodes {
		c.revokedPaths(after)
	}
	c.orphanedObjects(o, before, after)
}

func (c *checker) addLoss(r health.Requirement, users string) {
	about := meta.Key{Kind: v1.NodeKind.Name, Name: r.Node}
	switch r.Type {
	case health.NeedsPermission:
		c.addAbout(GrantRevoked, clusterKey, "revokes %s, without which %s cannot start again; to keep it, %s",
			r.Name, users, howToList(v1.NodeSetting{Name: nodesettings.Allow}))
		return
	case health.NeedsAPIAccess:
		c.addAbout(GrantRevoked, clusterKey, "revokes the API access of %s; to keep it, add it to spec.apiAccess in the Cluster's file", users)
		return
	case health.NeedsDockerAccess:
		c.addAbout(GrantRevoked, clusterKey, "revokes the Docker socket of %s; to keep it, add it to spec.dockerAccess in the Cluster's file", users)
		return
	case health.NeedsDependency:
		about = meta.Key{Kind: v1.ServiceKind.Name, Name: r.Name}
		if c.serviceStep(r.Name).Action == Deleted { // a broken reference
			return
		}
	}
	if about.Name == "" {
		about = meta.Key{}
	}
	c.add(RequirementRemoved, about, "after this change %s %s: %s", users, r.Effect(), r)
}

func (s Step) changesExisting() bool { return s.From != nil && s.writes() }

// changesNodes reports whether the plan changes the settings or labels of nodes.
func (c *checker) changesNodes() bool {
	return slices.ContainsFunc(c.steps, func(s Step) bool {
		if !s.changesExisting() {
			return false
		}
		switch to := s.To.(type) {
		case *v1.Node:
			return !maps.Equal(s.From.Meta().Labels, to.Metadata.Labels)
		case *v1.Cluster:
			kept := meta.CloneOf(to)
			kept.Spec.NodeSettings = s.From.(*v1.Cluster).Spec.NodeSettings
			return meta.SpecChanged(kept, to)
		}
		return false
	})
}

// stopsService reports whether the plan may delete a service, scale it to 0, or close its API socket.
func (c *checker) stopsService(o Options) bool {
	return o.PrunesLater || slices.ContainsFunc(c.steps, func(s Step) bool {
		from, existed := s.From.(*v1.Service)
		to, stays := s.To.(*v1.Service)
		if existed && stays {
			return wantsTasks(from) && !wantsTasks(to) || from.Spec.APISocket && !to.Spec.APISocket
		}
		return s.Action == Deleted && s.Key.Kind == v1.ServiceKind.Name
	})
}

// tasksAfter returns the tasks of a workload. If the plan changes it, they are those that will take their places.
func (c *checker) tasksAfter(user meta.Object, before, after *planState) (tasks []*v1.Task) {
	current := before.tasksOf(user.Key())
	svc, isService := user.(*v1.Service)
	if !isService || !c.byKey[user.Key()].changesExisting() {
		return current
	}
	rules := svc.Spec.Placement.ParseConstraints()
	for _, t := range current {
		n, ok := after.Object(meta.Key{Kind: v1.NodeKind.Name, Name: t.Spec.Node}).(*v1.Node)
		next := *t
		next.Spec.TaskTemplate = svc.Spec.TaskTemplate
		if !ok || rules.FirstUnmet(n) != "" { // it leaves that node
			next.Spec.Node = ""
		}
		tasks = append(tasks, &next)
	}
	return tasks
}

// revokedDirectories finds the ACME servers that a Cluster takes from Ingresses.
func (c *checker) revokedDirectories(before, after *planState) {
	from, existed := before.Object(clusterKey).(*v1.Cluster)
	if !existed || !c.byKey[clusterKey].changesExisting() {
		return
	}
	var revoked lacks
	for _, ing := range after.all(v1.IngressKind) {
		for _, directory := range c.missingPermissions(ing, nil) {
			if permits(&from.Spec, directory) {
				revoked.add(ing.Key(), lack{NodeSetting: directory})
			}
		}
	}
	for _, l := range revoked {
		c.addAbout(GrantRevoked, clusterKey, "revokes %s, without which %s cannot get certificates; to keep it, %s",
			l.Value, l.userNames(), howToList(l.NodeSetting))
	}
}

// revokedPaths finds the directories that a plan takes from backups and repositories.
func (c *checker) revokedPaths(after *planState) {
	present := newChecker(Plan{}, c.before)
	for _, user := range after.all(v1.VolumeKind, v1.BackupTargetKind, v1.GitSourceKind) {
		d := demandOf(user, nil)
		if lost := c.missingSettings(d); len(lost) > 0 && len(present.missingSettings(d)) == 0 {
			c.add(RequirementRemoved, user.Key(), "after this change %s cannot reach its directory: hostPath %s is not allowed",
				refName(user.Key()), lost[0].Value)
		}
	}
}

// howToList is the advice for files with a Cluster, which would revoke what a command has granted.
func howToList(permission v1.NodeSetting) string {
	if permission.Name == nodesettings.ACMEDirectory {
		return "add it to spec.acmeDirectories in the Cluster's file"
	}
	return "add it to spec.allow in the Cluster's file"
}

var clusterKey = meta.Key{Kind: v1.ClusterKind.Name, Name: v1.ClusterName}
