// SPDX-License-Identifier: Apache-2.0

package vectors

// With the default retention Kafka Streams loses windows that close during a pause, and
// its Suppress takes the last ms of sliding windows and sessions for one after their end.
// What comes out when a window closes is its last update: wait ms after its end. So the
// vectors of these topologies are held against the updates of the same table.
var lastUpdates = map[string]struct {
	table func(params) goldenTopology
	wait  int64
}{
	"final_tumbling_default_retention": {timeWindows(tumbling10, reduceTime), 5},
	"final_hopping_default_retention":  {timeWindows(hopping(4), reduceTime), 5},
	"suppress_close_sliding":           {timeWindows(final10, reduceTime), 5 + 1},
	"suppress_close_session":           {sessions(session5(5), reduceSession), 5 + 5 + 1},
}

// lastOf gives the last update of each window that closes.
func lastOf(updates []vectorOutput, wait int64) []vectorOutput {
	type place struct {
		key any
		in  vectorWindow
	}
	open, out, now := map[place]vectorOutput{}, []vectorOutput{}, int64(0)
	for i, u := range updates {
		now = max(now, u.TS)
		if open[place{u.Key, *u.Window}] = u; u.Value == nil {
			delete(open, place{u.Key, *u.Window})
		}
		if i+1 < len(updates) && updates[i+1].AfterStep == u.AfterStep {
			continue
		}
		for p, last := range open {
			if p.in.End+wait <= now {
				last.AfterStep = u.AfterStep
				out = append(out, last)
				delete(open, p)
			}
		}
	}
	return out
}

// withoutIdle leaves out deletions of rows that were not there: Kafka Streams sends one for
// each change that a filter without a store lets nothing of through.
func withoutIdle(outs []vectorOutput) []vectorOutput {
	type row struct{ topic, key any }
	there, kept := map[row]bool{}, []vectorOutput{}
	for _, o := range outs {
		at := row{o.Topic, o.Key}
		if there[at] || o.Value != nil {
			kept = append(kept, o)
		}
		there[at] = o.Value != nil
	}
	return kept
}
