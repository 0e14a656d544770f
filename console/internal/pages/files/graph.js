// The topology as a graph: topics, steps and stores, with what flows between them.
import {useEffect, useLayoutEffect, useMemo, useRef, useState} from 'preact/hooks'
import {bytes, counted, html, number, rate} from './parts.js'
import {lag} from './trouble.js'

const short = (text, n = 26) => text.length > n ? `${text.slice(0, n - 1)}…` : text

// title is the name of a step without its topology and number.
export const title = name => name.replace(/^[\w.-]+\/(?=[a-z-]+-\d)/, '').replace(/-\d+(?=-|$)/, '')

// graphOf gives the nodes and edges of a description.
const graphOf = topology => {
  const nodes = new Map(), edges = []
  const add = (id, kind, name, sub) => {
    if (!nodes.has(id)) nodes.set(id, {id, kind, name, sub, width: Math.max(96, 8 * short(kind === 'step' ? title(name) : name).length + 22), height: 44})
    return id
  }
  topology.subTopologies.forEach((sub, i) => {
    for (const n of sub.nodes ?? []) {
      const step = add(`step ${n.name}`, 'step', n.name, i)
      const named = n.pattern ? `topics ${n.pattern}` : n.topic, as = kind => named && n.kind === kind ? [named] : []
      for (const topic of n.reads ?? as('source')) edges.push([add(`topic ${topic}`, 'topic', topic), step, step])
      for (const topic of n.writes ?? as('sink')) edges.push([step, add(`topic ${topic}`, 'topic', topic), step])
      for (const to of n.to ?? []) edges.push([step, `step ${to}`, `step ${to}`])
      for (const store of n.stores ?? []) edges.push([step, add(`store ${store}`, 'store', store, i), null])
    }
  })
  return {nodes: [...nodes.values()], edges}
}

// useLayout has a worker find the places, once for a topology.
const useLayout = (graph, wide) => {
  const [places, set] = useState()
  useEffect(() => {
    const worker = new Worker('./files/layout.js', {type: 'module'})
    worker.onmessage = e => set(e.data)
    worker.postMessage({...graph, wide})
    return () => worker.terminate()
  }, [graph, wide])
  return places
}

// figuresOf sums up by node what the instances say.
export const figuresOf = (now, before) => {
  const figures = new Map()
  const of = id => figures.get(id) ?? figures.set(id, {records: 0, seconds: 0, dropped: 0, failed: 0, late: 0, lag: 0}).get(id)
  const addLag = task => {
    for (const input of task.inputs) {
      const f = of(`topic ${input.topic}`)
      f.lag += input.lag
      f.lagUnknown ||= task.lagUnknown
    }
  }
  now?.orphans.forEach(addLag)
  for (const i of now?.instances ?? []) {
    const was = before?.instances.find(b => b.address === i.address && b.instance === i.instance)
    const seconds = was && (i.time - was.time) / 1000
    for (const s of i.steps) {
      const f = of(`step ${s.name}`), old = was?.steps.find(o => o.name === s.name)
      const perSecond = rate(s.records, old?.records, seconds)
      if (perSecond !== undefined) f.rate = (f.rate ?? 0) + perSecond
      f.busy = Math.max(f.busy ?? 0, rate(s.seconds, old?.seconds, seconds) ?? 0)
      f.records += s.records
      f.seconds += s.seconds
      f.place = s.place
      f.late += s.late ?? 0
      f.waiting = (f.waiting ?? 0) + (s.waiting ?? 0)
      f.watermark = Math.max(f.watermark ?? 0, s.watermark ?? 0)
      for (const d of s.dropped ?? []) {
        if (!['duplicate', 'throttled'].includes(d.reason)) f.loses = true // these two are the purpose of their steps
        f[d.failed ? 'failed' : 'dropped'] += d.count
        f.reasons = {...f.reasons, [d.reason]: (f.reasons?.[d.reason] ?? 0) + d.count}
      }
    }
    i.tasks.forEach(addLag)
  }
  return figures
}

const orphansOf = (overview, sub) => overview?.orphans.filter(t => t.subTopology === sub.name).length ?? 0

// tasksOf says how the tasks of a sub-topology are.
const tasksOf = (overview, sub) => {
  const name = (sub.topology ? `${sub.topology}/` : '') + sub.name
  if (sub.global) return `${name}: on every instance`
  if (!overview) return name
  const orphans = orphansOf(overview, sub)
  const tasks = overview.instances.flatMap(i => i.tasks).filter(t => t.subTopology === sub.name)
  const restoring = tasks.filter(t => !t.running && t.toRestore > t.restored)
  const left = restoring.reduce((sum, t) => sum + t.toRestore - t.restored, 0)
  if (orphans > 0) return `${orphans} of ${counted(tasks.length + orphans, 'task')} without a live owner: ${name}` // the end may be cut off
  return [`${name}: ${counted(tasks.length, 'task')}`, left > 0 && `${number(left)} records to restore`,
    tasks.some(t => t.stateBytes) && `state ${bytes(tasks.reduce((sum, t) => sum + t.stateBytes, 0))}`].filter(Boolean).join(', ')
}

const line = points => points.map((p, i) => `${i ? 'L' : 'M'}${p.x.toFixed(1)} ${p.y.toFixed(1)}`).join('')

