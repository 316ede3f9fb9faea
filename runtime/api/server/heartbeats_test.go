package server

import (
	"crypto/x509"
	"io"
	"testing"
	"time"

	"google.golang.org/grpc"

	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/api/access"
	"warren.io/warren/runtime/pki"
)

// expiringStream has two heartbeats. The certificate expires between them.
type expiringStream struct {
	grpc.ServerStream
	cert    *x509.Certificate
	answers int
}

func (s *expiringStream) Recv() (*rpc.HeartbeatRequest, error) {
	if s.answers == 2 {
		return nil, io.EOF
	}
	return &rpc.HeartbeatRequest{}, nil
}

func (s *expiringStream) Send(*rpc.HeartbeatResponse) error {
	s.answers++
	s.cert.NotAfter = pki.Now().Add(-time.Hour)
	return nil
}

func TestHeartbeatTellsOfExpiredCertificate(t *testing.T) {
	stream := &expiringStream{cert: &x509.Certificate{NotAfter: pki.Now().Add(time.Hour)}}
	worker := access.Caller{Name: "w1", Role: v1.RoleWorker, Cert: stream.cert}
	err := answerHeartbeats(stream, fakeMembers{heard: make(chan string, 2)}, worker)
	if stream.answers != 1 || !pki.IsRefusedAsExpired(err) {
		t.Errorf("%d answers, then %v; want one, then a refusal of the expired certificate", stream.answers, err)
	}
}
