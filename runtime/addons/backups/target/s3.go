package target

import (
	"bytes"
	"cmp"
	"context"
	"crypto/md5"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"path"
	"strings"
	"sync"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/s3utils"

	"warren.io/warren/runtime/internal/dial"
)

// bucket is the backend for S3. Each object is one request, so no unfinished multipart upload can stay behind.
type bucket struct {
	core         *minio.Core
	transport    *http.Transport
	name, prefix string // the prefix is empty, or ends with a slash
	credentials  Credentials
	signingKey   func() ([]byte, error)
}

func newBucket(l Location, o Options) (*bucket, error) {
	if err := s3utils.CheckValidBucketName(l.Host); err != nil {
		return nil, err
	}
	c := o.Credentials
	id, secret := c.word(KeyAccessKeyID), c.word(KeySecretAccessKey)
	if id == "" || secret == "" {
		return nil, denied("the credentials need %s and %s, or AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY",
			KeyAccessKeyID, KeySecretAccessKey)
	}
	transport, err := newTransport(newLink(o), c.text(KeyCA))
	if err != nil {
		return nil, err
	}
	scheme, host, _ := strings.Cut(cmp.Or(l.Endpoint, "https://s3.amazonaws.com"), "://")
	core, err := minio.NewCore(host, &minio.Options{
		// Other providers would ask a metadata service, and lend the role of the machine to whoever names a target.
		Creds:      credentials.NewStaticV4(id, secret, c.word(KeySessionToken)),
		Secure:     scheme == "https",
		Region:     l.Region,
		Transport:  expectContinue{transport},
		MaxRetries: 1, // it counts attempts
	})
	prefix := strings.TrimPrefix(l.Path+"/", "/")
	b := &bucket{core: core, transport: transport, name: l.Host, prefix: prefix, credentials: c}
	b.signingKey = sync.OnceValues(b.deriveSigningKey)
	return b, err
}

func newTransport(l *link, authority []byte) (*http.Transport, error) {
	config := &tls.Config{ClientSessionCache: tls.NewLRUClientSessionCache(2)}
	if len(authority) > 0 {
		var ok bool
		if config.RootCAs, ok = dial.Roots(authority); !ok {
			return nil, denied("%s in the credentials has no certificate in PEM format", KeyCA)
		}
	}
	return &http.Transport{
		Proxy: dial.ProxyForRequest,
		DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			c, err := (&net.Dialer{Timeout: l.timeout}).DialContext(ctx, network, address)
			if err != nil {
				return nil, err
			}
			return l.metered(watchedConn{c, &watchdog{conn: c, timeout: l.timeout}}), nil
		},
		TLSClientConfig:       config,
		DisableCompression:    true,
		MaxIdleConnsPerHost:   16,
		IdleConnTimeout:       l.timeout / 2,
		ExpectContinueTimeout: l.timeout / 30,
	}, nil
}

// expectContinue lets a server refuse a large upload before it is sent. Otherwise the server would cut the connection,
// and its reason would be lost.
type expectContinue struct{ next http.RoundTripper }

// RoundTrip implements http.RoundTripper.
func (t expectContinue) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.ContentLength > 128<<10 {
		r = r.Clone(r.Context())
		r.Header.Set("Expect", "100-continue")
	}
	return t.next.RoundTrip(r)
}

// errNotS3 keeps the login page of a network from counting as a stored object, or as an empty bucket.
var errNotS3 = fmt.Errorf("%w: the answer is not from an S3 server; check the endpoint", ErrUnreachable)

func (b *bucket) put(ctx context.Context, name string, data []byte) error {
	sum := md5.Sum(data) // the one checksum that all servers verify, and that buckets with object locks demand
	body := &borrowedReader{rest: data}
	defer body.release()
	info, err := b.core.PutObject(ctx, b.name, b.prefix+name, body, int64(len(data)),
		base64.StdEncoding.EncodeToString(sum[:]), "", minio.PutObjectOptions{DisableContentSha256: true})
	err = b.explainFor("s3:PutObject", err)
	if err == nil && info.ETag == "" || errors.Is(err, ErrNotFound) {
		return errNotS3
	}
	return err
}

