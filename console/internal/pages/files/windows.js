// Whether the windows of a store are open, and when they close.
import {useEffect, useState} from 'preact/hooks'
import {get, show} from './api.js'
import {counted, duration, html, moment} from './parts.js'

export const windowsPath = store => `./api/stores/${encodeURIComponent(store)}/windows`

// rulesOf gives the settings of a store's operator, such as its grace period.
export const rulesOf = (topology, store) => topology.subTopologies.flatMap(s => s.stores ?? []).find(s => s.name === store)?.rules ?? {}

// closingOf says when the window of a row closes, and whether it is open; undefined: that is not known. Each task has
// its own watermark. As long as the partition of the row is not known, all tasks have to agree.
export const closingOf = (row, windows, partitions) => {
  const at = row.window.end + windows.closesAfter
  const home = partitions.get(show(row.key))
  const tasks = windows.tasks.filter(t => t.watermark !== undefined && (!home || home.includes(t.partition)))
  const open = tasks.filter(t => t.watermark < at).length
  if (tasks.length === 0 || !home && windows.missing > 0 || open > 0 && open < tasks.length) return {at}
  return {at, open: open > 0, watermark: home || tasks.length === 1 ? tasks[0].watermark : undefined}
}

// batchOf gives as many keys as fit into one request.
const batchOf = keys => {
  let length = 0
  return keys.filter(key => key.length < 500).slice(0, 100).filter(key => (length += encodeURIComponent(key).length + 5) < 6000)
}

// usePartitions finds the partitions that hold the keys of rows, where they decide something. It gives them by key.
export const usePartitions = (store, rows, windows, oneKey) => {
  const [{partitions, asked}, set] = useState({partitions: new Map(), asked: new Map()})
  const wanted = windows?.closesAfter === undefined ? [] : (rows ?? []).filter(r => oneKey || closingOf(r, windows, partitions).open === undefined)
  const keys = [...new Set(wanted.filter(r => !r.key?.$bytes).map(r => show(r.key)))].filter(key => !partitions.has(key) && asked.get(key) !== windows)
  const [busy, setBusy] = useState(false)
  useEffect(() => {
    const batch = batchOf(keys)
    if (busy || batch.length === 0) return
    setBusy(true)
    // A key that is not found is shown as not known, and is asked for again with the next watermarks.
    get(`${windowsPath(store)}?${new URLSearchParams(batch.map(key => ['key', key]))}`).catch(() => ({tasks: []})).then(({tasks}) => {
      const homes = batch.map(key => [key, tasks.filter(t => t.keys?.includes(key)).map(t => t.partition)]).filter(([, home]) => home.length)
      const recent = all => new Map(all.slice(-5000))
      set({partitions: recent([...partitions, ...homes]), asked: recent([...asked, ...batch.map(key => [key, windows])])})
      setBusy(false)
    })
  })
  return partitions
}

// Closing is the state of one window.
export const Closing = ({of: {at, open}}) => open === false ? html`<span>closed</span>`
  : html`<span class="warn">${open ? 'open' : 'not known'}</span>, closes when event time reaches <span class="nowrap">${moment(at)}</span>`

// Rules explain when the windows of a store close.
export const Rules = ({kind, rules, windows}) => {
  const one = kind === 'session' ? 'session' : 'window'
  const marks = windows.tasks.map(t => t.watermark).filter(at => at !== undefined)
  const [low, high] = [Math.min(...marks), Math.max(...marks)]
  return html`<p class="quiet">Windows: ${rules.windows}. A ${one} closes when event time has passed its end by ${
    kind === 'session' ? 'the gap and ' : ''}the grace period of ${duration(rules.graceMs ?? 0)}, and later records are late. ${
    rules.onClose && `Its result is sent only when it closes. `}${
    marks.length > 0 && `Event time is at ${moment(low)}${high > low ? ` to ${moment(high)}, depending on the task` : ''}. `}${
    windows.missing > 0 && html`<span class="warn">It is not known for ${counted(windows.missing, 'task')}.</span>`}</p>`
}
