// The connectors of the cluster with their tasks, and the flows of mirrors.
import {useState} from 'preact/hooks'
import {address, usePoll} from './api.js'
import {age, Failure, Field, Figures, html, number, Table, time, Value} from './parts.js'

const kinds = {RUNNING: 'good', FAILED: 'bad', UNASSIGNED: 'warn'}

const stateOf = task => task.finished ? 'finished' : task.state.toLowerCase()

const State = ({of, count}) => html`<span class=${!of.finished && kinds[of.state]}>${count} ${stateOf(of)}</span>`

// states counts the tasks of a connector by their state.
const states = c => [...new Set(c.tasks.map(stateOf))].map((state, i) => {
  const tasks = c.tasks.filter(t => stateOf(t) === state)
  return html`${i > 0 && ', '}<${State} of=${tasks[0]} count=${number(tasks.length)} />`
})

const lag = c => {
  const text = c.lag < 0 ? '–' : number(c.lag)
  return c.consumer_group ? html`<a href=${`#/groups/${encodeURIComponent(c.consumer_group)}`}>${text}</a>` : text
}

const second = ms => time(ms).replace(/\.\d+$/, '')

const urgency = t => t.state === 'FAILED' ? 0 : t.state === 'UNASSIGNED' ? 1 : 2

const Tasks = ({of}) => {
  const tasks = of.flatMap(c => c.tasks.map(t => ({...t, connector: c}))).sort((a, b) => urgency(a) - urgency(b))
  return html`<h2>Tasks</h2>
    <${Table} label="Tasks" items=${tasks.slice(0, 1000)} keyOf=${t => `${t.connector.group} ${t.connector.name} ${t.id}`} columns=${[
      ['Connector', t => t.connector.name, 'text'], ['Task', t => t.id, 'n'], ['State', t => html`<${State} of=${t} />`],
      ['Worker', t => t.worker || '–', 'text'], ['Restarts', t => number(t.restarts), 'n'],
      ['Next try', t => t.retry_at ? second(t.retry_at) : '–', 'n'], ['Last error', t => t.error ? html`<${Value} of=${t.error} />` : '–', 'text'],
    ]} />
    ${tasks.length > 1000 && html`<p class="quiet">The first 1,000 of ${number(tasks.length)} tasks: search for others.</p>`}`
}

const List = ({of, search, setSearch}) => html`
  ${of && html`<${Figures} of=${[
    ['Workers', number(of.workers)], ['Tasks', number(of.tasks)], ['Failed', number(of.failed), of.failed > 0 && 'bad'],
    ['Unassigned', number(of.unassigned), of.unassigned > 0 && 'warn'],
  ]} />`}
  <form class="ask" onSubmit=${e => e.preventDefault()}><${Field} label="Search" type="search" value=${search} onInput=${e => setSearch(e.target.value)} /></form>
  ${of && html`<${Table} label="Connectors" items=${of.items} keyOf=${c => `${c.group} ${c.name}`} none="No connector matches." columns=${[
    ['Connector', c => c.name, 'text'], ['Type', c => c.type], ['Class', c => c.class, 'text'], ['Workers’ group', c => c.group, 'text'], ['Tasks', states], ['Lag', lag, 'n'],
  ]} />
  ${of.total > of.items.length && html`<p class="quiet">The first ${number(of.items.length)} of ${number(of.total)} connectors: search for others.</p>`}
  ${of.items.length > 0 && html`<${Tasks} of=${of.items} />`}`}`

// late is the age from which a heartbeat stands out. Mirrors write one per second by default.
const late = 60000

const Mirrors = () => {
  const {data, error} = usePoll('./api/mirrors', 5000)
  return html`<h2>Mirrors</h2>
    <${Failure} error=${error} />
    ${data?.total > 0 && html`<p class="quiet">A mirror writes to <span class="mono">heartbeats</span> while it runs. Heartbeats in other topics are copies, and their age includes the delay of copying.</p>`}
    ${data && html`<${Table} label="Mirrors" items=${data.items} keyOf=${h => `${h.topic} ${h.source} ${h.target}`}
      none=${html`No mirror has written heartbeats to this cluster. <span class="mono">millrace mirror</span> and MirrorMaker 2 do.`} columns=${[
      ['Flow', h => `${h.source} → ${h.target}`, 'text'], ['Topic', h => html`<a href=${`#/topics/${encodeURIComponent(h.topic)}`}>${h.topic}</a>`, 'text'],
      ['Last heartbeat', h => second(h.time), 'n'], ['Age', h => html`<span class=${h.age_ms >= late && 'warn'}>${age(h.age_ms)}</span>`, 'n'],
    ]} />
    ${data.total > data.items.length && html`<p class="quiet">The first ${number(data.items.length)} of ${number(data.total)}.</p>`}`}`
}

export const Connectors = () => {
  const [search, setSearch] = useState('')
  const {data, error} = usePoll(address('./api/connectors', {search}), 5000)
  return html`<h1>Connectors</h1>
    <${Failure} error=${error} />
    ${data?.tasks === 0 && !search
      ? html`<p class="quiet">No connector runs on this cluster. <span class="mono">millrace connect</span> starts a worker.</p>`
      : html`<${List} of=${data} search=${search} setSearch=${setSearch} />`}
    <${Mirrors} />`
}
