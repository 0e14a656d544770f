// SPDX-License-Identifier: Apache-2.0

// Package sim tests whole applications and their brokers under faults, in two ways:
//
//   - The core simulation runs several instances, their group and their logs on one goroutine, with one event queue in
//     virtual time. The code that makes decisions is real: the balancer (engine/assign), the group member's state
//     machine (kafkaio/member), and task.Task with its stores. The rest is simulated: the coordinator of the classic
//     protocol, the network, the logs, and the order in which an instance and its client call the state machines. A
//     seed replays byte for byte.
//   - The drivers of those state machines, including the client, run unchanged against the bundled broker in memory.
//     They run in real time, because franz-go blocks commits with a mutex while a group joins, which stops the clock of
//     a synctest bubble. There a seed fixes the input and the faults, but not the interleaving.
//
// The core simulation does not model the records that an instance has in flight when its group evicts it. In a real
// run, such records can reach a changelog alongside the records of the task's next owner.
package sim
