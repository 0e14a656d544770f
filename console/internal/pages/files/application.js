// How the application is: its graph, instances and tasks.
import {useMemo, useState} from 'preact/hooks'
import {usePoll} from './api.js'
import {bytes, duration, Failure, Figures, html, number, rate, Table, time} from './parts.js'
import {figuresOf, title, TopologyGraph} from './graph.js'
import {lag, nameOf, sum, Trouble} from './trouble.js'
import {rulesOf} from './windows.js'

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

const nodeOf = (topology, name) => topology.subTopologies.flatMap(s => s.nodes ?? []).find(n => n.name === name)

// whyLate explains the late records of a step.
const whyLate = (topology, step) => {
  const {windows, graceMs} = rulesOf(topology, nodeOf(topology, step)?.stores?.[0])
  return windows ? `their window had closed, after a grace period of ${duration(graceMs ?? 0)}` : 'event time had passed them by more than the operator waits'
}

// lateTopics gives the topics that the Late stream of a step is written to.
const lateTopics = (topology, step) => {
  const after = new Set(nodeOf(topology, step)?.to?.filter(to => title(to) === 'late'))
  for (const name of after) nodeOf(topology, name)?.to?.forEach(to => after.add(to))
  return [...new Set([...after].map(name => nodeOf(topology, name)?.topic).filter(Boolean))]
}

