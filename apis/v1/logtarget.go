package v1

import (
	"cmp"
	"fmt"
	"net/url"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
)

// LogTarget makes each node send the logs of its tasks to a receiver, by OTLP/HTTP or syslog.
type LogTarget = meta.Resource[LogTargetSpec, LogTargetStatus]

// LogTargetSpec says which logs are sent, where to, and how much.
type LogTargetSpec struct {
	// URL is https://HOST:PORT/PATH or http://HOST:PORT/PATH for OTLP, where the default path is /v1/logs. For syslog it
	// is syslog+tls://HOST:PORT, syslog+tcp://HOST:PORT or syslog+udp://HOST:PORT.
	URL string `json:"url"`
	// Credentials is the name of a Secret. For TLS it may have the keys ca, tls.crt and tls.key. For OTLP it may have
	// token, or username and password, and headers with a NAME: VALUE on each line.
	Credentials string `json:"credentials,omitempty"`
	// Site names this cluster in each record, like shop-12.
	Site string `json:"site"`
	// Include are the workloads whose logs are sent, like service/web, job/migrate or cronjob/report. A * in a name
	// stands for any text. Default: all.
	Include []string `json:"include,omitempty"`
	// Exclude are workloads whose logs are not sent, even if they are included.
	Exclude []string `json:"exclude,omitempty"`
	// Audit makes each manager send its audit log, too.
	Audit bool `json:"audit,omitempty"`
	// DailyBudget is how many bytes each node may exchange with the receiver in a day. Lines beyond it are dropped and
	// counted, those of the noisiest workload first. Default 100Mi.
	DailyBudget meta.Bytes `json:"dailyBudget,omitempty"`
}

// LogTargetStatus is written by the leader. The details are in the target's LogShippers.
type LogTargetStatus struct {
	// Nodes is the number of nodes that are to send logs.
	Nodes int `json:"nodes,omitempty"`
	// Shipping is how many of them are up, and report no failure to send.
	Shipping int `json:"shipping,omitempty"`
	// Lines is the sum of what the present nodes have last reported.
	Lines LogCounts `json:"lines,omitzero"`
	// Conditions: Accepted is False if the settings cannot be used. Ready is False if a node fails to send lines, or
	// drops some.
	Conditions meta.Conditions `json:"conditions,omitempty"`
	// ObservedGeneration is the generation of the spec that this status is about.
	ObservedGeneration int64 `json:"observedGeneration,omitempty"`
}

// ConditionLogTargetAccepted is True if the settings of a LogTarget can be used.
const ConditionLogTargetAccepted = "Accepted"

// LogTargetKind describes the kind LogTarget.
var LogTargetKind = meta.Define[LogTargetSpec, LogTargetStatus](meta.Kind{Columns: logTargetColumns, UserWrites: true})

const (
	defaultLogBudget = meta.Bytes(100 << 20)
	minLogBudget     = meta.Bytes(64 << 10)
)

// Kind implements meta.Spec.
func (*LogTargetSpec) Kind() string { return "LogTarget" }

// Default implements meta.Spec.
func (s *LogTargetSpec) Default() { s.DailyBudget = cmp.Or(s.DailyBudget, defaultLogBudget) }

// Validate implements meta.Spec. It quotes neither the URL nor the name of the Secret, which may be secrets by mistake.
func (s *LogTargetSpec) Validate(p *meta.Problems, at string) {
	if why := checkLogURL(s.URL); why != "" {
		p.Add(at+".url", "%s", why)
	}
	switch {
	case s.Credentials == "":
	case meta.CheckName(s.Credentials) != "":
		p.Add(at+".credentials", "is not the name of a Secret")
	case strings.HasPrefix(s.URL, "syslog+tcp:"), strings.HasPrefix(s.URL, "syslog+udp:"):
		p.Add(at+".credentials", "plain syslog has no login; use syslog+tls://HOST:PORT")
	}
	if s.Site == "" {
		p.Add(at+".site", "is required: the name of this cluster in each record, like shop-12")
	} else if why := meta.CheckName(s.Site); why != "" {
		p.Add(at+".site", "%s", why)
	}
	checkWorkloadPatterns(p, at+".include", s.Include)
	checkWorkloadPatterns(p, at+".exclude", s.Exclude)
	if s.DailyBudget < minLogBudget {
		p.Add(at+".dailyBudget", "is in bytes, and at least %s; write it like 100Mi", minLogBudget)
	}
}

