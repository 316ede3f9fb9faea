package logship

import (
	"cmp"
	"strings"

	collectorpb "go.opentelemetry.io/proto/slim/otlp/collector/logs/v1"
	commonpb "go.opentelemetry.io/proto/slim/otlp/common/v1"
	logspb "go.opentelemetry.io/proto/slim/otlp/logs/v1"
	resourcepb "go.opentelemetry.io/proto/slim/otlp/resource/v1"

	v1 "warren.io/warren/apis/v1"
)

// message returns the request for a batch, with one resource for each container.
func (o *otlp) message(batch []logRecord) *collectorpb.ExportLogsServiceRequest {
	request := &collectorpb.ExportLogsServiceRequest{}
	scopes := map[recordSource]*logspb.ScopeLogs{}
	for _, r := range batch {
		scope := scopes[r.Source]
		if scope == nil {
			scope = &logspb.ScopeLogs{}
			scopes[r.Source] = scope
			request.ResourceLogs = append(request.ResourceLogs, &logspb.ResourceLogs{
				Resource: o.resource(r.Source), ScopeLogs: []*logspb.ScopeLogs{scope},
			})
		}
		at := uint64(max(r.Time.UnixNano(), 0))
		record := &logspb.LogRecord{
			TimeUnixNano: at, ObservedTimeUnixNano: at, Body: stringValue(r.Text),
			Attributes: []*commonpb.KeyValue{attribute("log.iostream", r.Stream)},
		}
		if r.Partial {
			record.Attributes = append(record.Attributes, attribute("warren.partial", "true"))
		}
		scope.LogRecords = append(scope.LogRecords, record)
	}
	return request
}

func (o *otlp) resource(s recordSource) *resourcepb.Resource {
	return &resourcepb.Resource{Attributes: []*commonpb.KeyValue{
		attribute("service.namespace", o.Site),
		attribute("service.name", cmp.Or(s.Workload.Name, "unknown_service")),
		attribute("service.instance.id", v1.TaskOf(s.Container)),
		attribute("container.name", s.Container),
		attribute("host.name", o.Node),
		attribute("warren.workload.kind", s.Workload.Kind),
	}}
}

func attribute(key, value string) *commonpb.KeyValue {
	return &commonpb.KeyValue{Key: key, Value: stringValue(value)}
}

// stringValue replaces invalid UTF-8, which protobuf does not allow.
func stringValue(text string) *commonpb.AnyValue {
	return &commonpb.AnyValue{Value: &commonpb.AnyValue_StringValue{StringValue: strings.ToValidUTF8(text, "\uFFFD")}}
}
