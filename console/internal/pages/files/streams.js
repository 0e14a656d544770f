// A streams group: the graph of its application, and the tasks of its members.
import {useMemo, useState} from 'preact/hooks'
import {Graph} from './graph.js'
import {counted, html, Table} from './parts.js'

const stopped = -2 // the epoch of a static member that has left for a restart

// within keeps the tasks of a sub-topology; without one, all.
const within = (tasks, sub) => sub ? tasks.filter(t => t.slice(0, t.lastIndexOf('_')) === sub.name) : tasks

const lagsOf = group => {
  const lags = new Map()
  for (const p of group.partitions) {
    const was = lags.get(`topic ${p.topic}`)
    lags.set(`topic ${p.topic}`, {lag: (was?.lag ?? 0) + Math.max(0, p.lag), lagUnknown: was?.lagUnknown || p.lag < 0})
  }
  return lags
}

const Members = ({members, sub, label}) => html`<${Table} label=${label} items=${members.slice(0, 1000)} keyOf=${m => m.member} none="No instance is running." columns=${[
  ['Member', m => html`${m.instance || m.client}${m.thread.stale && html` <span class="warn">older topology</span>`}${m.epoch === stopped && html` <span class="warn">stopped</span>`}`, 'text'],
  ['Address', m => m.thread.endpoint ?? m.host, 'text'],
  ...[['Active', 'active'], ['Standby', 'standby'], ['Warming up', 'warmup']].map(([title, role]) => [title, m => within(m.thread[role], sub).join(' ') || '–', 'text']),
]} />`

// Details tell of the node that was chosen in the graph: of a step or a store, which members have it.
const Details = ({id, group}) => {
  const kind = id.slice(0, id.indexOf(' ')), name = id.slice(id.indexOf(' ') + 1)
  if (kind === 'topic') return html`<div class="sheet"><h2>Topic ${name}</h2><a href=${`#/topics/${encodeURIComponent(name)}`}>Browse records</a></div>`
  const sub = group.topology.subTopologies.find(s => s.nodes.some(n => kind === 'step' ? n.name === name : n.stores?.includes(name)))
  return sub && html`<div class="sheet"><h2>${kind === 'step' ? 'Operator' : 'Store'} ${name}</h2>
    ${sub.global ? html`<p>Every instance has a full copy.</p>` : html`<${Members} label="Its tasks" members=${group.members} sub=${sub} />`}</div>`
}

export const StreamsGroup = ({group}) => {
  const [chosen, choose] = useState()
  const topology = useMemo(() => group.topology, [JSON.stringify(group.topology)]) // each poll brings an equal one, which needs no new layout
  const active = group.members.flatMap(m => m.thread.active)
  const caption = sub => sub.global ? 'global store' : `${sub.name}: ${counted(within(active, sub).length, 'task')}`
  return html`${group.state === 'NotReady' && html`<p class="warn">A topic is missing or has the wrong number of partitions. The application's log names it.</p>`}
    ${!topology.described && html`<p class="quiet">The broker has no description of the processors, so each sub-topology is shown as one node.</p>`}
    ${topology.subTopologies.length > 0 && html`<${Graph} key=${JSON.stringify(topology)} topology=${topology} figures=${lagsOf(group)} caption=${caption} chosen=${chosen} choose=${choose} />`}
    ${chosen && html`<${Details} id=${chosen} group=${group} />`}
    <h2>Members</h2><${Members} label="Members" members=${group.members} />
    <h2>Partitions</h2>`
}
