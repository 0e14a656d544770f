// How the application is: its graph, instances and tasks.
import {useMemo, useState} from 'preact/hooks'
import {usePoll} from './api.js'
import {bytes, Failure, Figures, html, number, rate, Table, time} from './parts.js'
import {figuresOf, TopologyGraph} from './graph.js'

const sum = (all, of) => all.reduce((n, x) => n + of(x), 0)

const rateOf = (i, before) => {
  const was = before?.instances.find(b => b.address === i.address && b.instance === i.instance)
  return rate(i.records, was?.records, was && (i.time - was.time) / 1000)
}

// readOf is how many records of topics that are not the application's own are processed.
const readOf = (i, internal) => sum(i.tasks, t => sum(t.inputs, input => internal.has(input.topic) ? 0 : Math.max(0, input.position)))

// intake is the rate at which records come into the application.
const intake = (overview, before, internal) => {
  const rates = (overview?.instances ?? []).map(i => {
    const was = before?.instances.find(b => b.address === i.address && b.instance === i.instance && b.tasks.length === i.tasks.length)
    return rate(readOf(i, internal), was && readOf(was, internal), was && (i.time - was.time) / 1000)
  }).filter(r => r !== undefined)
  return rates.length ? sum(rates, r => r) : undefined
}

// Drops are the records that steps did not take, and why.
const Drops = ({instances}) => {
  const drops = instances.flatMap(i => i.steps.flatMap(s => (s.dropped ?? []).map(d => ({...d, place: s.place, instance: i.address}))))
  return drops.length > 0 && html`<h2 id="drops">Records that were not processed</h2>
    <${Table} label="Dropped records" items=${drops} keyOf=${d => `${d.instance} ${d.place} ${d.reason}`} columns=${[
      ['Records', d => number(d.count), 'n'], ['Reason', d => html`${d.reason}${d.failed && html` <a href="#/letters">dead letters</a>`}`, 'text'],
      ['Operator', d => d.place, 'text'], ['Instance', d => d.instance, 'text'],
    ]} />`
}

// Details tell of the node that was chosen in the graph.
const Details = ({id, overview, before}) => {
  const kind = id.slice(0, id.indexOf(' ')), name = id.slice(id.indexOf(' ') + 1)
  const f = figuresOf(overview, before).get(id)
  if (kind === 'store') return html`<div class="sheet"><h2>Store ${name}</h2><a href=${`#/stores/${encodeURIComponent(name)}`}>Browse rows</a></div>`
  if (kind === 'topic') {
    return html`<div class="sheet"><h2>Topic ${name}</h2><p>${f ? `${number(f.lag)} records of lag.` : ''}</p><a href=${`#/topics/${encodeURIComponent(name)}`}>Browse records</a></div>`
  }
  return html`<div class="sheet"><h2>Operator ${name}</h2><p class="quiet mono">${f?.place}</p>
    <${Figures} of=${[['records per second', number(f?.rate)], ['per record', f?.records ? `${number(f.seconds / f.records * 1e6)} µs` : '–'],
      ['busy', f?.busy === undefined ? '–' : `${number(f.busy * 100)} %`], ['dropped', number(f?.dropped), f?.dropped && f.loses && 'bad']]} />
    ${f?.watermark > 0 && html`<p>Watermark: ${time(f.watermark)}</p>`}
    ${f?.waiting > 0 && html`<p class="bad">${number(f.waiting)} records wait for a retry</p>`}
    ${Object.entries(f?.reasons ?? {}).map(([reason, n]) => html`<p key=${reason} class=${f.loses ? 'bad' : 'quiet'}>${number(n)} dropped: ${reason}</p>`)}</div>`
}

const spilled = n => n > 0 && html` <span class="warn" title="a buffer of Suppress or EmitEvery has outgrown its share of MemoryLimit, so each of its rows takes a second entry in store and changelog">${
  number(n)} ${n === 1 ? 'buffer' : 'buffers'} spilled</span>`

const portions = n => n > 0 && html` <span class="warn" title="many windows or rows are due at once, and the task's records wait until they are emitted">sending due rows</span>`

const state = t => t.running ? html`<span class="good">running</span>${spilled(t.spilledBuffers)}${portions(t.portions)}`
  : t.toRestore > t.restored ? html`<progress max=${t.toRestore} value=${t.restored} aria-label="restored" /> ${number(t.toRestore - t.restored)} records left${t.restoreLeft ? `, ${number(t.restoreLeft)} s` : ''}`
  : html`<span class="warn">starting</span>`

