package v1

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"
	"unicode"

	"warren.io/warren/apis/meta"
)

// Notification posts the failures and recoveries of the cluster to a webhook.
type Notification = meta.Resource[NotificationSpec, NotificationStatus]

// NotificationSpec says what to post, and where.
type NotificationSpec struct {
	// Site names this cluster in messages, like shop-12.
	Site string `json:"site"`
	// URL is the address of the webhook, such as https://ops.example.org/hooks/warren. It is hidden from viewers and
	// technicians, but not encrypted. A URL that is a password, like Slack's, is better kept in the Secret.
	URL string `json:"url,omitempty"`
	// Secret is the name of a Secret with any of these keys: url; heartbeat, the address for heartbeats; key, to
	// sign messages; and ca, for a server with a private certificate authority.
	Secret string `json:"secret,omitempty"`
	// Format is JSON or Slack. Default JSON, which follows Standard Webhooks.
	Format NotificationFormat `json:"format,omitempty"`
	// Topics are the classes of failures to report: any of Source, Rollout, Node, Backup, Disk, Certificate, Job,
	// Service, Ingress, Volume, Upgrade, Logs and Custom. Default: all.
	Topics []Topic `json:"topics,omitempty"`
	// Delay is how long a failure or a recovery must last before it is posted. Whatever happens in that time goes into the same message. Default
	// 30s.
	Delay meta.Duration `json:"delay,omitempty"`
	// Heartbeat is a periodic sign of life, so that a dead man's switch notices a site that cannot post.
	Heartbeat NotificationHeartbeat `json:"heartbeat,omitzero"`
	// LogLines is how many of its last log lines are sent with the failure of a service, a revision or a job, up to 50.
	// Default: none, because logs may contain private data.
	LogLines int `json:"logLines,omitempty"`
}

// NotificationHeartbeat says how often a sign of life is sent, and where.
type NotificationHeartbeat struct {
	// Every is the time between two heartbeats, from 1s to 24h.
	Every meta.Duration `json:"every,omitempty"`
	// URL is requested with GET for each heartbeat. It is hidden like spec.url, and can be in the key heartbeat of the
	// Secret instead. Without either, heartbeats are posted to the webhook.
	URL string `json:"url,omitempty"`
}

// NotificationFormat is the format of messages.
type NotificationFormat string

// The values of NotificationFormat.
const (
	FormatJSON  NotificationFormat = "JSON"
	FormatSlack NotificationFormat = "Slack" // the format of Slack's incoming webhooks
)

// Topic is a class of failures.
type Topic string

// The topics.
const (
	TopicSource  Topic = "Source"  // a git repository, a bundle or the kiosk directory
	TopicRollout Topic = "Rollout" // the update of a service
	TopicNode    Topic = "Node"    // a node that is down
	TopicBackup  Topic = "Backup"  // scheduled backups of the cluster or of a volume
	TopicDisk    Topic = "Disk"    // a full disk of a node or of a volume

	TopicCertificate Topic = "Certificate" // a certificate of an Ingress that cannot be issued or renewed, or that expires soon

	TopicService Topic = "Service" // a service that does not serve
	TopicIngress Topic = "Ingress" // an Ingress or a floating address that does not serve
	TopicVolume  Topic = "Volume"  // a volume that cannot be used
	TopicUpgrade Topic = "Upgrade" // an upgrade of Warren that has failed or is stuck
	TopicLogs    Topic = "Logs"    // logs that do not reach their LogTarget
	TopicCustom  Topic = "Custom"  // an object of a declared kind
)

var topics = []string{string(TopicSource), string(TopicRollout), string(TopicNode), string(TopicBackup), string(TopicDisk),
	string(TopicCertificate), string(TopicJob), string(TopicService), string(TopicIngress), string(TopicVolume),
	string(TopicUpgrade), string(TopicLogs), string(TopicCustom)}

