// SPDX-License-Identifier: Apache-2.0

package plan

// Rows describes how to extract the record key from a row in a store's changelog, so that a rescale can move rows to
// other partitions without running the program. The zero value fits a store whose keys are the record keys.
type Rows struct {
	// Format is the layout of keys and values; "": the standard layout for the kind of store.
	Format RowFormat `json:"format,omitempty"`
	// Suffix is the number of window bytes at the end of an encoded record key.
	Suffix int `json:"suffix,omitempty"`
	// OwnKeys is true if the program chooses the store's keys, which may then differ from the record keys.
	OwnKeys bool `json:"ownKeys,omitempty"`
	// Sent is the name under which a task commits the time up to which it has emitted closed windows; "": results are
	// not emitted on window close.
	Sent string `json:"sent,omitempty"`
	// A row is obsolete once the time named by Sent is DoneAfter ms past the time in the row's key; 0: unknown.
	DoneAfter int64 `json:"doneAfter,omitempty"`
	// Slices is set for the format SliceRows.
	Slices *Slices `json:"slices,omitempty"`
	// Foreign is set for the subscription store of a foreign-key join.
	Foreign *Foreign `json:"foreign,omitempty"`
}

// Slices describes the windows of a store whose rows may be slices: spans of time that several windows share.
// The store's operator has the same name as the store.
type Slices struct {
	SizeMs    int64 `json:"sizeMs"` // with the last ms of a sliding window
	AdvanceMs int64 `json:"advanceMs"`
	KeptMs    int64 `json:"keptMs"`            // how long after its start a window expires
	Sliding   bool  `json:"sliding,omitempty"` // a window exists only if it has a row of its own
}

// Foreign names the topics of a foreign-key join.
type Foreign struct {
	Subscriptions string `json:"subscriptions"`
	Answers       string `json:"answers"`
	Suffix        int    `json:"suffix,omitempty"` // like Rows.Suffix, for the left table's keys
}

// A RowFormat is one of the formats of docs/reference/store.md. Package rescale reads each of them.
type RowFormat string

// The formats. The first four are the kinds of stores.
const (
	KeyValueRows     RowFormat = "keyvalue"
	WindowRows       RowFormat = "window"
	SessionRows      RowFormat = "session"
	ListRows         RowFormat = "list"
	SliceRows        RowFormat = "slices"
	HeldRows         RowFormat = "held"
	CountRows        RowFormat = "counts"
	ExpiryRows       RowFormat = "expiry"
	UnmatchedRows    RowFormat = "unmatched"
	WaitingRows      RowFormat = "waiting"
	RetryRows        RowFormat = "retries"
	ThrottleRows     RowFormat = "throttle"
	DuplicateRows    RowFormat = "duplicates"
	SubscriptionRows RowFormat = "subscriptions"
	PatternRows      RowFormat = "pattern"
	TimerRows        RowFormat = "timers"
)

// The names of the next two topics end like the names of other internal topics, so that topic patterns and application
// resets of all releases treat them as internal.

// LayoutTopic names the topic in which an application describes its topics and stores.
func LayoutTopic(app string) string { return app + "-millrace.layout-changelog" }

// BacklogTopic names the topic that holds the records that were still unread when an input topic got more partitions.
func BacklogTopic(app, input string) string { return app + "-" + input + ".backlog-repartition" }

// RescaleTopic names the journal of a rescale. While it exists, the application does not start.
func RescaleTopic(app string) string { return app + "-millrace.rescale" }
