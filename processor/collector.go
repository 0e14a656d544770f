// SPDX-License-Identifier: Apache-2.0

package processor

import (
	"cmp"
	"strconv"

	"github.com/prometheus/client_golang/prometheus"
)

// Collector returns the App's metrics for a Prometheus registry: its state, commits and memory, and the lag, event time,
// stores and dropped records of each task. They are read at scrape time and cost nothing per record. Each metric has
// the application id as the label "app", so several Apps can share a registry.
//
//	registry.MustRegister(app.Collector())
func (a *App) Collector() prometheus.Collector {
	c := &collector{app: a}
	labels := prometheus.Labels{"app": a.engine.Plan().App}
	d := func(name, help string, names ...string) *prometheus.Desc {
		desc := prometheus.NewDesc("millrace_app_"+name, help, names, labels)
		c.all = append(c.all, desc)
		return desc
	}
	c.state = d("state", "1 for the state that the application is in.", "state")
	c.guarantee = d("guarantee", "1 for the processing guarantee: exactly-once or at-least-once.", "guarantee")
	c.paused = d("paused", "1 while the instance is paused.")
	c.tasks = d("tasks", "Tasks of this instance.", "phase")
	c.commits = d("commits_total", "Successful commits.")
	c.commitTime = d("commit_seconds", "Duration of commits, from freezing the write buffers until the offsets are committed.")
	c.restarts = d("restarts_total", "Restarts of tasks after a failure.")
	c.registryFailures = d("registry_failures_total", "Requests to a schema registry that got no response.")
	c.fetchRests = d("fetch_rests_total", "Pauses between fetches that let a steady flow form larger batches.")
	c.moves = d("task_moves_total", "Moves of tasks between workers when the load falls or rises.")
	c.workers = d("workers_in_use", "Workers that have tasks.")
	c.silences = d("silences_total", "Times that writing stopped because the group had not responded for a session timeout.")
	c.watched = d("watched_instances", "Other instances whose crash this one would detect before the session timeout.")
	c.failovers = d("failovers_total", "Crashes of other instances that this one detected before the session timeout.")
	c.lost = d("dropped_tasks_total", "Tasks that ended without a commit because they were reassigned.")
	c.misplaced = d("misplaced_topics_total", "Source topics in which a record was not in the partition of its key.")
	c.stalledTasks = d("stalled_tasks", "Tasks that have input and commit nothing.")
	c.takeOver = d("take_over", "1 for the phase of a take-over from Kafka Streams.", "phase")
	c.takenOver = d("take_over_records_total", "Records that a take-over from Kafka Streams has checked or copied.")
	c.limit = d("memory_limit_bytes", "Config.MemoryLimit.")
	c.lagging = d("memory_lagging_bytes", "Memory of state that is in the changelogs but not yet in the backing stores.")
	c.used = d("memory_bytes", "Memory that counts against the limit, excluding the caches of the state backend.", "kind")
	c.stops = d("memory_stops_total", "Times that backpressure paused processing until a commit had freed memory.")
	c.scans = d("query_scans", "Open query scans.")
	c.oldestScan = d("query_scan_oldest_seconds", "Age of the oldest open query scan.")
	c.watches = d("query_watches", "Open query watches.")
	c.watchesBehind = d("query_watches_behind", "Watches that have fallen behind, and read a changelog by themselves.")
	c.demanded = d("query_commits_total", "Early commits triggered by queries.")
	c.copiedTasks = d("snapshot_tasks_total", "Tasks whose state was copied by snapshots.")
	c.copiedBytes = d("snapshot_bytes_total", "Bytes of files that snapshots have fetched.")
	c.stepTime = d("step_seconds", "Time spent in an operator, excluding downstream operators; estimated from a sample.", "step")
	c.topology = d("task_topology", "1 for the topology that the task belongs to, if AddTopology has named it.", "task", "topology")
	c.records = d("task_records_total", "Records processed since the task was assigned.", "task")
	c.dropped = d("task_dropped_records_total", "Records dropped by an operator or skipped by an error policy.", "task", "step", "reason")
	c.stepWatermark = d("task_watermark_ms", "Event time, in ms since the Unix epoch, of an operator that closes windows or holds results back.", "task", "step")
	c.late = d("task_late_records_total", "Late records that were routed to a Late stream.", "task", "step")
	c.retryWaiting = d("task_retry_waiting_records", "Records stored by RetryLater, including those queued behind them.", "task", "step")
	c.postponed = d("task_retry_postponed_total", "Failures after which RetryLater stored a record.", "task", "step")
	c.calls = d("task_calls_running", "Calls in flight of an asynchronous or parallel operator.", "task", "step")
	c.callTime = d("task_call_seconds", "Duration of asynchronous or parallel calls per record, including retries.", "task", "step")
	c.callRetries = d("task_call_retries_total", "Asynchronous or parallel calls that were retried after an error.", "task", "step")
	c.streamTime = d("task_stream_time_ms", "Stream time in ms since the Unix epoch.", "task")
	c.toRestore = d("task_restore_remaining_records", "Changelog offsets still to be read.", "task")
	c.restoreLeft = d("task_restore_left_seconds", "Estimate of how long the restore will still take.", "task")
	c.standbyLag = d("standby_lag_records", "Changelog offsets that a standby replica has not read yet.", "task", "kind")
	c.memory = d("task_state_bytes", "Memory of the task's stores as of the last commit.", "task", "kind")
	c.disk = d("task_state_disk_bytes", "Size of the task's stores on disk, measured every 30 s.", "task")
	c.misses = d("task_state_misses_total", "Cache misses of the task's stores, by how they were resolved.", "task", "kind")
	c.portions = d("task_portions", "Chunks of due results emitted while the task's input waits; 0 if it does not wait.", "task")
	c.spilled = d("task_spilled_buffers", "Buffers of Suppress and EmitEvery whose index no longer fits in memory.", "task")
	c.watermark = d("watermark_ms", "Event time, in ms since the Unix epoch, that the writers of a repartition topic have reached, while records wait for it.", "topic")
	c.stalled = d("watermark_stalled_seconds", "Time since the watermark of a repartition topic advanced, and the input that holds it back.", "topic", "held_by")
	c.waitingDisk = d("waiting_disk_bytes", "Records of repartition topics that wait for their turn in temporary files.")
	c.lag = d("input_lag_records", "Offsets of an input not processed yet.", "task", "topic", "partition")
	c.globalLag = d("global_lag_records", "Offsets of a global table's topic not read yet, as of the last check.", "topic", "partition")
	c.uncommitted = d("input_uncommitted_records", "Offsets of an input processed and not committed.", "task", "topic", "partition")
	return c
}

