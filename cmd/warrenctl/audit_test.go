package warrenctl

import (
	"context"
	"time"

	"warren.io/warren/apis/rpc"
	"warren.io/warren/cmd/warrenctl/internal/ctltest"
)

// someAudit is what three people did.
func someAudit(ctx context.Context, q rpc.AuditQuery, emit func(rpc.Change) error) error {
	all := []rpc.Change{
		{Time: ctltest.Noon.Add(-time.Hour), Author: "user root", Revision: 7, Verb: "created", Key: "Service/web"},
		{Time: ctltest.Noon.Add(-time.Minute), Author: "key anna", Revision: 9, Verb: "changed", Key: "Service/web",
			Fields: []string{"spec.env[PASSWORD]", "spec.replicas"}},
		{Time: ctltest.Noon, Author: "manifests /etc/warren", Verb: "deleted", Key: "Task/web-1-1"},
	}
	if q.Key != "" {
		kept := all[:0]
		for _, c := range all {
			if c.Key == q.Key {
				kept = append(kept, c)
			}
		}
		all = kept
	}
	if q.Tail >= 0 {
		all = all[max(0, len(all)-q.Tail):]
	}
	for _, c := range all {
		if err := emit(c); err != nil {
			return err
		}
	}
	if q.Follow {
		<-ctx.Done()
	}
	return nil
}
