// The topics of the cluster.
import {address, usePoll} from './api.js'
import {counted, Failure, Field, html, number, Table} from './parts.js'
import {useSearch} from './query.js'
import {Records} from './records.js'

const First = ({shown, of}) => of.length > shown && html`<p class="quiet">The first ${number(shown)} of ${number(of.length)}.</p>`

const Topic = ({name}) => {
  const {data, error} = usePoll(`./api/topics/${encodeURIComponent(name)}`, 10000)
  const known = data?.partitions.filter(p => p.start >= 0 && p.end >= 0)
  const total = known?.reduce((n, p) => n + p.end - p.start, 0)
  return html`<p><a href="#/topics">All topics</a></p><h1>${name}</h1><${Failure} error=${error} />
    ${data && html`<p class="quiet">${known.length < data.partitions.length && 'At least '}${counted(total, 'offset')} in ${counted(data.partitions.length, 'partition')}. ${Object.entries(data.configs).map(([k, v]) => `${k}=${v}`).join(', ')}</p>`}
    <${Records} topic=${name} />
    ${data && html`<h2>Partitions</h2><${First} shown=${500} of=${data.partitions} /><${Table} label="Partitions" items=${data.partitions.slice(0, 500)} keyOf=${p => p.partition} columns=${[
      ['Partition', p => p.partition, 'n'], ['Leader', p => p.leader < 0 ? html`<span class="bad">none</span>` : p.leader, 'n'],
      ['Replicas', p => p.replicas.join(', '), 'n'], ['In sync', p => html`<span class=${p.inSync.length < p.replicas.length && 'warn'}>${p.inSync.join(', ')}</span>`, 'n'],
      ['Start', p => p.start < 0 ? '–' : number(p.start), 'n'], ['End', p => p.end < 0 ? '–' : number(p.end), 'n'],
    ]} />`}`
}

export const Topics = ({place: [name]}) => {
  const [search, set] = useSearch()
  const {data, error} = usePoll(name ? null : address('./api/topics', {search}), 5000)
  if (name) return html`<${Topic} key=${name} name=${name} />`
  return html`<h1>Topics</h1>
    <form class="ask" onSubmit=${e => e.preventDefault()}><${Field} label="Search" type="search" value=${search} onInput=${e => set(e.target.value)} /></form>
    <${Failure} error=${error} />
    ${data && html`<${Table} label="Topics" items=${data.items} keyOf=${t => t.name} none="No topic matches." columns=${[
      ['Topic', t => html`<a href=${`#/topics/${encodeURIComponent(t.name)}`}>${t.name}</a>${t.error && html` <span class="bad">${t.error}</span>`}`, 'text'],
      ['Partitions', t => number(t.partitions), 'n'], ['Replicas', t => number(t.replication), 'n'], ['Offsets', t => t.records < 0 ? '–' : number(t.records), 'n'],
    ]} />
    ${data.total > data.items.length && html`<p class="quiet">The first ${number(data.items.length)} of ${number(data.total)} topics: search for others.</p>`}`}`
}