type collector struct {
	app *App
	all []*prometheus.Desc

	guarantee, topology                                  *prometheus.Desc
	state, paused, tasks, commits, restarts              *prometheus.Desc
	registryFailures, watched, failovers                 *prometheus.Desc
	commitTime, silences, lost, misplaced                *prometheus.Desc
	fetchRests, moves, workers, stalledTasks             *prometheus.Desc
	takeOver, takenOver                                  *prometheus.Desc
	limit, used, lagging, stops                          *prometheus.Desc
	records, dropped, streamTime, toRestore, memory      *prometheus.Desc
	restoreLeft, disk, spilled, portions, late, stepTime *prometheus.Desc
	retryWaiting, postponed, misses                      *prometheus.Desc
	calls, callTime, callRetries                         *prometheus.Desc
	lag, uncommitted, globalLag                          *prometheus.Desc
	watches, watchesBehind                               *prometheus.Desc
	scans, oldestScan, demanded, standbyLag              *prometheus.Desc
	stepWatermark, watermark, stalled, waitingDisk       *prometheus.Desc
	copiedTasks, copiedBytes                             *prometheus.Desc
}

// Describe implements prometheus.Collector.
func (c *collector) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range c.all {
		ch <- d
	}
	if c.app.connectors != nil {
		c.app.connectors.Describe(ch)
	}
}

// Collect implements prometheus.Collector.
func (c *collector) Collect(ch chan<- prometheus.Metric) {
	if c.app.connectors != nil {
		c.app.connectors.Collect(ch)
	}
	p := c.app.Progress()
	c.collectInstance(ch, p)
	running, topologies := int64(0), c.app.engine.Plan().Topologies()
	for _, t := range p.Tasks {
		id := t.ID.String()
		if t.Running {
			running++
		}
		if name, ok := topologies[t.ID.Sub]; ok {
			gauge(ch, c.topology, 1, id, name)
		}
		c.collectTask(ch, id, t)
	}
	for _, s := range p.Standbys {
		kind := "standby"
		if s.WarmUp {
			kind = "warm-up"
		}
		gauge(ch, c.standbyLag, s.Lag(), s.ID.String(), kind)
	}
	for _, in := range p.Globals {
		gauge(ch, c.globalLag, in.Lag(), in.Topic, strconv.Itoa(int(in.Partition)))
	}
	for _, w := range p.Watermarks {
		if w.Time >= 0 {
			gauge(ch, c.watermark, w.Time, w.Topic)
		}
		ch <- prometheus.MustNewConstMetric(c.stalled, prometheus.GaugeValue, w.Stalled.Seconds(), w.Topic, w.HeldBy)
	}
	gauge(ch, c.tasks, running, "running")
	gauge(ch, c.tasks, int64(len(p.Tasks))-running, "starting")
}