const Watermarks = ({instances}) => {
  const marks = instances.flatMap(i => (i.watermarks ?? []).map(w => ({...w, stalled: (i.time - w.since) / 1000, instance: i.address || i.instance || 'this one'})))
  return marks.length > 0 && html`<h2>Watermarks</h2>
    <${Table} label="Watermarks" items=${marks} keyOf=${w => `${w.instance} ${w.topic}`} columns=${[
      ['Repartition topic', w => w.topic, 'text'], ['Instance', w => w.instance, 'text'], ['Event time', w => w.time === undefined ? '–' : time(w.time)],
      ['Held back by', w => w.heldBy, 'text'], ['Unchanged for', w => html`<span class=${w.stalled >= 10 && 'warn'}>${number(Math.floor(w.stalled))} s</span>`, 'n'],
    ]} />`
}

export const Application = ({topology}) => {
  const {data, before, error} = usePoll('./api/app', 2000)
  const [chosen, choose] = useState(null)
  const instances = data?.instances ?? []
  const internal = useMemo(() => new Set(topology.internalTopics.map(t => t.name)), [topology])
  const topologies = useMemo(() => new Map(topology.subTopologies.filter(s => s.topology).map(s => [s.name, s.topology])), [topology])
  const tasks = instances.flatMap(i => i.tasks.map(t => ({...t, now: i.time, instance: i.address || i.instance || 'this one'})))
  const count = failed => sum(instances, i => sum(i.steps, s => sum(s.dropped ?? [], d => !!d.failed === failed ? d.count : 0)))
  const dropped = count(false), failures = count(true)
  const toDrops = n => n > 0 ? html`<button type="button" class="bad" onClick=${() => document.getElementById('drops').scrollIntoView()}>${number(n)}</button>` : number(n)
  return html`<h1>${topology.application}</h1>
    ${instances.length > 0 && html`<p class="quiet">Each record changes state and results ${[...new Set(instances.map(i => i.guarantee?.replaceAll('-', ' ')))].join(', or ')}.</p>`}
    <${Failure} error=${error} />
    <${Figures} of=${[['records in per second', number(intake(data, before, internal))], ['lag', number(sum(instances, i => i.lag))],
      ['instances', number(instances.length)], ['tasks', number(tasks.length)], ['state on disk', bytes(sum(tasks, t => t.stateBytes))], ['dropped', toDrops(dropped)], ['failed', toDrops(failures)]]} />
    <${TopologyGraph} topology=${topology} overview=${data} before=${before} chosen=${chosen} choose=${choose} />
    ${chosen && html`<${Details} id=${chosen} overview=${data} before=${before} />`}
    <h2>Instances</h2>
    <${Table} label="Instances" items=${instances} keyOf=${i => `${i.address} ${i.instance}`} columns=${[
      ['Address', i => i.address || '–', 'text'], ['Id', i => i.instance || '–', 'text'],
      ['State', i => html`<span class=${i.state === 'running' ? 'good' : 'warn'}>${i.paused ? 'paused' : i.state}</span>${i.error && html` <span class="bad">${i.error}</span>`}${
        i.topology !== instances[0].topology && html` <span class="warn">another topology</span>`}`],
      ['Tasks', i => number(i.tasks.length), 'n'], ['Workers in use', i => i.workers ? number(i.workers) : '–', 'n'],
      ['Standbys', i => `${number(i.standbys?.length ?? 0)}${sum(i.standbys ?? [], s => s.lag) ? `, ${number(sum(i.standbys, s => s.lag))} records behind` : ''}`, 'n'], ['Processed/s', i => number(rateOf(i, before)), 'n'], ['Lag', i => number(i.lag), 'n'],
      ['Memory', i => `${bytes(i.memory.uncommitted + i.memory.cached + i.memory.queued)} of ${bytes(i.memory.limit)}`, 'n'],
    ]} />
    ${data?.silent.map(s => html`<p key=${s.address + s.instance} class="warn">${s.address || s.instance || 'An instance'} does not respond: ${s.error}</p>`)}
    <${Drops} instances=${instances} />
    <${Watermarks} instances=${instances} />
    <h2>Tasks</h2>
    <${Table} label="Tasks" items=${tasks.slice(0, 500)} keyOf=${t => `${t.subTopology} ${t.partition}`} columns=${[
      ...topologies.size ? [['Topology', t => topologies.get(t.subTopology) ?? '–', 'text']] : [],
      ['Task', t => `${t.subTopology}-${t.partition}`, 'text'], ['Instance', t => t.instance, 'text'], ['State', state], ['Lag', t => number(t.lag), 'n'],
      ['Records', t => number(t.records), 'n'], ['Stream time', t => t.streamTime === undefined ? '–' : html`<span class=${t.streamTime > t.now + 5000 && 'warn'} title=${t.streamTime > t.now + 5000 ? 'ahead of the wall clock: records with earlier timestamps may be late for their windows' : null}>${time(t.streamTime)}</span>`, 'n'], ['On disk', t => bytes(t.stateBytes), 'n'],
      ['Cold reads', t => number(t.coldReads ?? 0), 'n'],
    ]} />
    ${tasks.length > 500 && html`<p class="quiet">The first 500 of ${number(tasks.length)} tasks.</p>`}`
}
