package alerts

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

func nodeShortOf(all ...v1.Shortage) *v1.Node {
	n := nodeIn(v1.NodeReady, "x")
	n.Status.Shortages = all
	return n
}

func acute(resource v1.SharedResource, offender string) v1.Shortage {
	return v1.Shortage{Resource: resource, Acute: true, Offender: offender, Victims: []string{"db"}, Message: "it was stopped"}
}

// putFor writes objects with their status, and lets a time pass.
func (s *site) putFor(d time.Duration, all ...meta.Object) {
	s.t.Helper()
	for _, o := range all {
		if _, err := s.store.Commit(s.t.Context(), store.Op{Verb: store.Put, Key: o.Key(), Object: o, Guard: store.Any}); err != nil {
			s.t.Fatal(err)
		}
	}
	<-time.After(d)
	synctest.Wait()
}

func TestOffenderIsPostedWithinAMinute(t *testing.T) {
	inSite(t, plain, func(t *testing.T, s *site) {
		s.putFor(45*time.Second, nodeShortOf(acute(v1.SharedMemory, "ads")))
		if len(s.sent) != 1 {
			t.Fatalf("%d messages, want 1", len(s.sent))
		}
		a := s.sent[0].Alerts[0]
		if a.Cause != (meta.Key{Kind: "Service", Name: "ads"}) || !strings.Contains(a.Message, "service/ads") || !strings.HasSuffix(a.Message, " db") {
			t.Errorf("alert = %+v, want the offender ads and the victim db", a)
		}
		s.hears("Failure Node Node/x Shortage")
		for range 30 {
			s.put(nodeShortOf(acute(v1.SharedFiles, "cam")))
			s.put(nodeShortOf(acute(v1.SharedMemory, "")))
			s.put(nodeShortOf(acute(v1.SharedMemory, "ads")))
		}
		s.hears("Failure Node Node/x Shortage") // for cam
	})
}

func TestRoundsOfALeakAreOneIncident(t *testing.T) {
	inSite(t, plain, func(t *testing.T, s *site) {
		task := func(status string) meta.Object {
			return decode(t, "Task", "ads-1-1", `"spec":{"service":"ads","node":"x"},"status":{"phase":"Running",`+status+`}`)
		}
		ads := decode(t, "Service", "ads", `"status":{"desired":1,"updated":1}`)
		for range 10 {
			s.putFor(2*time.Minute, ads, nodeShortOf(acute(v1.SharedMemory, "ads")), task(`"failures":1,"reason":"Evicted"`))
			s.putFor(3*time.Minute, nodeShortOf(), task(`"ready":true`))
		}
		s.hears("Failure Node Node/x Shortage", "Failure Service Service/ads Unavailable")
		s.putFor(10 * time.Minute)
		s.hears("Recovery Node Node/x Recovered", "Recovery Service Service/ads Recovered")
	})
}

func TestDiskThatFills(t *testing.T) {
	inSite(t, plain, func(t *testing.T, s *site) {
		low := v1.Shortage{Resource: v1.SharedDisk, Offender: "cam"}
		full := nodeShortOf(acute(v1.SharedDisk, "cam"))
		full.Status.DiskFull = "0 bytes are free"
		s.putFor(45*time.Second, nodeShortOf(low))
		s.hears("Failure Disk Node/x DiskLow")
		s.putFor(45*time.Second, nodeShortOf(acute(v1.SharedDisk, "cam")))
		s.hears("Failure Disk Node/x Shortage")
		s.put(full)
		s.put(nodeShortOf(low))
		s.put(nodeShortOf(acute(v1.SharedDisk, "cam")))
		s.putFor(24*time.Hour, nodeShortOf(low))
		s.hears()
		s.putFor(45*time.Second, full)
		s.hears("Failure Disk Node/x DiskFull")
		s.put(nodeShortOf())
		s.hears("Recovery Disk Node/x Recovered")
	})
}
