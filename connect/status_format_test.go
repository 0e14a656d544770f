// SPDX-License-Identifier: Apache-2.0

package connect

import (
	"encoding/json"
	"testing"

	"github.com/millrace/millrace/internal/kafka/connectstatus"
)

func TestATaskStatusHasAllFieldsOfTheStatusTopic(t *testing.T) {
	for _, finished := range []bool{false, true} {
		stored := connectstatus.Task{
			Connector: "orders", ID: 1, Type: "sink", Class: "file-sink", State: connectstatus.Failed, Worker: "w", Trace: "disk full",
			Restarts: 2, RetryAt: 3, Finished: finished, Resumed: !finished, Records: 4, Rejected: 5,
		}
		want, _ := json.Marshal(stored) // strings, numbers and booleans always encode
		if got, _ := json.Marshal(taskStatusOf(stored)); string(got) != string(want) {
			t.Errorf("taskStatusOf() = %s, want %s", got, want)
		}
	}
}
