package v1

import (
	"cmp"
	"fmt"
	"net/url"
	"path"
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
)

// BackupTarget makes a site back itself up to one place: the cluster's state, its local volumes, and the images that no
// registry has. Backups are incremental and encrypted.
type BackupTarget = meta.Resource[BackupTargetSpec, BackupTargetStatus]

// BackupTargetSpec says where backups go, how often, and how many are kept.
type BackupTargetSpec struct {
	// URL is s3://BUCKET/PREFIX?endpoint=URL&region=NAME, sftp://USER@HOST:PORT/PATH, node://NAME for the data directory
	// of a node, node://NAME/PATH for a directory on that node, or /PATH for one on the oldest manager. The node must
	// allow a path with warren run --allow-host-path.
	URL string `json:"url"`
	// Credentials is the name of a Secret. For S3 it has the keys accessKeyID and secretAccessKey, and optionally
	// sessionToken and ca. For SFTP it has known_hosts, and ssh-privatekey or password.
	Credentials string `json:"credentials,omitempty"`
	// Passphrase refers to the passphrase that encrypts the backups, which include the keys of the cluster.
	Passphrase BackupPassphrase `json:"passphrase"`
	// Site names this cluster in lists of backups, like shop-12.
	Site string `json:"site,omitempty"`
	// Every is the interval. What has not changed gets no new backup. Default 1h.
	Every meta.Duration `json:"every,omitempty"`
	// Keep says which backups are kept. Default: the last 3, and one for each of 24 hours, 7 days and 4 weeks.
	Keep BackupRetention `json:"keep,omitzero"`
	// AppendOnly is for credentials that cannot delete backups. The site then ignores keep, and leaves pruning to
	// warrenctl backup prune.
	AppendOnly bool `json:"appendOnly,omitempty"`
	// Bandwidth is how many bytes each node may send per second, like 500Ki. Default: no limit.
	Bandwidth meta.Bytes `json:"bandwidth,omitempty"`
	// Volumes are the volumes to back up. A volume with perSlot stands for those of its slots. Default: all local ones.
	Volumes []string `json:"volumes,omitempty"`
	// ExcludeVolumes are volumes that are not backed up, such as caches.
	ExcludeVolumes []string `json:"excludeVolumes,omitempty"`
	// ExcludeHostData are services whose host paths and changes to uploaded files need no backup. No target has those, so it is
	// Incomplete while any other service has such data. Since 0.2.7.
	ExcludeHostData []string `json:"excludeHostData,omitempty"`
}

// BackupRetention keeps each backup that one of its fields asks for. Periods without a backup do not count.
type BackupRetention struct {
	// Last is the number of newest backups to keep. The very newest is always kept.
	Last int `json:"last,omitempty"`
	// Hours is the number of hours whose last backup is kept.
	Hours int `json:"hours,omitempty"`
	// Days is the number of days whose last backup is kept.
	Days int `json:"days,omitempty"`
	// Weeks is the number of weeks whose last backup is kept.
	Weeks int `json:"weeks,omitempty"`
}

// BackupTargetStatus is written by the leader. The details are in the target's BackupSeries.
type BackupTargetStatus struct {
	// URL is where the backups go. That of a directory has its node.
	URL string `json:"url,omitempty"`
	// Volumes is the number of volumes with data that are to be backed up.
	Volumes int `json:"volumes,omitempty"`
	// Restorable is how many of them could be restored now, even if their disks were lost.
	Restorable int `json:"restorable,omitempty"`
	// Time is that of the newest backup of anything.
	Time time.Time `json:"time,omitzero"`
	// Conditions: Accepted is False if the settings cannot be used. Ready is True if the whole site can be restored,
	// and its backups go on.
	Conditions meta.Conditions `json:"conditions,omitempty"`
	// Request is the last request of warrenctl backup run that was passed on to all series.
	Request string `json:"request,omitempty"`
	// ObservedGeneration is the generation of the spec that the series have.
	ObservedGeneration int64 `json:"observedGeneration,omitempty"`
}

// ConditionBackupAccepted is True if the settings of a BackupTarget can be used.
const ConditionBackupAccepted = "Accepted"

// AnnotationBackupAt on a BackupTarget asks for a backup whenever it gets a new value.
const AnnotationBackupAt = "warren.io/backup-at"

// BackupTargetKind describes the kind BackupTarget.
var BackupTargetKind = meta.Define[BackupTargetSpec, BackupTargetStatus](meta.Kind{
	Columns: backupTargetColumns, UserWrites: true,
})

const (
	minBackupBandwidth = meta.Bytes(1 << 10)
	maxKeptBackups     = 1000
)

// Kind implements meta.Spec.
func (*BackupTargetSpec) Kind() string { return "BackupTarget" }

// Default implements meta.Spec.
func (s *BackupTargetSpec) Default() {
	s.Every = cmp.Or(s.Every, meta.Duration(time.Hour))
	s.Keep = cmp.Or(s.Keep, BackupRetention{Last: 3, Hours: 24, Days: 7, Weeks: 4})
}

