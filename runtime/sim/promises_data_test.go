package sim

import (
	"regexp"
	"slices"

	v1 "warren.io/warren/apis/v1"
)

// wrote checks that a process finds the last write in its volume, and returns the next one.
func (s *story) wrote(n *node, id string, found int64) int64 {
	last := s.lastWrite[id]
	s.lastWrite[id]++
	name, _ := v1.ParseDataID(id)
	if found == last || s.emptied[name] {
		return last + 1
	}
	if v, ok := storedObject[v1.Volume](s, name); found == 0 || ok && v.Status.Standby.Failover.Turn == 0 {
		s.violated(dataStays, "a process on %s finds write %d in volume %s, and the last one was %d", n.name, found, name, last)
	}
	return last + 1
}

// checkData checks that a process has the files and the name of the one before it, and is no older than that.
func (s *story) checkData(p *instance) {
	fs := p.features
	if !slices.ContainsFunc(fs, func(f *feature) bool { return f.Data && f.Group != "migration" }) {
		return
	}
	if fs.has("host path") {
		s.hostData[p.name+" on "+p.on.name] = true
	}
	before := s.writers[p.replica()]
	if s.tasks[p.on.machine.Incarnation(p.task.Name)] { // it is restarted in place
		return
	}
	s.writers[p.replica()] = p
	if before == nil {
		return
	}
	keepsFiles := fs.has("host path") || before.on.machine.SavedFiles(p.task.Service, p.task.Slot) != 0
	// A swarm moves such tasks. node drain warns of what a StartFirst task saves last, and volume move of uploads.
	isAsked := fs.has("compose for a swarm") || fs.has("start first") && fs.has("saves at its stop") ||
		s.appOf(p.edition).wasMoved && !fs.has("host path")
	isUnknowable := !fs.has("host path") && s.savedOutOfReach(before)
	if keepsFiles && before.on != p.on && !isAsked && !isUnknowable && !s.wasTold(p.name, "does not follow the volume") {
		s.violated(dataStays, "%s starts without the files of %s", p, before)
	}
	hasOwnName := fs.hasOneOf("volume") && slices.Equal(before.features, fs) && !fs.has("namespaces of another service")
	if was, is := before.hostname, p.hostname; was != is && hasOwnName {
		s.violated(dataStays, "%s has the host name %s, and %s had %s", p, is, before, was)
	}
	if p.version < before.version && !s.mayGoBack(before.edition) {
		s.violated(safeUndo, "%s starts on the data of %s, which has not failed", p, before)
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