// NotificationStatus is written by the leader.
type NotificationStatus struct {
	// Incidents are the failures that were reported and go on, and those that have ended lately.
	Incidents []Incident `json:"incidents,omitempty"`
	// Queue has the messages that the webhook has not accepted yet, the oldest first.
	Queue []QueuedMessage `json:"queue,omitempty"`
	// Sent counts the messages that the webhook has accepted, and LastSent is when it last did.
	Sent     int64     `json:"sent,omitempty"`
	LastSent time.Time `json:"lastSent,omitzero"`
	// Dropped counts the alerts that a full queue has lost, or that the webhook rejected while it accepted others.
	Dropped int64 `json:"dropped,omitempty"`
	// Tested is the last request of warrenctl notification test that was carried out, and TestError why its message was not accepted.
	Tested    string `json:"tested,omitempty"`
	TestError string `json:"testError,omitempty"`
	// Conditions: Ready is False if the settings cannot be used, or the last message was not accepted. Heartbeat is
	// False while heartbeats fail, and absent otherwise.
	Conditions meta.Conditions `json:"conditions,omitempty"`
	// ObservedGeneration is the generation of the spec that this status is about.
	ObservedGeneration int64 `json:"observedGeneration,omitempty"`
}

// Incident is a failure that was reported.
type Incident struct {
	// Topic and About say what has failed.
	Topic Topic    `json:"topic"`
	About meta.Key `json:"about"`
	// Reason is a word, and Revision the last commit, bundle, revision of a service or offender that was reported, if any.
	Reason   string `json:"reason,omitempty"`
	Revision string `json:"revision,omitempty"`
	// Began is when the failure was first seen, and Ended when its recovery was reported.
	Began time.Time `json:"began,omitzero"`
	Ended time.Time `json:"ended,omitzero"`
	// Relapses is how often the same failure has come back. Each time its recovery has to last longer.
	Relapses int `json:"relapses,omitempty"`
}

// QueuedMessage is one request to a webhook.
type QueuedMessage struct {
	// ID stays the same when the message is sent again.
	ID string `json:"id"`
	// Time is when the last alert was added, and Failing the number of failures that went on then.
	Time    time.Time `json:"time"`
	Failing int       `json:"failing,omitempty"`
	// Dropped is the number of alerts that a full queue has lost since the previous message.
	Dropped int `json:"dropped,omitempty"`
	// Alerts are in the order in which they were reported.
	Alerts []Alert `json:"alerts"`
}

// Alert is a failure or a recovery.
type Alert struct {
	// Type is Failure, Recovery or Test.
	Type AlertType `json:"type"`
	// Time is when it was first seen.
	Time time.Time `json:"time"`
	// Topic and About say what has failed or recovered.
	Topic Topic    `json:"topic,omitempty"`
	About meta.Key `json:"about"`
	// Reason is a word for programs, Message a sentence for people.
	Reason  string `json:"reason"`
	Message string `json:"message"`
	// Revision is the commit, the number of the bundle, or the revision of the service, if any.
	Revision string `json:"revision,omitempty"`
	// Cause is the other object that explains a failure, such as the node of a service that is down.
	Cause meta.Key `json:"cause,omitzero"`
}

// AlertType says what an alert reports.
type AlertType string

// The values of AlertType.
const (
	AlertFailure  AlertType = "Failure"
	AlertRecovery AlertType = "Recovery"
	AlertTest     AlertType = "Test"
)

// AnnotationTestAt of a Notification is when somebody last asked for a test message.
const AnnotationTestAt = "warren.io/test-at"

// ConditionManifestsApplied of a Node is False while the directory of its --manifests cannot be applied. A node has this condition, and
// ConditionBackedUp for its --backup-dir, only after a failure.
const ConditionManifestsApplied = "ManifestsApplied"

// Limits and defaults of a Notification.
const (
	maxSite           = 100
	defaultAlertDelay = meta.Duration(30 * time.Second)
	minAlertDelay     = meta.Duration(time.Second)
	maxAlertDelay     = meta.Duration(time.Hour)
	minAlertHeartbeat = meta.Duration(time.Second)
	maxAlertHeartbeat = meta.Duration(24 * time.Hour)
	maxAlertLogLines  = 50
)

// Kind implements meta.Spec.
func (*NotificationSpec) Kind() string { return "Notification" }

// Default implements meta.Spec.
func (s *NotificationSpec) Default() {
	s.Format, s.Delay = cmp.Or(s.Format, FormatJSON), cmp.Or(s.Delay, defaultAlertDelay)
}

