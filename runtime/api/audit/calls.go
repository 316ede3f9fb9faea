package audit

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/api/access"
	"warren.io/warren/runtime/store"
)

// This file decides what the audit log says about calls of the API. Commits are recorded by why.Recorder.

const (
	maxText        = 256 // characters of a name that the caller has chosen
	repeatInterval = 10 * time.Minute
	requestTimeout = 2 * time.Second // for the first message of a stream that is denied
)

// Auditor records calls.
type Auditor struct {
	// Record, if set, adds the time and the revision to an entry, and this node in place of an empty key.
	Record func(rpc.Change)

	repeats  recent
	refusals quota
}

func (a *Auditor) record(author string, x action) {
	if a.Record == nil {
		return
	}
	entry := rpc.Change{Author: author, Verb: x.verb}
	if x.key != (meta.Key{}) {
		entry.Key = clip(x.key.String(), maxText)
	}
	for _, detail := range x.details {
		if detail != "" {
			entry.Fields = append(entry.Fields, clip(detail, maxText))
		}
	}
	if !x.repeats || a.repeats.isNew(fmt.Sprint(entry), repeatInterval) {
		a.Record(entry)
	}
}

func clip(text string, length int) string { return fmt.Sprintf("%.*s", length, text) }

// ImageChanged records what the client of a registry has done.
func (a *Auditor) ImageChanged(ctx context.Context, verb, name, digest string) {
	a.record(store.Author(ctx), act(verb, image(name), digest))
}

// Call follows one call of gRPC.
type Call struct {
	auditor *Auditor
	caller  access.Caller
	author  string
	method  string
	node    string // to which the call is passed on

	mu      sync.Mutex // a stream may still receive when its handler returns
	request proto.Message
	action  action
}

// Begin returns the Call of a context from access.Caller.Context.
func (a *Auditor) Begin(ctx context.Context, method string) *Call {
	node := strings.Join(metadata.ValueFromIncomingContext(ctx, rpc.NodeHeader), ",")
	return &Call{auditor: a, caller: access.CallerOf(ctx), author: store.Author(ctx), method: method, node: node}
}

// Received takes each message of an authorized call. It records the first before it is carried out, since a call may
// last for days, or end with the process. The calls that managers pass on were recorded by those.
func (c *Call) Received(m proto.Message) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.request != nil || c.caller.IsNode() {
		return
	}
	c.request = m
	if describe := recorded[c.method]; describe != nil {
		c.action = describe(m)
		c.record("asked to ", c.action)
	}
}

// Denied takes the message of a call that is not authorized, so that its refusal can name the object.
func (c *Call) Denied(m proto.Message) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.request = m
}

// DeniedStream is like Denied, and receives the first message itself. It reads nothing from strangers.
func (c *Call) DeniedStream(receive func(proto.Message) error) {
	if !c.caller.User && c.caller.Credential == "" || recorded[c.method] == nil {
		return
	}
	request, err := newRequest(c.method)
	if err != nil {
		return
	}
	received := make(chan error, 1)
	go func() { received <- receive(request) }() // it ends with the call
	select {
	case err := <-received:
		if err == nil {
			c.Denied(request)
		}
	case <-time.After(requestTimeout):
	}
}

func newRequest(method string) (proto.Message, error) {
	name := protoreflect.FullName(strings.ReplaceAll(strings.TrimPrefix(method, "/"), "/", "."))
	found, err := protoregistry.GlobalFiles.FindDescriptorByName(name)
	if err != nil {
		return nil, err
	}
	input, err := protoregistry.GlobalTypes.FindMessageByName(found.(protoreflect.MethodDescriptor).Input().FullName())
	if err != nil {
		return nil, err
	}
	return input.New().Interface(), nil
}

// Sent takes each answer of a stream. Only that of an import names its images.
func (c *Call) Sent(m proto.Message) {
	if r, ok := m.(*rpc.ImportImageResponse); ok && !c.caller.IsNode() {
		for _, i := range r.GetImages() {
			c.record("", act("imported", image(i.GetName()), i.GetDigest()))
		}
	}
}

// End records a refusal or a failure, but not its text, which may quote the request.
// A caller who hangs up has not failed.
func (c *Call) End(ctx context.Context, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case err == nil:
	case c.action.verb != "" && ctx.Err() == nil:
		c.record("failed to ", c.action)
	case errors.Is(err, store.ErrForbidden):
		method := strings.Replace(strings.TrimPrefix(c.method, "/warren.v1."), "/", ".", 1)
		subject := subjectOf(c.request)
		if describe := recorded[c.method]; describe != nil && c.request != nil {
			subject = describe(c.request).key
		}
		c.auditor.Refused(c.caller, method, subject, detailsOf(c.request)...)
	}
}

func (c *Call) record(prefix string, x action) {
	switch {
	case x.verb == "":
		return
	case c.node == "":
	case x.key == meta.Key{}:
		x.key = meta.Key{Kind: v1.NodeKind.Name, Name: c.node}
	default:
		x.details = append(slices.Clip(x.details), "on node "+c.node)
	}
	x.verb = prefix + x.verb
	c.auditor.record(c.author, x)
}
