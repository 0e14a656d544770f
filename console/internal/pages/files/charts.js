// The last hour in charts, a line for each instance.
import {useEffect, useRef, useState} from 'preact/hooks'
import {usePoll} from './api.js'
import {bytes, Failure, html, number, rate, span, time} from './parts.js'

const charts = [
  ['Records per second', (s, was) => rate(s.records, was?.records, was && (s.time - was.time) / 1000) ?? null, number],
  ['Lag', s => s.lagUnknown ? null : s.lag, number, true],
  ['Dropped', s => s.dropped, number],
  ['State on disk', s => s.stateBytes, bytes],
  ['Memory of state and records', s => s.memory, bytes],
]

// library loads uPlot, which is no module.
let loading
const library = () => loading ??= new Promise((done, fail) => {
  const style = document.createElement('link'), script = document.createElement('script')
  Object.assign(style, {rel: 'stylesheet', href: './files/vendor/uPlot.min.css'})
  Object.assign(script, {src: './files/vendor/uPlot.iife.min.js', onload: () => done(window.uPlot), onerror: () => fail(new Error('the charts can\'t be loaded'))})
  document.head.append(style, script)
})

const slot = sample => Math.round(sample.time / 5000) * 5

// wholeOf gives the lag of the whole application, as if it were that of an instance. Every instance measures it.
const wholeOf = past => {
  const samples = new Map()
  for (const s of past.flatMap(p => p.samples)) {
    if (samples.get(slot(s))?.lagUnknown !== false) samples.set(slot(s), {time: s.time, lag: s.uncommitted, lagUnknown: s.uncommitted === undefined})
  }
  return {label: 'whole application, not committed', samples: [...samples.values()].sort((a, b) => a.time - b.time)}
}

// gapsOf gives the periods in which the lag of the application was not known. Its start is none.
const gapsOf = ({samples}) => {
  const gaps = []
  samples.forEach((s, i) => {
    if (!s.lagUnknown || i === 0) return
    if (samples[i - 1].lagUnknown && gaps.length) gaps.at(-1).to = s.time
    else gaps.push({from: s.time, to: s.time})
  })
  return gaps
}

// dataOf puts the samples of all instances on one time line. A line goes on over undefined, and is broken by null.
const dataOf = (past, value) => {
  const times = [...new Set(past.flatMap(p => p.samples.map(slot)))].sort((a, b) => a - b)
  if (times.length === 1) times.unshift(times[0] - 300) // a single time has no axis
  return [times, ...past.map(p => {
    const at = new Map(p.samples.map((s, i) => [slot(s), value(s, p.samples[i - 1])]))
    return times.map(t => at.has(t) ? at.get(t) : at.has(t - 5) && at.has(t + 5) ? undefined : null)
  })]
}

const clock = seconds => time(seconds * 1000).slice(11, 19).replace(/:00$/, '')

// steps are those between two lines of a chart: whole numbers.
const steps = Array.from({length: 16}, (_, i) => [1, 2, 5].map(n => n * 10 ** i)).flat()

const colours = ['#1a8f8a', '#c2571a', '#7a5cc9', '#b8860b', '#c23a6b', '#4a7fd1']

const Chart = ({uPlot, title, past, value, unit}) => {
  const frame = useRef(), plot = useRef()
  const names = past.map(p => p.label ?? `${p.address || 'this instance'}${p.error ? ' (absent)' : ''}`).join('\n')
  useEffect(() => {
    const ink = getComputedStyle(frame.current).color
    const axis = {stroke: ink, grid: {stroke: '#8884', width: 1}, ticks: {stroke: '#8884', width: 1}}
    plot.current = new uPlot({
      title, width: frame.current.clientWidth, height: 220,
      scales: {x: {range: (_, first, last) => [Math.min(first ?? Date.now() / 1000, Date.now() / 1000 - 300), last ?? Date.now() / 1000]}, y: {range: (_, low, high) => [Math.min(0, low ?? 0), (high || 1) * 1.1]}},
      axes: [{...axis, space: 80, values: (_, all) => all.map(clock)}, {...axis, size: 80, values: (_, all) => all.map(unit), incrs: steps}],
      series: [{value: (_, t) => t == null ? '–' : time(t * 1000)}, ...names.split('\n').map((label, i) => ({label, stroke: past[i].label ? ink : colours[i % colours.length], dash: past[i].label && [6, 4], width: 2, value: (_, v) => v == null ? '–' : unit(v)}))],
    }, dataOf(past, value), frame.current)
    const sized = new ResizeObserver(([entry]) => plot.current.setSize({width: entry.contentRect.width, height: 220}))
    sized.observe(frame.current)
    return () => { sized.disconnect(); plot.current.destroy() }
  }, [uPlot, names])
  useEffect(() => { plot.current?.setData(dataOf(past, value)) }, [past])
  return html`<div class="chart" ref=${frame} role="img" aria-label=${`${title}, last hour`}></div>`
}

export const Charts = () => {
  const {data, error} = usePoll('./api/history', 5000)
  const [loaded, set] = useState({})
  useEffect(() => { library().then(uPlot => set({uPlot}), error => set({error})) }, [])
  const whole = data && wholeOf(data)
  const second = ms => ms - ms % 1000
  const notes = data ? [
    ...data.filter(p => p.error).map(p => `${p.address || 'An instance'} has no samples${p.samples.length ? ` after ${time(p.samples.at(-1).time).slice(0, -4)}` : ''}, because ${p.error}`),
    ...gapsOf(whole).slice(-5).map(g => `The lag is not known for ${span(second(g.from), second(g.to + 5000))}, because the brokers did not report all offsets.`),
  ] : []
  return html`<h1>Last hour</h1><${Failure} error=${error ?? loaded.error} />
    ${notes.length > 0 && html`<div class="trouble" role="status"><ul>${notes.map(note => html`<li key=${note}>${note}</li>`)}</ul></div>`}
    ${data && loaded.uPlot && charts.map(([title, value, unit, withWhole]) => html`<${Chart} key=${title} uPlot=${loaded.uPlot} title=${title} past=${withWhole ? [...data, whole] : data} value=${value} unit=${unit} />`)}`
}
