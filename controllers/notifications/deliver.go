package notifications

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

// Webhook is where messages go.
type Webhook struct {
	URL    string
	Format v1.NotificationFormat
	// Key signs messages, and CA has more authorities to trust, in PEM. Both may be nil.
	Key, CA []byte
}

// Message is a message with its origin.
type Message struct {
	v1.QueuedMessage
	Site, Cluster, Notification string
}

// Reasons of the condition Ready.
const (
	idle          = "Idle"
	delivered     = "Delivered"
	unreachable   = "Unreachable"
	rejected      = "Rejected"
	invalidSecret = "InvalidSecret"
)

// deliver sends the first message of the queue, and a test message on request. Only messages are sent that the store has.
func (r *run) deliver() {
	st, m := r.status, r.of.Metadata
	request := m.Annotations[v1.AnnotationTestAt]
	to, settings, err := r.webhook()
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
		r.test(to, request)
	}
	if len(st.Queue) == 0 {
		return
	}
	message, arrived := r.message(st.Queue[0]), false
	p := control.Work[struct{}]{Key: message.ID + settings, Trigger: st.Tested, Run: func(ctx context.Context) (struct{}, error) {
		if arrived { // a new trigger repeats even work that has succeeded
			return struct{}{}, nil
		}
		return struct{}{}, r.Sender.Send(ctx, to, message)
	}}.Want(r.tx)
	if arrived = p.Done(); arrived {
		st.Queue, st.Sent, st.LastSent = st.Queue[1:], st.Sent+1, r.tx.Now().UTC()
	}
	// A link that is down fails in many ways, and none of them is worth a write.
	stillDown := st.Conditions.Find(v1.ConditionReady).Reason == unreachable && st.ObservedGeneration == m.Generation &&
		p.Err != nil && !errors.Is(p.Err, ErrRejected)
	if p.Runs > 0 && !stillDown {
		r.setOutcome(to, p.Err)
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

// webhook returns the webhook, and a text without secrets that changes with it. Errors are about the Secret, and do not quote it.
func (r *run) webhook() (to Webhook, settings string, err error) {
	spec := &r.of.Spec
	to, settings = Webhook{URL: spec.URL, Format: spec.Format}, fmt.Sprint(" ", r.of.Metadata.Generation)
	if spec.Secret == "" {
		return to, settings, nil
	}
	secret, ok := control.Get[v1.Secret](r.tx, spec.Secret)
	if !ok {
		return to, "", errors.New("it does not exist")
	}
	values, err := v1.ValuesOf(secret)
	if err != nil {
		return to, "", err
	}
	address := strings.TrimSpace(string(values["url"]))
	to.URL, to.CA = cmp.Or(to.URL, address), values["ca"]
	_, invalid := v1.ParseWebhookURL(to.URL)
	key, signs := values["key"]
	switch {
	case address != "" && spec.URL != "":
		err = errors.New("it has the key url, and the notification has spec.url; remove one of them")
	case to.URL == "":
		err = errors.New("it has no key url, and the notification has no spec.url")
	case invalid != nil:
		err = fmt.Errorf("url %w", invalid)
	case len(to.CA) > 0 && !x509.NewCertPool().AppendCertsFromPEM(to.CA):
		err = errors.New("ca is not a certificate in PEM")
	case signs:
		to.Key, err = signingKey(key)
	case address == "" && len(to.CA) == 0: // a misspelled key must not lead to unsigned messages
		err = errors.New("it has none of the keys url, key and ca")
	}
	return to, fmt.Sprint(settings, " ", v1.ContentVersion(secret)), err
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