// borrowedReader reads the memory of a caller. net/http may go on reading after a request has failed.
type borrowedReader struct {
	mu   sync.Mutex
	rest []byte
}

func (r *borrowedReader) Read(p []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	n, err := bytes.NewReader(r.rest).Read(p)
	r.rest = r.rest[n:]
	return n, err
}

func (r *borrowedReader) release() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.rest = nil
}

func (b *bucket) get(ctx context.Context, name string, offset, length int64) ([]byte, error) {
	return b.getVersion(ctx, name, "", offset, length)
}

// getVersion reads the current version if the ID is empty.
func (b *bucket) getVersion(ctx context.Context, name, id string, offset, length int64) ([]byte, error) {
	options := minio.GetObjectOptions{VersionID: id}
	if length != All {
		options.Set("Range", fmt.Sprintf("bytes=%d-%d", offset, offset+max(length, 1)-1))
	} else if offset > 0 {
		options.Set("Range", fmt.Sprintf("bytes=%d-", offset))
	}
	body, info, header, err := b.core.GetObject(ctx, b.name, b.prefix+name, options)
	if minio.ToErrorResponse(err).StatusCode == http.StatusRequestedRangeNotSatisfiable {
		return nil, nil
	}
	if err != nil && id != "" {
		return nil, b.explainFor("s3:GetObjectVersion", err)
	}
	if err != nil {
		return nil, b.explainFor("s3:GetObject", err)
	}
	defer body.Close()
	if header.Get("Content-Range") == "" { // a server or a proxy may ignore the range
		if _, err := io.CopyN(io.Discard, body, offset); err != nil && !errors.Is(err, io.EOF) {
			return nil, interrupted(err)
		}
	}
	if length == All {
		length = MaxSize + 1
	}
	expected := min(max(info.Size, 0), length)
	if expected > MaxSize {
		return nil, errTooLarge
	}
	data := bytes.NewBuffer(make([]byte, 0, expected+bytes.MinRead))
	if _, err := data.ReadFrom(io.LimitReader(body, length)); err != nil {
		return nil, interrupted(err)
	}
	if data.Len() > MaxSize {
		return nil, errTooLarge
	}
	return data.Bytes(), nil
}

func (b *bucket) list(ctx context.Context, folder, cursor string) (page []Object, more []string, err error) {
	prefix := strings.TrimPrefix(path.Join(b.prefix, folder)+"/", "/")
	var result minio.ListBucketV2Result
	done := make(chan error, 1)
	go func() { // the only call that can repeat a single page takes no context; the watchdog ends it
		var err error
		result, err = b.core.ListObjectsV2(b.name, prefix, "", cursor, "", 0)
		done <- err
	}()
	select {
	case err = <-done:
	case <-ctx.Done():
		return nil, nil, ctx.Err()
	}
	if err != nil {
		return nil, nil, b.explainFor("s3:ListBucket", err)
	}
	if result.Name == "" {
		return nil, nil, errNotS3
	}
	for _, o := range result.Contents {
		if strings.HasPrefix(o.Key, prefix) {
			page = append(page, b.objectOf(o))
		}
	}
	if result.IsTruncated {
		more = []string{result.NextContinuationToken}
	}
	return page, more, nil
}

func (b *bucket) objectOf(o minio.ObjectInfo) Object {
	cold := o.StorageClass == "GLACIER" || o.StorageClass == "DEEP_ARCHIVE"
	return Object{Name: o.Key[len(b.prefix):], Size: o.Size, Modified: o.LastModified, Cold: cold}
}