func (c *collector) collectInstance(ch chan<- prometheus.Metric, p Progress) {
	gauge(ch, c.state, 1, p.State.String())
	gauge(ch, c.guarantee, 1, p.Guarantee.String())
	paused := int64(0)
	if c.app.Paused() {
		paused = 1
	}
	gauge(ch, c.paused, paused)
	counter(ch, c.commits, p.Commits)
	ch <- prometheus.MustNewConstSummary(c.commitTime, uint64(p.Commits), p.CommitTime.Seconds(), nil)
	counter(ch, c.restarts, p.Restarts)
	counter(ch, c.registryFailures, p.RegistryFailures)
	counter(ch, c.silences, p.Silences)
	counter(ch, c.fetchRests, p.FetchRests)
	counter(ch, c.moves, p.Moves)
	gauge(ch, c.workers, int64(p.Workers))
	gauge(ch, c.watched, p.Watched)
	counter(ch, c.failovers, p.Failovers)
	counter(ch, c.lost, p.Dropped)
	counter(ch, c.misplaced, p.Misplaced)
	gauge(ch, c.stalledTasks, int64(cmp.Or(p.Stall, &Stall{}).Tasks))
	if p.TakeOver.Phase != "" {
		gauge(ch, c.takeOver, 1, p.TakeOver.Phase)
		counter(ch, c.takenOver, p.TakeOver.Records)
	}
	gauge(ch, c.limit, p.Memory.Limit)
	gauge(ch, c.used, p.Memory.Uncommitted, "uncommitted")
	gauge(ch, c.lagging, p.Memory.Lagging)
	gauge(ch, c.used, p.Memory.Cached, "cached")
	gauge(ch, c.used, p.Memory.Queued, "queued")
	gauge(ch, c.waitingDisk, p.Memory.WaitingOnDisk)
	counter(ch, c.stops, p.Memory.Stops)
	gauge(ch, c.scans, int64(p.Queries.Scans))
	ch <- prometheus.MustNewConstMetric(c.oldestScan, prometheus.GaugeValue, p.Queries.Oldest.Seconds())
	gauge(ch, c.watches, p.Queries.Watches)
	gauge(ch, c.watchesBehind, p.Queries.WatchesBehind)
	counter(ch, c.demanded, p.Queries.Commits)
	counter(ch, c.copiedTasks, p.Snapshots.Tasks)
	counter(ch, c.copiedBytes, p.Snapshots.Bytes)
	for _, s := range p.Steps {
		ch <- prometheus.MustNewConstSummary(c.stepTime, uint64(s.Records), s.Time.Seconds(), nil, s.Step)
	}
}

func (c *collector) collectTask(ch chan<- prometheus.Metric, id string, t TaskProgress) {
	counter(ch, c.records, t.Records, id)
	for drop, n := range t.Dropped {
		counter(ch, c.dropped, n, id, drop.Node, drop.Reason)
	}
	for step, at := range t.Watermarks {
		gauge(ch, c.stepWatermark, at, id, step)
	}
	for step, n := range t.LateTaken {
		counter(ch, c.late, n, id, step)
	}
	for step, n := range t.Retries {
		gauge(ch, c.retryWaiting, n.Waiting, id, step)
		counter(ch, c.postponed, n.Postponed, id, step)
	}
	for _, u := range t.Calls {
		gauge(ch, c.calls, u.Running, id, u.Step)
		ch <- prometheus.MustNewConstSummary(c.callTime, uint64(u.Records), u.Time.Seconds(), nil, id, u.Step)
		counter(ch, c.callRetries, u.Retries, id, u.Step)
	}
	if t.StreamTime >= 0 {
		gauge(ch, c.streamTime, t.StreamTime, id)
	}
	gauge(ch, c.toRestore, max(0, t.ToRestore-t.Restored), id)
	ch <- prometheus.MustNewConstMetric(c.restoreLeft, prometheus.GaugeValue, t.RestoreLeft.Seconds(), id)
	gauge(ch, c.memory, t.StateDirty, id, "uncommitted")
	gauge(ch, c.memory, t.StateCached, id, "cached")
	gauge(ch, c.disk, t.StateDisk, id)
	counter(ch, c.misses, t.StateMisses.Filtered, id, "filtered")
	counter(ch, c.misses, t.StateMisses.Batched, id, "batched")
	counter(ch, c.misses, t.StateMisses.Single, id, "single")
	counter(ch, c.misses, t.StateMisses.Packed, id, "packed")
	counter(ch, c.misses, t.StateMisses.Long, id, "long")
	gauge(ch, c.spilled, t.SpilledBuffers, id)
	gauge(ch, c.portions, t.Portions, id)
	for _, in := range t.Inputs {
		partition := strconv.Itoa(int(in.Partition))
		gauge(ch, c.lag, in.Lag(), id, in.Topic, partition)
		gauge(ch, c.uncommitted, max(0, in.Position-max(in.Committed, 0)), id, in.Topic, partition)
	}
}

func gauge(ch chan<- prometheus.Metric, d *prometheus.Desc, v int64, labels ...string) {
	ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, float64(v), labels...)
}

func counter(ch chan<- prometheus.Metric, d *prometheus.Desc, v int64, labels ...string) {
	ch <- prometheus.MustNewConstMetric(d, prometheus.CounterValue, float64(v), labels...)
}