func checkLogURL(text string) string {
	schemes := []string{"https", "http", "syslog+tls", "syslog+tcp", "syslog+udp"}
	u, err := url.Parse(text)
	if err != nil || u.Hostname() == "" || !slices.Contains(schemes, u.Scheme) {
		return "must be https://HOST:PORT/PATH or http://HOST:PORT/PATH for OTLP, " +
			"or syslog+tls://HOST:PORT, syslog+tcp://HOST:PORT or syslog+udp://HOST:PORT"
	}
	if port, err := strconv.ParseUint(cmp.Or(u.Port(), "1"), 10, 16); err != nil || port == 0 {
		return "has a port that is out of range; 1 to 65535 are allowed"
	}
	if u.User != nil {
		return "contains a login, which every user could read; put it into a Secret, and name that in credentials"
	}
	if strings.HasPrefix(u.Scheme, "syslog") && u.RequestURI() != "/" {
		return "has a path or parameters, which syslog does not take"
	}
	return ""
}

func checkWorkloadPatterns(p *meta.Problems, at string, patterns []string) {
	for i, pattern := range patterns {
		kind, name, _ := strings.Cut(pattern, "/")
		isName := meta.CheckName(strings.ReplaceAll(name, "*", "x")) == ""
		if !isName || !slices.Contains([]string{"service", "job", "cronjob"}, kind) {
			p.Add(at+index(i), "%q must be service/NAME, job/NAME or cronjob/NAME; a * in NAME stands for any text",
				pattern)
		}
	}
}

// References implements meta.Referrer.
func (s *LogTargetSpec) References() []meta.Key {
	if s.Credentials == "" {
		return nil
	}
	return []meta.Key{{Kind: SecretKind.Name, Name: s.Credentials}}
}

// Selects reports whether the logs of a Service, Job or CronJob are sent. The runs of a CronJob count as that CronJob.
// An unknown workload, the zero key, is selected only if all are.
func (s *LogTargetSpec) Selects(workload meta.Key) bool {
	if workload == (meta.Key{}) {
		return len(s.Include)+len(s.Exclude) == 0
	}
	matches := func(pattern string) bool {
		ok, _ := path.Match(pattern, strings.ToLower(workload.Kind)+"/"+workload.Name) // validated
		return ok
	}
	isIncluded := len(s.Include) == 0 || slices.ContainsFunc(s.Include, matches)
	return isIncluded && !slices.ContainsFunc(s.Exclude, matches)
}

var logTargetColumns = []meta.Column{
	column("STATUS", func(t *LogTarget, _ time.Time) string {
		return cmp.Or(t.Status.Conditions.Find(ConditionReady).Reason, "New")
	}),
	column("NODES", func(t *LogTarget, _ time.Time) string {
		return fmt.Sprintf("%d/%d", t.Status.Shipping, t.Status.Nodes)
	}),
	column("SENT", func(t *LogTarget, _ time.Time) string { return fmt.Sprint(t.Status.Lines.Sent) }),
	column("WAITING", func(t *LogTarget, _ time.Time) string { return fmt.Sprint(t.Status.Lines.Waiting) }),
	column("DROPPED", func(t *LogTarget, _ time.Time) string { return t.Status.Lines.droppedCell() }),
	column("AGE", func(t *LogTarget, now time.Time) string { return Age(t.Metadata.Created, now) }),
	column("URL", func(t *LogTarget, _ time.Time) string { return t.Spec.URL }),
}
