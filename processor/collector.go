// SPDX-License-Identifier: Apache-2.0

package processor

import (
	"cmp"
	"strconv"

	"github.com/prometheus/client_golang/prometheus"
)

// Collector gives the App's metrics to a Prometheus registry: the state, lags, times,
// stores and restores of its tasks, commits, and what was dropped. They are read when
// they are asked for; a record costs nothing. Labels are the application id and, as
// "task", the task; several Apps of a process may be in one registry.
//
//	registry.MustRegister(app.Collector())
func (a *App) Collector() prometheus.Collector {
	c := &collector{app: a}
	labels := prometheus.Labels{"app": a.id}
	d := func(name, help string, names ...string) *prometheus.Desc {
		desc := prometheus.NewDesc("millrace_app_"+name, help, names, labels)
		c.all = append(c.all, desc)
		return desc
	}
	c.state = d("state", "1 for the state that the application is in.", "state")
	c.guarantee = d("guarantee", "1 for what holds for each record when something dies: exactly-once or at-least-once.", "guarantee")
	c.paused = d("paused", "1 while the instance is paused.")
	c.tasks = d("tasks", "Tasks of this instance.", "phase")
	c.commits = d("commits_total", "Commits that ended well.")
	c.commitTime = d("commit_seconds", "How long commits have taken, from sealing the stores until the offsets are committed.")
	c.restarts = d("restarts_total", "Restarts of tasks after a failure.")
	c.registryFailures = d("registry_failures_total", "Requests that a schema registry did not answer.")
	c.fetchRests = d("fetch_rests_total", "Pauses between fetches of a steady flow, in which its records wait at the brokers.")
	c.moves = d("task_moves_total", "Moves of tasks between workers, for a light load and after it.")
	c.workers = d("workers_in_use", "Workers that have tasks.")
	c.silences = d("silences_total", "How often nothing could be written because the group had not answered for a session.")
	c.watched = d("watched_instances", "Other instances whose death this one would notice before their sessions end.")
	c.failovers = d("failovers_total", "Deaths of other instances that this one has noticed before their sessions ended.")
	c.lost = d("dropped_tasks_total", "Tasks that ended without a commit, as others had them.")
	c.misplaced = d("misplaced_topics_total", "Topics that have had a record in another partition than that of its key.")
	c.stalledTasks = d("stalled_tasks", "Tasks that have input and commit nothing.")
	c.takeOver = d("take_over", "1 for the phase of a take-over from Kafka Streams.", "phase")
	c.takenOver = d("take_over_records_total", "Records that a take-over from Kafka Streams has checked or copied.")
	c.limit = d("memory_limit_bytes", "Config.MemoryLimit.")
	c.lagging = d("memory_lagging_bytes", "Uncommitted memory of stores that the changelogs have already, and the bases not yet.")
	c.used = d("memory_bytes", "Memory that counts against the limit, but for the caches of the stores' backend.", "kind")
	c.stops = d("memory_stops_total", "How often records had to wait for a commit to make room.")
	c.scans = d("query_scans", "Scans of queries that are open.")
	c.oldestScan = d("query_scan_oldest_seconds", "Since when the oldest of them is open.")
	c.watches = d("query_watches", "Watches of queries that are open.")
	c.watchesBehind = d("query_watches_behind", "Watches that have fallen behind, and read a changelog by themselves.")
	c.demanded = d("query_commits_total", "Commits that queries have brought on.")
	c.copiedTasks = d("snapshot_tasks_total", "Tasks whose state was copied by snapshots.")
	c.copiedBytes = d("snapshot_bytes_total", "Bytes of files that snapshots have fetched.")
	c.stepTime = d("step_seconds", "How long records have taken in a step, without the steps behind it; estimated from a sample.", "step")
	c.topology = d("task_topology", "1 for the topology that the task belongs to, if AddTopology has named it.", "task", "topology")
	c.records = d("task_records_total", "Records processed since the task was assigned.", "task")
	c.dropped = d("task_dropped_records_total", "Records dropped by the rules of a step, or by the policy for failures.", "task", "step", "reason")
	c.stepWatermark = d("task_watermark_ms", "Event time, in ms since the Unix epoch, that a step has reached which closes windows or holds results back.", "task", "step")
	c.late = d("task_late_records_total", "Records that came too late for the windows of a step and that Late gave to other steps.", "task", "step")
	c.retryWaiting = d("task_retry_waiting_records", "Records that RetryLater has laid aside, with those that wait behind them.", "task", "step")
	c.postponed = d("task_retry_postponed_total", "Failures after which RetryLater has laid a record aside.", "task", "step")
	c.calls = d("task_calls_running", "Calls that an asynchronous or parallel step is making.", "task", "step")
	c.callTime = d("task_call_seconds", "How long the calls of such a step have taken per record, with retries.", "task", "step")
	c.callRetries = d("task_call_retries_total", "Calls that such a step has repeated after an error.", "task", "step")
	c.streamTime = d("task_stream_time_ms", "Stream time in ms since the Unix epoch.", "task")
	c.toRestore = d("task_restore_remaining_records", "Changelog offsets still to be read.", "task")
	c.restoreLeft = d("task_restore_left_seconds", "Estimate of how long the restore will still take.", "task")
	c.standbyLag = d("standby_lag_records", "Changelog offsets that the copy of a task's state lacks, while another instance runs the task.", "task", "kind")
	c.memory = d("task_state_bytes", "Memory of the task's stores as of the last commit.", "task", "kind")
	c.disk = d("task_state_disk_bytes", "Files of the task's stores, as of a look every 30 s.", "task")
	c.misses = d("task_state_misses_total", "Lookups of keys that the task's stores did not have cached, by how they were answered.", "task", "kind")
	c.portions = d("task_portions", "Portions of due rows that the task has sent on while its records wait; 0 if they do not.", "task")
	c.spilled = d("task_spilled_buffers", "Buffers of Suppress and EmitEvery whose order has outgrown its memory.", "task")
	c.watermark = d("watermark_ms", "Event time, in ms since the Unix epoch, that the writers of a repartition topic have reached, while records wait for it.", "topic")
	c.stalled = d("watermark_stalled_seconds", "How long that watermark has stood still, and the input that holds it back.", "topic", "held_by")
	c.waitingDisk = d("waiting_disk_bytes", "Records of repartition topics that wait for their turn in temporary files.")
	c.lag = d("input_lag_records", "Offsets of an input not processed yet.", "task", "topic", "partition")
	c.globalLag = d("global_lag_records", "Offsets of a global table's topic not read yet, as of the last look.", "topic", "partition")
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
	running, topologies := int64(0), c.app.Engine().Plan().Topologies()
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
		ch <- prometheus.MustNewConstMetric(c.stalled, prometheus.GaugeValue, w.Stalled.Seconds(), w.Topic, w.HeldBy.String())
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
