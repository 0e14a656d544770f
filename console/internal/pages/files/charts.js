// The last hour in charts, a line for each instance.
import {useEffect, useRef, useState} from 'preact/hooks'
import {usePoll} from './api.js'
import {bytes, Failure, html, number, rate, time} from './parts.js'

const charts = [
  ['Records per second', (s, was) => rate(s.records, was?.records, was && (s.time - was.time) / 1000) ?? null, number],
  ['Lag', s => s.lag, number],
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

// dataOf puts the samples of all instances on one time line.
const dataOf = (past, value) => {
  const times = [...new Set(past.flatMap(p => p.samples.map(s => Math.round(s.time / 5000) * 5)))].sort((a, b) => a - b)
  if (times.length === 1) times.unshift(times[0] - 300) // a single time has no axis
  return [times, ...past.map(p => {
    const at = new Map(p.samples.map((s, i) => [Math.round(s.time / 5000) * 5, value(s, p.samples[i - 1])]))
    return times.map(t => at.get(t))
  })]
}

const clock = seconds => time(seconds * 1000).slice(11, 19).replace(/:00$/, '')

// steps are those between two lines of a chart: whole numbers.
const steps = Array.from({length: 16}, (_, i) => [1, 2, 5].map(n => n * 10 ** i)).flat()

const colours = ['#1a8f8a', '#c2571a', '#7a5cc9', '#b8860b', '#c23a6b', '#4a7fd1']

const Chart = ({uPlot, title, past, value, unit}) => {
  const frame = useRef(), plot = useRef()
  const names = past.map(p => p.address || 'this instance').join('\n')
  useEffect(() => {
    const ink = getComputedStyle(frame.current).color
    const axis = {stroke: ink, grid: {stroke: '#8884', width: 1}, ticks: {stroke: '#8884', width: 1}}
    plot.current = new uPlot({
      title, width: frame.current.clientWidth, height: 220,
      scales: {x: {range: (_, first, last) => [Math.min(first ?? Date.now() / 1000, Date.now() / 1000 - 300), last ?? Date.now() / 1000]}, y: {range: (_, low, high) => [Math.min(0, low ?? 0), (high || 1) * 1.1]}},
      axes: [{...axis, values: (_, all) => all.map(clock)}, {...axis, size: 80, values: (_, all) => all.map(unit), incrs: steps}],
      series: [{value: (_, t) => t == null ? '–' : time(t * 1000)}, ...names.split('\n').map((label, i) => ({label, stroke: colours[i % colours.length], width: 2, value: (_, v) => v == null ? '–' : unit(v)}))],
    }, dataOf(past, value), frame.current)
    const sized = new ResizeObserver(() => plot.current.setSize({width: frame.current.clientWidth, height: 220}))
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
  return html`<h1>Last hour</h1><${Failure} error=${error ?? loaded.error} />
    ${data && loaded.uPlot && charts.map(([title, value, unit]) => html`<${Chart} key=${title} uPlot=${loaded.uPlot} title=${title} past=${data} value=${value} unit=${unit} />`)}`
}
