package sim

import (
	"regexp"
	"slices"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

// replaceObjectsOfData moves a volume. Then its service is renamed, both are pruned for a time, or the volume is written
// anew from its spec.
func (s *story) replaceObjectsOfData(a *application) {
	from := s.nodeOf(a)
	a.wasMoved = true
	s.moveTo(a, (from+1+s.rng.IntN(len(s.nodes)-1))%len(s.nodes))
	s.lasts("the volume is elsewhere", 3*time.Minute+s.upTo(10*time.Minute), func() { s.moveTo(a, from) })
	s.pass(s.upTo(time.Minute))
	s.await(3*time.Minute, s.managers.quorate)
	v, exists := storedObject[v1.Volume](s, a.name)
	// Only the user can choose among the copies that a failover leaves, and a removed node takes its kept data with it.
	// A volume that is gone cannot be moved back to where its service has to run, either.
	needsUser := slices.ContainsFunc(s.scenes, func(sc scene) bool { return sc.name == "node removed" || sc.name == "failover turned on" })
	isTiedToNode := slices.ContainsFunc([]string{"constraint", "host path", "second volume"}, a.wanted.features.has)
	switch {
	case !exists, s.chance(300):
		s.rename(a)
	case needsUser, isTiedToNode, a.wanted.features.hasOneOf("standby"), s.chance(300):
		rewritten := meta.New[v1.Volume](a.name)
		rewritten.Metadata.Labels, rewritten.Spec = v.Metadata.Labels, v.Spec
		s.tell("%s is written anew", v.Key())
		s.commit(store.Op{Verb: store.Put, Key: v.Key(), Object: rewritten, Guard: store.Any})
		s.restartService(a)
	default:
		s.tell("%s is pruned with its volume", a.name)
		s.withoutVolume = append(s.withoutVolume, a)
		s.prune(a)
	}
}

// wrote checks that a process finds the last write in its volume, and returns the next one.
func (s *story) wrote(n *node, id string, found int64) int64 {
	name, _ := v1.ParseDataID(id) // a later volume of that name gets the data back
	last, next := s.lastWrite[name], s.writeLog.add(found, write{name, s.writeLog.at(found).transaction})
	s.lastWrite[name] = next
	if found == last || s.emptied[name] {
		return next
	}
	if v, ok := storedObject[v1.Volume](s, name); found == 0 || ok && v.Status.Standby.Failover.Turn == 0 {
		s.violated(dataStays, "a process on %s finds write %d in volume %s, and the last one was %d", n.name, found, name, last)
	}
	return next
}

// checkData judges each start of each process on data: it must have the files and the name of the one before it, and
// be no older than those that have written there.
func (s *story) checkData(p *instance) {
	fs := p.features
	if p.role == migrationRole {
		s.checkMigration(p)
	}
	if p.role != mainRole || !slices.ContainsFunc(fs, func(f *feature) bool { return f.Data && f.Group != "migration" }) {
		return
	}
	if fs.has("host path") {
		s.hostData[p.name+" on "+p.on.name] = true
	}
	before := s.writers[p.replica()]
	// A process that is restarted in place may be on a node that has not heard of its successor, or overlap on request.
	isRestart := s.tasks[p.on.machine.Incarnation(p.task.Name)]
	if isRestart && before != nil && (before.on != p.on || fs.has("start first") || before.features.has("start first")) {
		return
	}
	s.checkVersion(p)
	s.writers[p.replica()] = p
	if before == nil {
		return
	}
	keepsFiles := fs.has("host path") || before.on.machine.SavedFiles(p.task.Service, p.task.Slot) != 0
	// node drain warns of what a StartFirst task saves last, volume move of uploads, and apply of those beside a standby.
	isAsked := fs.has("start first") && fs.has("saves at its stop") || s.appOf(p.edition).wasMoved ||
		s.wasTold(p.name, "does not follow the volume")
	mayLoseUploads := !fs.has("host path") && (isAsked || s.savedOutOfReach(before))
	if keepsFiles && before.on != p.on && !mayLoseUploads {
		s.violated(dataStays, "%s starts without the files of %s", p, before)
	}
	hasOwnName := fs.hasOneOf("volume") && slices.Equal(before.features, fs) && !fs.has("namespaces of another service")
	if was, is := before.hostname, p.hostname; was != is && hasOwnName {
		s.violated(dataStays, "%s has the host name %s, and %s had %s", p, is, before, was)
	}
}

// checkVersion checks that the later editions that have written the data of a process may be taken back. If the last
// one has failed, the last good one follows it, so of those between only the good ones count.
func (s *story) checkVersion(p *instance) {
	all := s.versions[p.replica()]
	for i, e := range all {
		counts := i == len(all)-1 || slices.Contains(s.good, e)
		if counts && p.version < e.version && !s.mayGoBack(e) {
			s.violated(safeUndo, "%s starts on the data of %s, which has not failed", p, e.image())
		}
	}
	all = slices.DeleteFunc(all, func(e *edition) bool { return e == p.edition })
	meta.SetEntry(&s.versions, p.replica(), append(all, p.edition))
}

// noteGoodEditions records those that have served alone for a minute.
func (s *story) noteGoodEditions() {
	for _, a := range s.apps {
		running := s.running(a)
		for _, e := range a.editions {
			isOther := func(p *instance) bool { return p.edition != e || !p.answers() || p.on.cut }
			servesAlone := len(running) > 0 && !slices.ContainsFunc(running, isOther)
			if s.persists("service of "+e.image(), servesAlone) && !slices.Contains(s.good, e) {
				s.good = append(s.good, e)
			}
		}
	}
}

// checkMigration checks that no migration starts after a later one. Only a slow one, which nothing waits for, may have
// been overtaken.
func (s *story) checkMigration(p *instance) {
	if p.features.has("slow migration") && !p.history.migrated {
		return
	}
	for _, e := range s.appOf(p.edition).editions[p.version:] {
		if e.history.migrated && !s.mayGoBack(e) {
			s.violated(safeUndo, "%s starts on data that was migrated for %s", p, e.image())
		}
	}
}

// savedOutOfReach reports whether the node of a process was lost before it could report the first change of its uploaded
// files. Only a wait for every lost node would keep those, and most tasks never write theirs.
func (s *story) savedOutOfReach(p *instance) bool {
	t, hasTask := storedObject[v1.Task](s, p.task.Name)
	n, hasNode := storedObject[v1.Node](s, p.on.name)
	return hasTask && hasNode && !t.Status.ChangedFiles && n.Status.State == v1.NodeDown
}

// wasTold reports whether the user has had a warning about the volume of an application, with some words.
func (s *story) wasTold(application, words string) bool {
	about := regexp.MustCompile("volume " + application + ": [^{}\n]*" + words)
	return about.MatchString(s.warnings)
}

// mayGoBack reports whether an edition may be replaced by an older one, although it has written data.
func (s *story) mayGoBack(e *edition) bool {
	hasFailed := e.bug != "" || e.history.stumbled
	return s.appOf(e).undone >= e.version || hasFailed && !e.features.has("forward only")
}
