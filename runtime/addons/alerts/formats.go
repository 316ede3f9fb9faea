package alerts

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/addons/alerts"
)

// payload has the form that Standard Webhooks recommends.
type payload struct {
	Type      string    `json:"type"`
	Timestamp time.Time `json:"timestamp"`
	Data      data      `json:"data"`
}

type data struct {
	Site         string  `json:"site"`
	Cluster      string  `json:"cluster"`
	Notification string  `json:"notification"`
	Failing      int     `json:"failing"`
	Dropped      int     `json:"dropped"`
	Alerts       []alert `json:"alerts"`
}

type alert struct {
	v1.Alert
	Logs []string `json:"logs,omitempty"`
}

// slackMessage is what an incoming webhook of Slack takes.
type slackMessage struct {
	Text        string `json:"text"`
	Markdown    bool   `json:"mrkdwn"`
	UnfurlLinks bool   `json:"unfurl_links"`
	UnfurlMedia bool   `json:"unfurl_media"`
}

// encode returns the body of a request.
func encode(format v1.NotificationFormat, m alerts.Message) (body []byte) {
	if format == v1.FormatSlack {
		body, _ = json.Marshal(slackMessage{Text: slackText.Replace(text(fitLogs(m)))}) // cannot fail
		return body
	}
	p := payload{Type: "warren.alerts", Timestamp: m.Time, Data: data{
		Site: m.Site, Cluster: m.Cluster, Notification: m.Notification,
		Failing: m.Failing, Dropped: m.Dropped, Alerts: []alert{},
	}}
	if m.Heartbeat {
		p.Type = "warren.heartbeat"
	}
	for i, a := range m.Alerts {
		a.About = a.About.Unwrap()
		p.Data.Alerts = append(p.Data.Alerts, alert{Alert: a, Logs: m.Logs[i]})
	}
	body, _ = json.Marshal(p)
	return body
}

// slackText keeps text from becoming a link with another label, or a mention of everybody. Slack needs only the first three; Mattermost and
// others that take its format also know mentions without brackets, which a word joiner breaks.
var slackText = strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;", "@", "@\u2060", "](", "]\u2060(")

const (
	// maxSlackText is where Slack truncates a message without an error.
	maxSlackText = 40000
	logPrefix    = "\n    | "
)

// fitLogs drops the oldest lines of logs that would push alerts beyond maxSlackText. Each log gets an equal share.
func fitLogs(m alerts.Message) alerts.Message {
	logs := m.Logs
	m.Logs = map[int][]string{}
	room := maxSlackText - len(slackText.Replace(text(m)))
	for alert, lines := range logs {
		share := room / len(logs)
		for i, line := range slices.Backward(lines) {
			share -= len(logPrefix) + len(slackText.Replace(line))
			if share < 0 {
				break
			}
			m.Logs[alert] = lines[i:]
		}
	}
	return m
}

// text returns a message for people, with one line for each alert. These have their time, since a message may arrive days later.
func text(m alerts.Message) string {
	var b strings.Builder
	switch m.Failing {
	case 0:
		fmt.Fprintf(&b, "%s: nothing is failing", m.Site)
	default:
		fmt.Fprintf(&b, "%s: %d failing", m.Site, m.Failing)
	}
	if m.Heartbeat {
		b.WriteString(" (heartbeat)")
	}
	if m.Dropped > 0 {
		fmt.Fprintf(&b, "\nalerts that were dropped because the queue was full: %d", m.Dropped)
	}
	words := map[v1.AlertType]string{v1.AlertFailure: "FAILED", v1.AlertRecovery: "recovered", v1.AlertTest: "test"}
	for i, a := range m.Alerts {
		word, about := words[a.Type], a.About.Unwrap()
		if a.Type == v1.AlertRecovery && a.Reason == alerts.ReasonDeleted {
			word = "deleted"
		}
		fmt.Fprintf(&b, "\n%s %s/%s, %s: %s", word, strings.ToLower(about.Kind), about.Name,
			a.Time.Format("Jan 2 15:04 MST"), a.Message)
		for _, line := range m.Logs[i] {
			b.WriteString(logPrefix + line)
		}
	}
	return b.String()
}