const Box = ({node, at, figures: f, chosen, choose, slowest}) => {
  const small = node.kind === 'topic' ? (f?.lag > 0 || f?.lagUnknown) && `lag ${lag(f.lag, f.lagUnknown)}`
    : node.kind === 'step' && [f?.rate !== undefined && `${number(f.rate)}/s`, f?.late > 0 && `${number(f.late)} late`].filter(Boolean).join(', ')
  const name = node.kind === 'step' ? title(node.name) : node.name
  const kinds = [node.kind, (f?.loses || f?.waiting > 0) && 'failing', slowest && 'busy'].filter(Boolean).join(' ')
  const press = () => choose(chosen ? null : node.id)
  const key = e => { if (e.key === 'Enter' || e.key === ' ') { e.preventDefault(); press() } }
  return html`<g class=${kinds} role="button" tabindex="0" aria-pressed=${String(chosen)} aria-label=${`${node.kind} ${name}${small ? `, ${small}` : ''}`}
      transform=${`translate(${at.x - node.width / 2} ${at.y - node.height / 2})`} onClick=${press} onKeyDown=${key}>
    <title>${name}</title>
    <rect class="box" width=${node.width} height=${node.height} rx=${node.kind === 'topic' ? 22 : node.kind === 'store' ? 12 : 4} />
    <text x=${node.width / 2} y=${small ? 19 : 27}>${short(name)}</text>
    ${small && html`<text class="small" x=${node.width / 2} y="35">${small}</text>`}
  </g>`
}

// A TopologyGraph is the graph of an application of Millrace, from left to right where there is room.
export const TopologyGraph = ({overview, before, ...rest}) => {
  const figures = useMemo(() => figuresOf(overview, before), [overview, before])
  const caption = sub => tasksOf(overview, sub)
  return html`<${Graph} figures=${figures} caption=${caption} troubled=${sub => orphansOf(overview, sub) > 0} wide=${innerWidth > 700} ...${rest} />`
}

// legible is the lowest scale at which a graph starts on a phone.
const legible = 0.85

// A Graph draws a topology, with figures by node and a caption for each sub-topology.
export const Graph = ({topology, figures, caption, troubled, wide, chosen, choose}) => {
  const graph = useMemo(() => graphOf(topology), [topology])
  const places = useLayout(graph, wide)
  const frame = useRef()
  const [zoom, setZoom] = useState()
  const fit = places && Math.min(1, Math.max(0.35, ((frame.current?.clientWidth ?? 1000) - 4) / places.width))
  const scale = zoom ?? (innerWidth > 700 ? fit : Math.max(fit, legible))
  useLayoutEffect(() => { // a graph that is wider than its frame is first seen where its records come in
    const first = places?.nodes[graph.nodes.find(n => n.kind === 'topic')?.id]
    if (first) frame.current.scrollLeft = first.x * scale - frame.current.clientWidth / 2
  }, [places])
  const slowest = [...figures].reduce((most, [id, f]) => f.busy > Math.max(0.2, figures.get(most)?.busy ?? 0) ? id : most, null)
  const subs = places && topology.subTopologies.map((sub, i) => {
    const its = graph.nodes.filter(n => n.sub === i)
    const left = Math.min(...its.map(n => places.nodes[n.id].x - n.width / 2)), top = Math.min(...its.map(n => places.nodes[n.id].y - n.height / 2))
    const right = Math.max(...its.map(n => places.nodes[n.id].x + n.width / 2)), bottom = Math.max(...its.map(n => places.nodes[n.id].y + n.height / 2))
    return {name: sub.name, caption: caption(sub), troubled: troubled?.(sub) ? 'troubled' : '', x: left - 10, y: top - 22, width: right - left + 20, height: bottom - top + 32}
  })
  return html`<div ref=${frame} class="graph" role="group" aria-label="Topology">
    ${!places ? html`<p class="quiet">Drawing ${graph.nodes.length} nodes…</p>` : html`
    <svg width=${places.width * scale} height=${places.height * scale} viewBox=${`0 0 ${places.width} ${places.height}`}>
      ${subs.map(s => html`<rect key=${s.name} class=${`sub ${s.troubled}`} x=${s.x} y=${s.y} width=${s.width} height=${s.height} rx="8" />`)}
      ${graph.edges.map(([from, to, step], i) => html`<path key=${`${from}>${to}`} class=${`edge ${step === null ? 'state' : figures.get(step)?.rate > 0 ? 'flows' : ''}`} d=${line(places.edges[i])} />`)}
      ${graph.nodes.map(n => html`<${Box} key=${n.id} node=${n} at=${places.nodes[n.id]} figures=${figures.get(n.id)} chosen=${chosen === n.id} choose=${choose} slowest=${slowest === n.id} />`)}
      ${subs.map(s => html`<text key=${s.name} class=${`small name ${s.troubled}`} x=${s.x + s.width / 2} y=${s.y + 14}>${short(s.caption, Math.max(s.troubled ? 34 : 0, Math.floor(s.width / 6)))}</text>`)}
    </svg>`}
  </div>
  <p><button type="button" onClick=${() => setZoom(scale * 1.25)} aria-label="Zoom in">+</button> <button type="button" onClick=${() => setZoom(scale / 1.25)} aria-label="Zoom out">−</button> <button type="button" onClick=${() => setZoom(innerWidth > 700 ? undefined : fit)}>Fit</button></p>`
}