// Validate implements meta.Spec. It quotes neither the URL nor the names of Secrets, which may be secrets by mistake.
func (s *BackupTargetSpec) Validate(p *meta.Problems, at string) {
	onServer := strings.HasPrefix(s.URL, "s3://") || strings.HasPrefix(s.URL, "sftp://")
	switch why := checkBackupURL(s.URL); {
	case why != "":
		p.Add(at+".url", "%s", why)
	case onServer && meta.CheckName(s.Credentials) != "":
		p.Add(at+".credentials", "is required: the name of a Secret with the login")
	case !onServer && s.Credentials != "":
		p.Add(at+".credentials", "is only for S3 and SFTP")
	}
	if meta.CheckName(s.Passphrase.Secret) != "" || s.Passphrase.Key == "" {
		p.Add(at+".passphrase", "is required: {secret: NAME, key: KEY}, a key of a Secret")
	}
	if why := meta.CheckName(s.Site); s.Site != "" && why != "" {
		p.Add(at+".site", "%s", why)
	}
	if time.Duration(s.Every) < time.Second {
		p.Add(at+".every", "%s: must be at least 1s", s.Every)
	}
	if s.Bandwidth != 0 && s.Bandwidth < minBackupBandwidth {
		p.Add(at+".bandwidth", "is in bytes per second, and at least %s", minBackupBandwidth)
	}
	keep := map[string]int{"last": s.Keep.Last, "hours": s.Keep.Hours, "days": s.Keep.Days, "weeks": s.Keep.Weeks}
	for _, field := range meta.SortedKeys(keep) {
		if n := keep[field]; n < 0 || n > maxKeptBackups {
			p.Add(at+".keep."+field, "%d is out of range; 0 to %d are allowed", n, maxKeptBackups)
		}
	}
	checkNamesOfTarget(p, at+".volumes", s.Volumes)
	checkNamesOfTarget(p, at+".excludeVolumes", s.ExcludeVolumes)
	checkNamesOfTarget(p, at+".excludeHostData", s.ExcludeHostData)
}

func checkNamesOfTarget(p *meta.Problems, at string, names []string) {
	for i, name := range names {
		if why := meta.CheckName(name); why != "" {
			p.Add(at+index(i), "%s", why)
		}
	}
}

// checkBackupURL refuses what is no target at all, and what would show a secret to every user.
// The leader checks the rest.
func checkBackupURL(text string) string {
	if path.IsAbs(text) {
		return ""
	}
	u, err := url.Parse(text)
	if err != nil || u.Hostname() == "" || !slices.Contains([]string{"s3", "sftp", "node"}, u.Scheme) {
		return "must be s3://BUCKET/PREFIX?endpoint=URL, sftp://USER@HOST/PATH, node://NAME, node://NAME/PATH or /PATH"
	}
	query := u.Query()
	_, hasPassword := u.User.Password()
	hasKey := u.User != nil && u.Scheme != "sftp"
	if hasPassword || hasKey || strings.Contains(query.Get("endpoint"), "@") {
		return "contains a login, which every user could read; put it into a Secret, and name that in credentials"
	}
	for key := range query {
		if u.Scheme != "s3" || key != "endpoint" && key != "region" {
			return "has an unknown parameter; only S3 takes any: endpoint and region"
		}
	}
	return ""
}

// References implements meta.Referrer.
func (s *BackupTargetSpec) References() []meta.Key {
	keys := []meta.Key{{Kind: SecretKind.Name, Name: s.Passphrase.Secret}}
	if s.Credentials != "" && s.Credentials != s.Passphrase.Secret {
		keys = append(keys, meta.Key{Kind: SecretKind.Name, Name: s.Credentials})
	}
	return keys
}

// Selects reports whether a volume is backed up, once it has data.
func (s *BackupTargetSpec) Selects(v *Volume) bool {
	names := func(list []string) bool {
		return slices.Contains(list, v.Metadata.Name) || slices.Contains(list, v.Spec.SlotOf)
	}
	if v.Spec.Remote() || v.Spec.PerSlot || names(s.ExcludeVolumes) {
		return false
	}
	return len(s.Volumes) == 0 || names(s.Volumes)
}

var backupTargetColumns = []meta.Column{
	column("STATUS", func(t *BackupTarget, _ time.Time) string {
		return cmp.Or(t.Status.Conditions.Find(ConditionReady).Reason, "New")
	}),
	column("VOLUMES", func(t *BackupTarget, _ time.Time) string {
		return fmt.Sprintf("%d/%d", t.Status.Restorable, t.Status.Volumes)
	}),
	column("EVERY", func(t *BackupTarget, _ time.Time) string { return t.Spec.Every.String() }),
	column("NEWEST", func(t *BackupTarget, now time.Time) string { return Age(t.Status.Time, now) }),
	column("AGE", func(t *BackupTarget, now time.Time) string { return Age(t.Metadata.Created, now) }),
	column("URL", func(t *BackupTarget, _ time.Time) string { return cmp.Or(t.Status.URL, t.Spec.URL) }),
}
