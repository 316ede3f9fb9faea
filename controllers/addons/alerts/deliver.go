package alerts

import (
	"bytes"
	"cmp"
	"context"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

// Sender does the slow work.
type Sender interface {
	// Send posts a message once. Its errors have nothing of the webhook's address or key. They wrap ErrRejected if the server does not
	// want the message, and may be marked by control.RetryAfter.
	Send(context.Context, Webhook, Message) error
}

// ErrRejected means that the server works, and does not accept a message.
var ErrRejected = errors.New("the webhook rejected the message")

// ErrServerError means that the server has failed while it handled a message, which may be the cause.
var ErrServerError = errors.New("the webhook answers 500 Internal Server Error")

// Webhook is where messages go.
type Webhook struct {
	URL    string
	Format v1.NotificationFormat
	// Key signs messages, and CA has more authorities to trust, in PEM. Both may be nil.
	Key, CA []byte
	// Ping asks for a GET request without the message, which any dead man's switch understands.
	Ping bool
}

// Message is a message with its origin.
type Message struct {
	v1.QueuedMessage
	Site, Cluster, Notification string
	// Heartbeat marks a sign of life, which has no alerts.
	Heartbeat bool
	// Logs are the last log lines of what has failed, by the index of the alert.
	Logs map[int][]string
}

// settings are what the spec and the Secret say together.
type settings struct {
	webhook      Webhook
	heartbeatURL string // from the Secret
	version      string // changes with the settings, and contains no secret
}

// Reasons of the condition Ready.
const (
	idle          = "Idle"
	delivered     = "Delivered"
	unreachable   = "Unreachable"
	rejected      = "Rejected"
	invalidSecret = "InvalidSecret"
)

// deliver sends the queue, heartbeats, and a test message on request.
func (r *run) deliver() {
	st, m := r.status, r.of.Metadata
	request := m.Annotations[v1.AnnotationTestAt]
	s, err := r.settings()
	if err != nil {
		r.setReady(invalidSecret, fmt.Sprintf("secret %s: %v", r.of.Spec.Secret, err))
		if request != "" && request != st.Tested {
			st.Tested, st.TestError = request, st.Conditions.Find(v1.ConditionReady).Message
		}
		return
	}
	if len(st.Queue) == 0 && (st.ObservedGeneration != m.Generation || st.Conditions.Find(v1.ConditionReady).Reason == invalidSecret) {
		r.setReady(idle, "nothing was sent with these settings yet")
	}
	if request != "" && request != st.Tested {
		r.test(s.webhook, request)
	}
	r.heartbeat(s)
	if len(st.Queue) > 0 {
		r.sendQueue(s)
	}
}

// sendQueue sends the first message of the queue. Only messages are sent that the store has.
func (r *run) sendQueue(s settings) {
	st := r.status
	reason := st.Conditions.Find(v1.ConditionReady).Reason
	trigger := st.Tested
	if reason == rejected && len(st.Queue) > 1 { // news does not wait for the backoff of a rejected message
		trigger += st.Queue[len(st.Queue)-1].ID
	}
	a := r.newAttempt(s.webhook)
	p := control.Work[outcome]{Key: a.first.ID + s.version, Trigger: trigger, Run: a.run}.Want(r.tx)
	a.last = p
	if p.Done() {
		r.dequeue(p.Value)
	}
	// A link that is down fails in many ways, and none of them is worth a write.
	wasDown := reason == unreachable && st.ObservedGeneration == r.of.Metadata.Generation
	stillDown := wasDown && p.Err != nil && !errors.Is(p.Err, ErrRejected)
	if p.Runs > 0 && !stillDown {
		r.setOutcome(s.webhook, p.Err)
	}
}

// test sends a message once, and past the queue: whoever asks for it waits for the answer.
func (r *run) test(to Webhook, request string) {
	now := r.tx.Now().UTC()
	message := r.message(v1.QueuedMessage{ID: r.messageID("test " + request), Time: now, Failing: len(r.status.Failing()), Alerts: []v1.Alert{
		{Type: v1.AlertTest, Time: now, About: r.of.Key(), Reason: "Requested", Message: "this is a test message"},
	}})
	p := control.Work[struct{}]{Key: message.ID, Run: func(ctx context.Context) (struct{}, error) {
		return struct{}{}, control.Permanent(r.Sender.Send(ctx, to, message))
	}}.Want(r.tx)
	if p.Runs == 0 {
		return
	}
	if r.status.Tested, r.status.TestError = request, ""; p.Err != nil {
		r.status.TestError = p.Err.Error()
	}
	r.setOutcome(to, p.Err)
}

func (r *run) message(m v1.QueuedMessage) Message {
	return Message{QueuedMessage: m, Site: r.of.Spec.Site, Cluster: r.cluster, Notification: r.of.Metadata.Name}
}

func (r *run) setOutcome(to Webhook, err error) {
	switch {
	case errors.Is(err, ErrRejected):
		r.setReady(rejected, err.Error())
	case err != nil:
		r.setReady(unreachable, err.Error())
	case to.Key == nil:
		r.setReady(delivered, "the webhook has accepted the last message, which was not signed")
	default:
		r.setReady(delivered, "the webhook has accepted the last message, which was signed")
	}
}

func (r *run) setReady(reason, message string) {
	is := meta.Condition{Type: v1.ConditionReady, Status: meta.True, Reason: reason, Message: message}
	if reason != idle && reason != delivered {
		if is.Status = meta.False; r.of.Status.Conditions.Find(v1.ConditionReady).Reason != reason {
			r.tx.Warn(r.of, reason, "%s", message)
		}
	}
	r.status.Conditions, r.status.ObservedGeneration = r.status.Conditions.With(is, r.tx.Now()), r.of.Metadata.Generation
}

// settings returns the settings. Errors are about the Secret, and do not quote it.
func (r *run) settings() (settings, error) {
	spec := &r.of.Spec
	s := settings{webhook: Webhook{URL: spec.URL, Format: spec.Format}, version: fmt.Sprint(" ", r.of.Metadata.Generation)}
	if spec.Secret == "" {
		return s, nil
	}
	secret, ok := control.Get[v1.Secret](r.tx, spec.Secret)
	if !ok {
		return s, errors.New("it does not exist")
	}
	values, err := v1.ValuesOf(secret)
	if err != nil {
		return s, err
	}
	s.version += fmt.Sprint(" ", v1.ContentVersion(secret))
	s.heartbeatURL = strings.TrimSpace(string(values["heartbeat"]))
	address := strings.TrimSpace(string(values["url"]))
	switch {
	case address != "" && spec.URL != "":
		return s, errors.New("it has the key url, and the notification has spec.url; remove one of them")
	case address == "" && spec.URL == "":
		return s, errors.New("it has no key url, and the notification has no spec.url")
	}
	if s.webhook, err = s.webhook.With(values); err != nil {
		return s, err
	}
	hasAddress := address != "" || s.heartbeatURL != ""
	if !hasAddress && s.webhook.Key == nil && len(s.webhook.CA) == 0 {
		// A misspelled key must not lead to unsigned messages.
		return s, errors.New("it has none of the keys url, heartbeat, key and ca")
	}
	return s, nil
}

// With completes a webhook with the values url, key and ca. Its errors do not quote them.
func (to Webhook) With(values map[string][]byte) (Webhook, error) {
	to.URL = cmp.Or(to.URL, strings.TrimSpace(string(values["url"])))
	to.CA = values["ca"]
	_, err := v1.ParseWebhookURL(to.URL)
	key, signs := values["key"]
	switch {
	case err != nil:
		err = fmt.Errorf("url %w", err)
	case len(to.CA) > 0 && !x509.NewCertPool().AppendCertsFromPEM(to.CA):
		err = errors.New("ca is not a certificate in PEM")
	case signs:
		to.Key, err = signingKey(key)
	}
	return to, err
}

// signingKey returns the bytes of a key: whsec_ and base64 as in Standard Webhooks, or any other text as it is.
func signingKey(text []byte) (key []byte, err error) {
	key = bytes.TrimSpace(text)
	if encoded, ok := strings.CutPrefix(string(key), "whsec_"); ok {
		if key, err = base64.RawStdEncoding.DecodeString(strings.TrimRight(encoded, "=")); err != nil {
			return nil, errors.New("key begins with whsec_, but the rest is not base64")
		}
	}
	if len(key) == 0 {
		return nil, errors.New("key is empty")
	}
	return key, nil
}
