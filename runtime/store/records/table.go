package records

import "strings"

// class says which writes can set and remove an annotation or a label.
type class int

const (
	// plain is like any of the user's: a write that leaves it out removes it.
	plain class = iota
	// state is written by Warren or by a command. A manifest neither sets nor removes it, so that applying an old file
	// repeats no request and ends no pause.
	state
	// origin is like state, but the first manifest that has it sets it.
	origin
	// setting stands in for a field of the spec. A manifest is complete, so it sets and removes it.
	setting
	// composeSetting is a setting that people do not write, so a manifest from their hand does not remove it.
	composeSetting
)

// annotations has the class of each annotation of Warren.
var annotations = map[string]class{
	// any kind
	"manifests.warren.io/literal": setting,
	"warren.io/bounds":            state,
	"warren.io/confines":          state,
	"warren.io/limited":           state,
	"warren.io/project":           origin,

	// Cluster and Authority
	"warren.io/closed-hosts":  state,
	"warren.io/confined":      state,
	"warren.io/overrides":     state,
	"warren.io/removed-nodes": state,
	"warren.io/teams":         state,
	"warren.io/unapplied":     state,

	// Service
	"warren.io/aborted":                     state,
	"warren.io/hostnames":                   state,
	"warren.io/paused":                      state,
	"warren.io/promoted":                    state,
	"warren.io/restarted-at":                state,
	"warren.io/restarted-tasks":             state,
	"warren.io/run-request":                 state,
	"warren.io/route-checks":                state,
	"warren.io/undone":                      state,
	"warren.io/undone-to":                   state,
	"compose.warren.io/anonymous-volumes":   setting,
	"compose.warren.io/container-name":      setting,
	"compose.warren.io/expose":              setting,
	"compose.warren.io/ingresses":           setting,
	"compose.warren.io/mode":                setting,
	"compose.warren.io/runs-once":           setting,
	"images.warren.io/healthcheck":          composeSetting,
	"images.warren.io/imported":             setting, // a set adds it to the manifests of a revision
	"images.warren.io/pinned":               setting, // likewise
	"images.warren.io/pull-policy":          setting,
	"kubernetes.warren.io/network-policies": setting,
	"kubernetes.warren.io/ordered-ready":    setting,
	"kubernetes.warren.io/origin":           setting,
	"mounts.warren.io/create-host-paths":    setting,
	"network.warren.io/all-ports":           setting,
	"rollout.warren.io/restored":            setting, // an undo lasts until the next manifest

	// Job
	"warren.io/earlier-spec":            state,
	"warren.io/retry":                   state,
	"warren.io/run-by":                  state,
	"jobs.warren.io/resume":             setting,
	"kubernetes.warren.io/hook":         setting,
	"kubernetes.warren.io/hook-configs": setting,
	"run.warren.io/session":             setting,

	// Volume
	"kubernetes.warren.io/volume-name": setting,
	"manifests.warren.io/unreadable":   setting,
	"warren.io/anonymous-volume-of":    state,
	"warren.io/compose-project":        origin,
	"warren.io/image-volume-of":        state,
	"warren.io/image-volume-path":      state,
	"warren.io/records-of-step":        state,
	"warren.io/written-by":             state, // also of a Service
	"warren.io/incoming-records":       state, // of a VolumeOperation
	"warren.io/restored-with":          state, // likewise
	"warren.io/written-after":          state,
	"warren.io/written-with":           state,
	"warren.io/data-time":              state, // likewise
	"warren.io/proven-by":              state,
	"warren.io/named-after":            state,
	"warren.io/restored":               state,

	// GitSource, Bundle, Set and Trial
	"warren.io/applied-images":   state,
	"warren.io/applied-revision": state,
	"warren.io/before-revision":  state,
	"warren.io/compare-at":       state,
	"warren.io/completed-before": state,
	"warren.io/fence-lifted":     state,
	"warren.io/lock-wait":        state,
	"warren.io/members":          state,
	"warren.io/overridden":       state,
	"warren.io/pushed-at":        state,
	"warren.io/recovered":        state,
	"warren.io/released":         state,
	"warren.io/retry-at":         state,
	"warren.io/revision":         state,
	"warren.io/suspended":        state,
	"warren.io/sync-at":          state,

	// BackupTarget, Certificate, Notification and Upgrade
	"warren.io/backup-at":        state,
	"warren.io/renew-at":         state,
	"warren.io/test-at":          state,
	"warren.io/upgrade-confirm":  state,
	"warren.io/upgrade-retry":    state,
	"warren.io/upgrade-rollback": state,

	// Relay
	"warren.io/reboot-answer":  state,
	"warren.io/reboot-request": state,

	// Token, User and Node
	"warren.io/author":             state,
	"warren.io/author-key":         state,
	"warren.io/link-to":            state,
	"warren.io/limited-to":         state,
	"warren.io/technician-project": state,

	// ImageCopy
	"images.warren.io/pushed":    state,
	"images.warren.io/pushed-at": state,
	"warren.io/pulled-at":        state,

	// Task and Revision, which only Warren writes
	"images.warren.io/containers":        state,
	"images.warren.io/last":              state,
	"warren.io/awaited-by":               state,
	"warren.io/changed-files-recorded":   state,
	"warren.io/depends-on":               state,
	"warren.io/displaced-by":             state,
	"warren.io/exact-sources":            state,
	"warren.io/follows-on":               state,
	"warren.io/follows-unless-listening": state,
	"warren.io/home":                     state,
	"warren.io/lost-writer":              state,
	"warren.io/made-by-rollback":         state,
	"warren.io/moved-from":               state,
	"warren.io/new-jobs":                 state,
	"warren.io/restores-seen":            state,
	"warren.io/returns-to":               state,
	"warren.io/run-uid":                  state,
	"warren.io/runs-after-restores":      state,
	"warren.io/settings":                 state,
	"warren.io/shared-network-node":      state,
	"warren.io/stands-in-for":            state,
	"warren.io/tried-nodes":              state,
	"warren.io/undone-job":               state,
}

// labels has the class of each label of Warren.
var labels = map[string]class{
	"images.warren.io/site": plain,
	"warren.io/cronjob":     state,
	"warren.io/job":         state,
	"warren.io/set":         state,
}

func ofAnnotation(name string) class {
	if strings.HasPrefix(name, "images.warren.io/pull-policy.") { // and the name of a container
		return setting
	}
	c, isKnown := annotations[name]
	if !isKnown && strings.HasPrefix(name, "warren.io/") { // a later release may have written it
		return state
	}
	return c
}

func ofLabel(name string) class { return labels[name] }