func (b *bucket) remove(ctx context.Context, name string) error {
	return b.explainFor("s3:DeleteObject", b.core.RemoveObject(ctx, b.name, b.prefix+name, minio.RemoveObjectOptions{}))
}

func (b *bucket) Close() error {
	b.transport.CloseIdleConnections()
	return nil
}

// explain gives an error of the library its kind, and a way out.
func (b *bucket) explain(err error) error {
	var answer minio.ErrorResponse
	var request *url.Error
	var certificate *tls.CertificateVerificationError
	switch {
	case err == nil:
		return nil
	case errors.As(err, &answer):
		return b.explainAnswer(answer)
	case errors.As(err, new(x509.UnknownAuthorityError)):
		return denied("the server's certificate is from an unknown authority; add that to the credentials, as %s", KeyCA)
	case errors.As(err, &certificate):
		return denied("%v", certificate)
	case errors.Is(err, http.ErrSchemeMismatch):
		return fmt.Errorf("%w: it does not use TLS; write its endpoint with http://", ErrUnreachable)
	case errors.As(err, &request):
		return interrupted(request.Err)
	}
	return interrupted(err)
}

func (b *bucket) explainAnswer(a minio.ErrorResponse) error {
	fromS3 := a.XMLName.Local != "" || a.RequestID != ""
	if a.StatusCode == http.StatusNotFound && !fromS3 { // the library makes NoSuchKey of any web server's 404
		return transientError{errNotS3}
	}
	said := strings.Join(strings.Fields(b.credentials.redact(a.Code+": "+a.Message)), " ")
	said = fmt.Sprintf("the server says %.200q", said)
	full := fmt.Errorf("%w (%s)", errNoRoom, said)
	throttled := transientError{fmt.Errorf("%w: %s", ErrThrottled, said)}
	switch a.Code {
	case "NoSuchKey", "NoSuchVersion":
		return ErrNotFound
	case "NoSuchBucket":
		return fmt.Errorf("%w: there is no bucket %s; create it, or correct the URL", ErrUnreachable, b.name)
	case "InvalidObjectState":
		return ErrArchived
	case "QuotaExceeded", "XMinioAdminBucketQuotaExceeded":
		return full
	case "SlowDown", "SlowDownRead", "SlowDownWrite", "Throttling", "RequestLimitExceeded":
		return throttled
	case "RequestTimeTooSkewed":
		return denied("the clock of this machine differs too much from the server's; set it")
	case "AuthorizationHeaderMalformed", "InvalidRegion", "PermanentRedirect":
		return denied("%s; check that the URL has region=%.40s", said, cmp.Or(a.Region, "NAME"))
	case "ExpiredToken", "InvalidToken", "InvalidAccessKeyId", "SignatureDoesNotMatch":
		return denied("%s; check the credentials", said)
	case "RequestTimeout", "BadDigest", "IncompleteBody", "OperationAborted":
		return interrupted(errors.New(said))
	}
	message := strings.ToLower(a.Message) // Backblaze B2 reports all of its caps as AccessDenied
	switch status := a.StatusCode; {
	case strings.Contains(message, "storage cap exceeded"):
		return fmt.Errorf("%w; pruned backups count until a lifecycle rule deletes their versions", full)
	case strings.Contains(message, "cap exceeded"): // on the downloads or requests of a day, so no retry helps
		return fmt.Errorf("%w: %s", ErrThrottled, said)
	case status == http.StatusInsufficientStorage:
		return full
	case status == http.StatusTooManyRequests:
		return throttled
	case status == http.StatusUnauthorized, status == http.StatusForbidden:
		return denied("%s; check the credentials, and what they may do in the bucket", said)
	case status == http.StatusInternalServerError: // all that some servers say when they are full
		return transientError{fmt.Errorf("%s; check its log and its free space", said)}
	case status > http.StatusNotImplemented, status == http.StatusRequestTimeout:
		return interrupted(errors.New(said))
	}
	return errors.New(said)
}
