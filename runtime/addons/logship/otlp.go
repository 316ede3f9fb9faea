package logship

import (
	"bytes"
	"compress/gzip"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"mime"
	"net"
	"net/http"
	"net/url"
	"time"

	collectorpb "go.opentelemetry.io/proto/slim/otlp/collector/logs/v1"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/internal/dial"
)

const (
	protobufType = "application/x-protobuf"
	maxAnswer    = 16 << 10
	// connectTimeout is needed since net/http goes on connecting when a request has ended.
	connectTimeout = 30 * time.Second
)

// otlp is the exporter for OTLP/HTTP.
type otlp struct {
	exportConfig
	header http.Header
	// transport follows no redirects, which would drop the body or take the login elsewhere.
	transport *http.Transport
	zip       *gzip.Writer
}

func newOTLP(c exportConfig, u *url.URL, secure *tls.Config) (exporter, error) {
	header, err := loginHeaders(c.Credentials)
	if err != nil {
		return nil, err
	}
	header.Set("Content-Type", protobufType)
	header.Set("Content-Encoding", "gzip")
	header.Set("User-Agent", "warren")
	if u.Path == "" || u.Path == "/" {
		u.Path = "/v1/logs"
	}
	c.URL = u.String()
	dialer := net.Dialer{Timeout: connectTimeout, KeepAlive: -1}
	return &otlp{exportConfig: c, header: header, zip: gzip.NewWriter(nil), transport: &http.Transport{
		TLSClientConfig: secure, TLSHandshakeTimeout: connectTimeout,
		IdleConnTimeout: 3 * time.Minute, MaxResponseHeaderBytes: maxAnswer,
		Proxy: dial.ProxyForRequest,
		OnProxyConnectResponse: func(_ context.Context, _ *url.URL, _ *http.Request, answer *http.Response) error {
			if answer.StatusCode != http.StatusOK {
				return errors.New("the proxy answers " + statusText(answer))
			}
			return nil
		},
		DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := dialer.DialContext(ctx, network, address)
			if err != nil {
				return nil, err
			}
			return meteredConn{conn, c.Traffic}, nil
		},
	}}, nil
}

// Size implements Exporter.
func (*otlp) Size(r logRecord) int64 { return int64(len(r.Text)) + 64 }

// Overhead implements Exporter.
func (*otlp) Overhead() int64 { return 1 << 10 }

func (o *otlp) Close() { o.transport.CloseIdleConnections() }

// Export implements Exporter.
func (o *otlp) Export(ctx context.Context, batch []logRecord) exportResult {
	message, err := proto.Marshal(o.message(batch))
	if err != nil {
		return exportResult{Err: err}
	}
	var body bytes.Buffer
	o.zip.Reset(&body)
	_, _ = o.zip.Write(message) // a buffer does not fail
	_ = o.zip.Close()
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, o.URL, &body)
	if err != nil {
		return exportResult{Err: err}
	}
	request.Header = o.header
	answer, err := o.transport.RoundTrip(request)
	if err != nil {
		return failed(ctx, err)
	}
	defer answer.Body.Close()
	content, err := io.ReadAll(io.LimitReader(answer.Body, maxAnswer))
	if err != nil {
		return failed(ctx, err)
	}
	return resultOf(answer, content, len(batch))
}

func statusText(answer *http.Response) string {
	return fmt.Sprint(answer.StatusCode, " ", http.StatusText(answer.StatusCode))
}

// resultOf applies the rules of OTLP to an answer. It departs from them for answers that are not about the records:
// a wrong URL or an expired token must not destroy lines that can wait.
func resultOf(answer *http.Response, content []byte, records int) exportResult {
	failure := func(hint string) exportResult {
		err := errors.New("the receiver answers " + statusText(answer) + hint)
		return exportResult{Err: err, RetryAfter: delay.RetryAfter(answer.Header)}
	}
	switch answer.StatusCode {
	case http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout,
		http.StatusRequestTimeout, http.StatusProxyAuthRequired:
		return failure("")
	case http.StatusUnauthorized, http.StatusForbidden:
		return failure("; check spec.credentials")
	case http.StatusNotFound, http.StatusMethodNotAllowed, http.StatusUnsupportedMediaType:
		return failure("; check spec.url")
	case http.StatusRequestEntityTooLarge:
		if records > 1 {
			return exportResult{TooLarge: true}
		}
		return exportResult{Rejected: records, Detail: statusText(answer)}
	}
	mediaType, _, _ := mime.ParseMediaType(answer.Header.Get("Content-Type"))
	isWebPage := len(content) > 0 && (mediaType == "text/html" || mediaType == "")
	var result exportResult
	switch class := answer.StatusCode / 100; {
	case class == 3:
		return failure("; redirects are not followed, so check spec.url")
	case isWebPage:
		return failure(", but not in OTLP; check spec.url")
	case class == 2:
		var response collectorpb.ExportLogsServiceResponse
		_ = proto.Unmarshal(content, &response) // some receivers answer a full success in JSON
		partial := response.GetPartialSuccess()
		rejected := min(max(partial.GetRejectedLogRecords(), 0), int64(records))
		return exportResult{Rejected: int(rejected), Detail: partial.GetErrorMessage()}
	case answer.StatusCode == http.StatusInternalServerError: // a collector's answer if its pipeline refuses for good
		result = failure("")
	case answer.StatusCode != http.StatusBadRequest && answer.StatusCode != http.StatusUnprocessableEntity:
		return failure("")
	}
	result.Rejected = records
	result.Detail = statusText(answer)
	if reason := status.New(codes.Unknown, "").Proto(); proto.Unmarshal(content, reason) == nil {
		result.Detail += " " + reason.GetMessage()
	}
	return result
}
