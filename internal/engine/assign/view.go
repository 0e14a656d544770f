// SPDX-License-Identifier: Apache-2.0

package assign

// A View describes the whole group to every member: where each task runs, where its standby copies are, and their lags
// at the start of the round. Interactive queries are routed by it.
type View struct {
	Hosts []Host
	// Cut reports that the group is so large that the lags, or further fields of Hosts, were omitted.
	Cut bool
}

// A Host is a member in a View.
type Host struct {
	Instance string
	Address  string
	Queries  string
	Rack     string
	Active   []TaskID
	Standby  []Replica
}

// A Replica is a standby copy of a task's state.
type Replica struct {
	Task TaskID
	Lag  int64 // in records; -1 if unknown
}

// An Assignment is the data that the leader sends to a member along with its partitions: the user data of its
// assignment.
type Assignment struct {
	FollowUp bool // see Plan.FollowUp and Plan.Warming
	Warming  bool
	Release  bool // this field and the next four are copied from the member's Share
	Heard    uint64
	Layout   uint64 // 0 if the leader's release does not send it
	Standby  []TaskID
	Warmup   []TaskID
	View     View
}
