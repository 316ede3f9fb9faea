package warrenctl

import "slices"

// readsStale are the verbs that may use a node's own copy of the store. Every other verb sees only what a majority of
// the managers confirms, so that it cannot report "unchanged" or "not found" on the strength of an outdated copy.
var readsStale = []string{
	// They only show something, and warn if that may be outdated.
	"get", "describe", "why", "logs", "events", "audit", "top", "ui", "explain", "schema", "validate", "convert",
	"version", "whoami", "help", "service ps", "rollout history", "gitops status", "token list", "user list",
	"cluster status", "cluster ca", "node logs", "node check", "node secrets", "certificate authority", "debug bundle",
	"volume snapshots", "volume kept", "volume verify", "backup list", "backup verify", "backup extract", "network",
	"compose ps", "compose logs", "compose top", "compose config", "docker-socket",
	// They wait until the answers are current again.
	"wait", "rollout status",
	// They work on a machine, also a worker. A manager refuses a change of images that it could not record.
	"exec", "compose exec", "cp", "compose cp", "port-forward", "image", "volume snapshot", "volume backup", "volume export",
	// They help to get a majority back.
	"login", "node restart", "node reboot", "cluster unlock", "cluster takeover",
}

// needsMajority reports whether a majority has to confirm what the command reads.
func (l *commandLine) needsMajority() bool {
	return l.command != nil && !slices.Contains(readsStale, l.command.Name) && !slices.Contains(readsStale, l.path())
}