// Reason says why a step did not process records, and where they are now.
const Reason = ({topology, step, of: {reason, failed, passed}}) => {
  if (reason !== 'late') return html`${reason}${failed && html` <a href="#/letters">dead letters</a>`}`
  return html`late: ${whyLate(topology, step)}. ${!passed ? 'They were dropped.' : html`They went to the Late stream${
    lateTopics(topology, step).map((t, i) => html`${i ? ', ' : ': '}<a href=${`#/topics/${encodeURIComponent(t)}`}>${t}</a>`)}`}`
}

// missesOf gives the records that a step did not process: those that it dropped, and late ones that it passed on.
const missesOf = step => [...step.dropped ?? [], ...step.late ? [{reason: 'late', passed: true, count: step.late}] : []]

// Drops are the records that steps did not take, and why.
const Drops = ({topology, instances}) => {
  const drops = instances.flatMap(i => i.steps.flatMap(s => missesOf(s).map(d => ({...d, step: s.name, place: s.place, instance: nameOf(i)}))))
  return drops.length > 0 && html`<h2 id="drops">Records that were not processed</h2>
    <${Table} label="Dropped records" items=${drops} keyOf=${d => `${d.instance} ${d.place} ${d.reason} ${d.passed}`} columns=${[
      ['Records', d => number(d.count), 'n'], ['Reason', d => html`<${Reason} topology=${topology} step=${d.step} of=${d} />`, 'text'],
      ['Operator', d => d.place, 'text'], ['Instance', d => d.instance, 'text'],
    ]} />`
}

// partOf says which part of the application the figures of the instances cover, unless it is the whole.
const partOf = overview => {
  const tasks = sum(overview?.instances ?? [], i => i.tasks.length), orphans = overview?.orphans.length
  return orphans > 0 && `only ${number(tasks)} of ${number(tasks + orphans)} tasks`
}

// Details tell of the node that was chosen in the graph.
const Details = ({id, topology, overview, before}) => {
  const kind = id.slice(0, id.indexOf(' ')), name = id.slice(id.indexOf(' ') + 1)
  const figures = figuresOf(overview, before), f = figures.get(id)
  if (kind === 'store') return html`<div class="sheet"><h2>Store ${name}</h2><a href=${`#/stores/${encodeURIComponent(name)}`}>Browse rows</a></div>`
  if (kind === 'topic') {
    return html`<div class="sheet"><h2>Topic ${name}</h2><p>${f && `Lag: ${lag(f.lag, f.lagUnknown)}`}</p><a href=${`#/topics/${encodeURIComponent(name)}`}>Browse records</a></div>`
  }
  const closer = title(name) === 'late' ? nodeOf(topology, name).from[0] : name // a Late stream tells of the step that feeds it
  const late = figures.get(`step ${closer}`)?.late
  return html`<div class="sheet"><h2>Operator ${name}</h2><p class="quiet mono">${f?.place}</p>
    ${partOf(overview) && html`<p class="warn">Tasks without a live owner are missing from these figures.</p>`}
    <${Figures} of=${[['records per second', number(f?.rate)], ['per record', f?.records ? `${number(f.seconds / f.records * 1e6)} µs` : '–'],
      ['busy', f?.busy === undefined ? '–' : `${number(f.busy * 100)} %`], ['dropped', number(f?.dropped), f?.dropped > 0 && f.loses && 'bad'],
      ['failed', number(f?.failed), f?.failed > 0 && 'bad'], ...late > 0 ? [['late', number(late), 'warn']] : []]} />
    ${f?.watermark > 0 && html`<p>Highest watermark: ${time(f.watermark)}</p>`}
    ${f?.waiting > 0 && html`<p class="bad">${number(f.waiting)} records wait for a retry</p>`}
    ${late > 0 && html`<p class="warn">${number(late)} <${Reason} topology=${topology} step=${closer} of=${{reason: 'late', passed: true}} /></p>`}
    ${Object.entries(f?.reasons ?? {}).map(([reason, n]) => html`<p key=${reason} class=${f.loses ? 'bad' : 'quiet'}>${number(n)} ${
      reason !== 'late' && !reason.startsWith('failed: ') && 'dropped: '}<${Reason} topology=${topology} step=${name} of=${{reason}} /></p>`)}</div>`
}

const spilled = n => n > 0 && html` <span class="warn" title="a buffer of Suppress or EmitEvery has outgrown its share of MemoryLimit, so each of its rows takes a second entry in store and changelog">${
  number(n)} ${n === 1 ? 'buffer' : 'buffers'} spilled</span>`

const portions = n => n > 0 && html` <span class="warn" title="many windows or rows are due at once, and the task's records wait until they are emitted">sending due rows</span>`

// running is the state of a task that its instance calls running.
const running = t => t.lagUnknown ? html`<span class="warn">input unreachable</span>` : t.paused ? html`<span class="warn">paused</span>`
  : html`<span class=${t.doubtful ? 'warn' : 'good'}>running</span>`

const state = t => t.orphan ? html`<span class="bad">no live owner</span>` : t.running ? html`${running(t)}${spilled(t.spilledBuffers)}${portions(t.portions)}`
  : t.toRestore > t.restored ? html`<progress max=${t.toRestore} value=${t.restored} aria-label="restored" /> ${number(t.toRestore - t.restored)} records left${t.restoreLeft ? `, ${number(t.restoreLeft)} s` : ''}`
  : html`<span class="warn">starting</span>`

const Watermarks = ({instances}) => {
  const marks = instances.flatMap(i => (i.watermarks ?? []).map(w => ({...w, stalled: (i.time - w.since) / 1000, instance: nameOf(i)})))
  return marks.length > 0 && html`<h2>Watermarks</h2>
    <${Table} label="Watermarks" items=${marks} keyOf=${w => `${w.instance} ${w.topic}`} columns=${[
      ['Repartition topic', w => w.topic, 'text'], ['Instance', w => w.instance, 'text'], ['Event time', w => w.time === undefined ? '–' : time(w.time)],
      ['Held back by', w => w.heldBy, 'text'], ['Unchanged for', w => html`<span class=${w.stalled >= 10 && 'warn'}>${number(Math.floor(w.stalled))} s</span>`, 'n'],
    ]} />`
}

const lagOf = tasks => {
  const unknown = tasks.some(t => t.lagUnknown)
  return html`<span class=${unknown && 'warn'}>${lag(sum(tasks, t => t.lag), unknown)}</span>`
}

// healthOf is the state of an instance in a word. Only "running" is good.
const healthOf = i => i.paused ? 'paused' : i.stall ? 'stalled' : i.state === 'running' && i.tasks.some(t => t.running && t.lagUnknown) ? 'input unreachable' : i.state

const Instances = ({overview: {instances, silent, orphans}, before}) => {
  const absent = silent.map(s => ({...s, silent: true, tasks: orphans.filter(t => t.owner === nameOf(s))}))
  const live = cell => i => i.silent ? '–' : cell(i)
  return html`<h2>Instances</h2>
    <${Table} label="Instances" items=${[...absent, ...instances]} keyOf=${i => `${i.address} ${i.instance} ${i.silent}`} columns=${[
      ['Address', i => i.address || '–', 'text'], ['Id', i => i.instance || '–', 'text'],
      ['State', i => i.silent ? html`<span class="bad">does not respond</span>` : html`<span class=${healthOf(i) === 'running' ? 'good' : 'warn'}>${healthOf(i)}</span>${
        i.error && html` <span class="bad">${i.error}</span>`}${i.topology !== instances[0].topology && html` <span class="warn">another topology</span>`}`],
      ['Tasks', i => i.silent && !i.tasks.length ? '–' : number(i.tasks.length), 'n'], ['Workers in use', i => i.workers ? number(i.workers) : '–', 'n'],
      ['Standbys', live(i => `${number(i.standbys?.length ?? 0)}${sum(i.standbys ?? [], s => s.lag) ? `, ${number(sum(i.standbys, s => s.lag))} records behind` : ''}`), 'n'],
      ['Processed/s', live(i => number(rateOf(i, before))), 'n'], ['Lag', i => !i.tasks.length ? '–' : lagOf(i.tasks), 'n'],
      ['Memory', live(i => `${bytes(i.memory.uncommitted + i.memory.cached + i.memory.queued)} of ${bytes(i.memory.limit)}`), 'n'],
    ]} />`
}

const Totals = ({overview, before, internal}) => {
  const {instances, silent, orphans} = overview
  const tasks = instances.flatMap(i => i.tasks), part = partOf(overview)
  const misses = instances.flatMap(i => i.steps.flatMap(missesOf))
  const count = (name, is) => {
    const n = sum(misses.filter(is), d => d.count)
    return [name, n > 0 ? html`<button type="button" class="bad" onClick=${() => document.getElementById('drops').scrollIntoView()}>${number(n)}</button>` : number(n), null, part]
  }
  return html`<${Figures} of=${[
    ['records in per second', number(intake(overview, before, internal)), null, part],
    ['lag', lag(overview.lag, overview.lagError), (overview.lagError || orphans.length > 0) && 'warn', overview.lagError && 'incomplete'],
    ['instances', silent.length ? `${instances.length} of ${instances.length + silent.length}` : number(instances.length), silent.length > 0 && 'bad', silent.length > 0 && `${silent.length} without a response`],
    ['tasks', number(tasks.length + orphans.length), orphans.length > 0 && 'bad', orphans.length > 0 && `${number(orphans.length)} without a live owner`],
    ['state on disk', bytes(sum(tasks, t => t.stateBytes)), null, part],
    count('dropped', d => !d.failed && !d.passed), ...misses.some(d => d.reason === 'late') ? [count('late', d => d.reason === 'late')] : [], count('failed', d => d.failed),
  ]} />`
}

export const Application = ({topology}) => {
  const {data, before, error} = usePoll('./api/app', 2000)
  const [chosen, choose] = useState(null)
  const instances = data?.instances ?? []
  const internal = useMemo(() => new Set(topology.internalTopics.map(t => t.name)), [topology])
  const topologies = useMemo(() => new Map(topology.subTopologies.filter(s => s.topology).map(s => [s.name, s.topology])), [topology])
  const tasks = [ // those without an owner first, so that they are never cut off
    ...(data?.orphans ?? []).map(t => ({...t, orphan: true, instance: t.owner ?? '–'})),
    ...instances.flatMap(i => i.tasks.map(t => ({...t, now: i.time, instance: nameOf(i), paused: i.paused, doubtful: i.stall || !['running', 'rebalancing'].includes(i.state)}))),
  ]
  return html`<h1>${topology.application}</h1>
    ${instances.length > 0 && html`<p class="quiet">Each record changes state and results ${[...new Set(instances.map(i => i.guarantee?.replaceAll('-', ' ')))].join(', or ')}. Dropped, late and failed records are counted since each task last started or moved.</p>`}
    <${Failure} error=${error} />
    <${Trouble} overview=${data} />
    ${data && html`<${Totals} overview=${data} before=${before} internal=${internal} />`}
    <${TopologyGraph} topology=${topology} overview=${data} before=${before} chosen=${chosen} choose=${choose} />
    ${chosen && html`<${Details} id=${chosen} topology=${topology} overview=${data} before=${before} />`}
    ${data && html`<${Instances} overview=${data} before=${before} />`}
    <${Drops} topology=${topology} instances=${instances} />
    <${Watermarks} instances=${instances} />
    <h2>Tasks</h2>
    <${Table} label="Tasks" items=${tasks.slice(0, 500)} keyOf=${t => `${t.subTopology} ${t.partition} ${t.instance}`} none="None is known yet." columns=${[
      ...topologies.size ? [['Topology', t => topologies.get(t.subTopology) ?? '–', 'text']] : [],
      ['Task', t => `${t.subTopology}-${t.partition}`, 'text'], ['Instance', t => t.instance, 'text'], ['State', state], ['Lag', t => lagOf([t]), 'n'],
      ['Records', t => number(t.records), 'n'], ['Stream time', t => t.streamTime === undefined ? '–' : html`<span class=${t.streamTime > t.now + 5000 && 'warn'} title=${t.streamTime > t.now + 5000 ? 'ahead of the wall clock: records with earlier timestamps may be late for their windows' : null}>${time(t.streamTime)}</span>`, 'n'], ['On disk', t => bytes(t.stateBytes), 'n'],
      ['Cold reads', t => t.orphan ? '–' : number(t.coldReads ?? 0), 'n'],
    ]} />
    ${tasks.length > 500 && html`<p class="quiet">The first 500 of ${number(tasks.length)} tasks.</p>`}`
}
