// SPDX-License-Identifier: Apache-2.0

// Package sim tests whole applications and their brokers under faults, in two ways:
//
//   - The core simulation runs several instances, their group and their logs on one goroutine, with one event queue in
//     virtual time. The code that makes decisions is real: the balancer (engine/assign), the group member's state
//     machine (kafkaio/member), and task.Task with its stores. The rest is simulated: the coordinator of the classic
//     protocol, the network, the logs, and the order in which an instance and its client call the state machines. A
//     seed replays byte for byte.
//   - The second way runs the whole engine and its client unchanged, against the bundled broker in memory. A seed fixes
//     the input and the faults, but not the interleaving. These tests use real time, because franz-go holds a mutex
//     while a group joins, and waiting for a mutex stops the clock of a synctest bubble.
//
// The core simulation does not model the records that an instance has in flight when its group evicts it. In a real
// run, such records can reach a changelog alongside the records of the task's next owner.
package sim