// Validate implements meta.Spec.
func (s *NotificationSpec) Validate(p *meta.Problems, at string) {
	switch {
	case strings.TrimSpace(s.Site) == "":
		p.Add(at+".site", "is required: the name of this cluster in messages, like shop-12")
	case len(s.Site) > maxSite || strings.ContainsFunc(s.Site, unicode.IsControl):
		p.Add(at+".site", "must be one line of at most %d bytes", maxSite)
	}
	if s.URL == "" && s.Secret == "" {
		p.Add(at, "url or secret is required: the address of the webhook, or a Secret that has it in the key url")
	}
	checkPublicURL(p, at+".url", s.URL, "url")
	if why := meta.CheckName(s.Secret); s.Secret != "" && why != "" {
		p.Add(at+".secret", "is not the name of a Secret") // it may be the secret itself
	}
	if s.Format != FormatJSON && s.Format != FormatSlack {
		p.Add(at+".format", "%s", notAllowed(string(s.Format), []string{string(FormatJSON), string(FormatSlack)}))
	}
	for i, t := range s.Topics {
		if !slices.Contains(topics, string(t)) {
			p.Add(at+".topics"+index(i), "%s", notAllowed(string(t), topics))
		}
	}
	if s.Delay < minAlertDelay || s.Delay > maxAlertDelay {
		p.Add(at+".delay", "%s is out of range; %s to %s are allowed", s.Delay, minAlertDelay, maxAlertDelay)
	}
	if s.LogLines < 0 || s.LogLines > maxAlertLogLines {
		p.Add(at+".logLines", "%d is out of range; 0 to %d are allowed", s.LogLines, maxAlertLogLines)
	}
	s.Heartbeat.check(p, at+".heartbeat")
}

func (h NotificationHeartbeat) check(p *meta.Problems, at string) {
	switch {
	case h == NotificationHeartbeat{}:
	case h.Every == 0:
		p.Add(at+".every", "is required: the time between two heartbeats, like 5m")
	case h.Every < minAlertHeartbeat || h.Every > maxAlertHeartbeat:
		p.Add(at+".every", "%s is out of range; %s to %s are allowed", h.Every, minAlertHeartbeat, maxAlertHeartbeat)
	}
	checkPublicURL(p, at+".url", h.URL, "heartbeat")
}

// checkPublicURL checks an optional address that is stored in plain text. secretKey is its place in the Secret.
func checkPublicURL(p *meta.Problems, at, address, secretKey string) {
	switch u, err := ParseWebhookURL(address); {
	case address == "":
	case err != nil:
		p.Add(at, "%v", err)
	case u.User != nil:
		p.Add(at, "contains a login, which would be stored in plain text; "+
			"put the address into the key %s of a Secret, and name that Secret in secret", secretKey)
	}
}

// ParseWebhookURL parses the address of a webhook. The error does not quote it.
func ParseWebhookURL(text string) (*url.URL, error) {
	u, err := url.Parse(text)
	if err != nil || u.Scheme != "https" && u.Scheme != "http" || u.Hostname() == "" {
		return nil, errors.New("is not a supported address; write https://HOST/PATH or http://HOST/PATH")
	}
	return u, nil
}

// References implements meta.Referrer.
func (s *NotificationSpec) References() []meta.Key {
	if s.Secret == "" {
		return nil
	}
	return []meta.Key{{Kind: SecretKind.Name, Name: s.Secret}}
}

// Failing returns the incidents that go on.
func (s *NotificationStatus) Failing() []Incident {
	return slices.DeleteFunc(slices.Clone(s.Incidents), func(x Incident) bool { return !x.Ended.IsZero() })
}

// Queued returns the number of alerts in the queue.
func (s *NotificationStatus) Queued() (n int) {
	for _, m := range s.Queue {
		n += len(m.Alerts)
	}
	return n
}

var notificationColumns = []meta.Column{
	column("SITE", func(n *Notification, _ time.Time) string { return n.Spec.Site }),
	column("FORMAT", func(n *Notification, _ time.Time) string { return string(n.Spec.Format) }),
	column("STATUS", func(n *Notification, _ time.Time) string {
		return cmp.Or(n.Status.Conditions.Find(ConditionReady).Reason, "New")
	}),
	column("FAILING", func(n *Notification, _ time.Time) string { return fmt.Sprint(len(n.Status.Failing())) }),
	column("QUEUED", func(n *Notification, _ time.Time) string { return fmt.Sprint(n.Status.Queued()) }),
	column("LAST SENT", func(n *Notification, now time.Time) string { return Age(n.Status.LastSent, now) }),
	column("AGE", func(n *Notification, now time.Time) string { return Age(n.Metadata.Created, now) }),
	wideColumn("DROPPED", func(n *Notification, _ time.Time) string { return fmt.Sprint(n.Status.Dropped) }),
	wideColumn("MESSAGE", func(n *Notification, _ time.Time) string {
		return cmp.Or(n.Status.Conditions.Find(ConditionReady).Message, "-")
	}),
}
