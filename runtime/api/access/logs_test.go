package access

import (
	"testing"

	"warren.io/warren/apis/rpc"
)

func TestCallsThatQuoteLogsAreGuardedLikeLogs(t *testing.T) {
	want := calls[rpc.Warren_Logs_FullMethodName]
	for _, method := range []string{
		rpc.Warren_Why_FullMethodName, rpc.TaskLogs_ListLogs_FullMethodName, rpc.TaskLogs_LastLines_FullMethodName,
	} {
		if got := calls[method]; got.role != want.role || got.also != want.also {
			t.Errorf("%s is granted to %+v, want %+v", method, got, want)
		}
	}
}
