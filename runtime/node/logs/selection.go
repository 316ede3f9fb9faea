package logs

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/store"
)

// kindsWithLogs is in the order in which a name without a kind is tried.
var kindsWithLogs = []string{v1.TaskKind.Name, v1.ServiceKind.Name, v1.JobKind.Name, v1.CronJobKind.Name}

var templateHash = meta.Pattern(`^[0-9a-f]{12}$`)

// selection is a query that a node can answer without the store.
type selection struct {
	of       meta.Key // one of kindsWithLogs, or no kind for any of them
	template string   // "" for all
}

func (s selection) query() *rpc.LogQuery {
	return &rpc.LogQuery{Of: rpc.ToKey(s.of), Revision: s.template}
}

func (s selection) matches(l host.LogInfo) bool {
	if s.template != "" && s.template != l.Template {
		return false
	}
	switch s.of.Kind {
	case "":
		return slices.Contains([]string{v1.TaskOf(l.Name), l.Workload.Name, l.CronJob}, s.of.Name)
	case v1.TaskKind.Name:
		return v1.TaskOf(l.Name) == s.of.Name
	case v1.CronJobKind.Name:
		return l.CronJob == s.of.Name
	}
	return l.Workload == s.of
}

// narrow keeps the logs of one kind, if a name without a kind has matched several.
func (s selection) narrow(logs []*rpc.TaskLog) []*rpc.TaskLog {
	if s.of.Kind != "" {
		return logs
	}
	byKind := map[string][]*rpc.TaskLog{}
	for _, l := range logs {
		kind := v1.CronJobKind.Name
		switch s.of.Name {
		case v1.TaskOf(l.Name):
			kind = v1.TaskKind.Name
		case l.Workload.GetName():
			kind = l.Workload.GetKind()
		}
		byKind[kind] = append(byKind[kind], l)
	}
	for _, kind := range kindsWithLogs {
		if len(byKind[kind]) > 0 {
			return byKind[kind]
		}
	}
	return nil
}

// resolve checks a query, and replaces a revision by its service and template hash.
func resolve(snap *control.Snapshot, q *rpc.LogQuery) (selection, error) {
	of := q.GetOf().Meta()
	switch {
	case of.Name == "":
		return selection{}, rpc.Invalid("logs: a name is required")
	case q.GetRevision() != "":
		return resolveRevision(snap, of, q.GetRevision())
	case of.Kind == v1.RevisionKind.Name:
		dash := strings.LastIndexByte(of.Name, '-')
		if dash <= 0 || !templateHash().MatchString(of.Name[dash+1:]) {
			return selection{}, rpc.Invalid("%q is not the name of a revision\ntry: warrenctl get revisions", of.Name)
		}
		return selection{of: serviceKey(of.Name[:dash]), template: of.Name[dash+1:]}, nil
	case of.Kind != "" && !slices.Contains(kindsWithLogs, of.Kind):
		return selection{}, rpc.Invalid("kind %s has no logs; name a task, service, revision, job or cronjob", of.Kind)
	}
	return selection{of: of}, nil
}

// resolveRevision selects a revision of a service by its number or its template hash.
func resolveRevision(snap *control.Snapshot, of meta.Key, revision string) (selection, error) {
	if of.Kind != "" && of.Kind != v1.ServiceKind.Name {
		return selection{}, rpc.Invalid("%s has no revisions; only services do", strings.ToLower(of.String()))
	}
	of = serviceKey(of.Name)
	if templateHash().MatchString(revision) {
		return selection{of: of, template: revision}, nil
	}
	number, err := strconv.ParseInt(revision, 10, 64)
	if err != nil || number < 1 {
		return selection{}, rpc.Invalid("revision %q: use a number from 1, or a template hash", revision)
	}
	o, exists := snap.Get(of)
	if !exists {
		return selection{}, fmt.Errorf("service %q: %w, so its revisions have no numbers\n"+
			"try: warrenctl logs service/%s --list", of.Name, store.ErrNotFound, of.Name)
	}
	hash := templatesOf(snap, o.(*v1.Service))[number]
	if hash == "" {
		return selection{}, fmt.Errorf("revision %d of service %q: %w\ntry: warrenctl rollout history service/%s",
			number, of.Name, store.ErrNotFound, of.Name)
	}
	return selection{of: of, template: hash}, nil
}

// templatesOf returns the template hashes of a service by the numbers of their revisions.
func templatesOf(snap *control.Snapshot, svc *v1.Service) map[int64]string {
	hashes := map[int64]string{}
	snap.Where(v1.RevisionKind.Name, v1.ByService, svc.Metadata.Name, func(o meta.Object) {
		if r := o.(*v1.Revision); r.Metadata.Owner.UID == svc.Metadata.UID {
			hashes[r.Spec.Number] = r.Spec.Hash
		}
	})
	if r := svc.Status.Rollout; r != nil {
		hashes[r.Revision] = r.Template
	}
	if len(hashes) == 0 { // it was never updated
		hashes[1] = svc.Status.Image.Template
	}
	return hashes
}

func serviceKey(name string) meta.Key { return meta.Key{Kind: v1.ServiceKind.Name, Name: name} }
