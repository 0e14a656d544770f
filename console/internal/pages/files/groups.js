// The consumer groups of the cluster, and how far behind they are.
import {address, usePoll} from './api.js'
import {counted, Failure, Field, html, number, Table} from './parts.js'
import {useSearch} from './query.js'
import {StreamsGroup} from './streams.js'

const offset = n => n < 0 ? '–' : number(n)

// lagOf is a group's lag, which is a lower bound if a partition's is unknown.
const lagOf = (group, write) => group.unknown ? html`<span class="warn">at least ${write(group.lag)}</span>` : write(group.lag)

const records = n => counted(n, 'record')

const most = 1000 // partitions that are shown

// Caveats says what a group's lag and its table of partitions rest on.
const Caveats = ({group}) => {
  const fresh = group.type === 'share' ? 0 : group.partitions.filter(p => p.committed < 0 && p.lag > 0).length
  return html`${group.unknown > 0 && html`<p class="warn">The lag is unknown in ${counted(group.unknown, 'partition')}.</p>`}
    ${fresh > 0 && html`<p class="quiet">In ${counted(fresh, 'partition')} without a commit, the lag is counted from the start of the log.</p>`}
    ${group.partitions.length > most && html`<p class="quiet">The table has the first ${number(most)} of ${number(group.partitions.length)} partitions.</p>`}`
}

// Several members of a share group may read one partition, and its records are finished one by one.
const ShareGroup = ({group}) => {
  const key = p => `${p.topic}:${p.partition}`
  const readers = new Map()
  for (const p of group.members.flatMap(m => m.assigned)) readers.set(key(p), (readers.get(key(p)) ?? 0) + 1)
  return html`<p class="quiet">Share group, ${group.state}, ${counted(group.members.length, 'member')}, ${lagOf(group, records)} not finished</p><${Caveats} group=${group} />
    <${Table} label="Partitions" items=${group.partitions.slice(0, most)} keyOf=${key} none="It has no partitions." columns=${[
      ['Topic', p => html`<a href=${`#/topics/${encodeURIComponent(p.topic)}`}>${p.topic}</a>`, 'text'], ['Partition', p => p.partition, 'n'],
      ['First unfinished', p => offset(p.committed), 'n'], ['End', p => offset(p.end), 'n'], ['Not finished', p => offset(p.lag), 'n'],
      ['Members', p => readers.get(key(p)) ?? html`<span class="warn">none</span>`, 'n'],
    ]} />
    <h2>Members</h2>
    <${Table} label="Members" items=${group.members} keyOf=${m => m.member} none="It has no members." columns=${[
      ['Member', m => m.member, 'text'], ['Client', m => `${m.client} ${m.host}`, 'text'], ['Partitions', m => number(m.assigned.length), 'n'],
    ]} />`
}

const Group = ({name}) => {
  const {data, error} = usePoll(`./api/groups/${encodeURIComponent(name)}`, 2000)
  return html`<p><a href="#/groups">All groups</a></p><h1>${name}</h1><${Failure} error=${error} />
    ${data?.type === 'share' ? html`<${ShareGroup} group=${data} />` : data && html`<p class="quiet">${data.state}, ${counted(data.members.length, 'member')}, ${lagOf(data, records)} not committed</p><${Caveats} group=${data} />
    ${data.topology && html`<${StreamsGroup} group=${data} />`}
    <${Table} label="Partitions" items=${data.partitions.slice(0, most)} keyOf=${p => `${p.topic} ${p.partition}`} none="It has committed nothing." columns=${[
      ['Topic', p => html`<a href=${`#/topics/${encodeURIComponent(p.topic)}`}>${p.topic}</a>`, 'text'], ['Partition', p => p.partition, 'n'],
      ['Committed', p => offset(p.committed), 'n'], ['End', p => offset(p.end), 'n'], ['Not committed', p => offset(p.lag), 'n'],
      ['Member', p => p.member ? `${p.client} ${p.host}` : html`<span class="warn">none</span>`, 'text'],
    ]} />`}`
}

export const Groups = ({place: [name]}) => {
  const [search, set] = useSearch()
  const {data, error} = usePoll(name ? null : address('./api/groups', {search}), 5000)
  if (name) return html`<${Group} key=${name} name=${name} />`
  return html`<h1>Groups</h1>
    <form class="ask" onSubmit=${e => e.preventDefault()}><${Field} label="Search" type="search" value=${search} onInput=${e => set(e.target.value)} /></form>
    <${Failure} error=${error} />
    ${data && html`<${Table} label="Groups" items=${data.items} keyOf=${g => g.name} columns=${[
      ['Group', g => html`<a href=${`#/groups/${encodeURIComponent(g.name)}`}>${g.name}</a>${g.error && html` <span class="bad">${g.error}</span>`}`, 'text'],
      ['State', g => g.state], ['Members', g => number(g.members), 'n'], ['Not committed', g => lagOf(g, offset), 'n'],
    ]} />
    ${data.total > data.items.length && html`<p class="quiet">The first ${number(data.items.length)} of ${number(data.total)} groups: search for others.</p>`}`}`
}
