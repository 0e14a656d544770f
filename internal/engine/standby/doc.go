// SPDX-License-Identifier: Apache-2.0

// Package standby keeps standby replicas: local copies of the stores of tasks that other instances run.
//
// Each replica has a goroutine that follows the task's changelogs. When the task is assigned to this instance, it takes
// over the replica's open stores ([Manager.HandOver]) and has little left to restore.
//
// A warm-up replica is a standby for a task that is meant to move here. Once it has caught up, it triggers a rebalance,
// like the probing rebalance of Kafka Streams (KIP-441).
package standby
