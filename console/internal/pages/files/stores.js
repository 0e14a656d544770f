// What is in the stores: a key, ranges, windows on a time line, and changes as they come.
import {useEffect, useRef, useState} from 'preact/hooks'
import {address, lines, show, useEvents, usePoll, write} from './api.js'
import {counted, duration, Failure, Field, html, number, span, submitted, Table, time, Value} from './parts.js'

const most = 1000

const idOf = r => write([r.key, r.window?.start, r.window?.end])

const isoOf = text => text && new Date(text).toISOString()

// TimeLine draws the windows of a key, as high as their values where these are numbers.
const TimeLine = ({rows}) => {
  const first = Math.min(...rows.map(r => r.window.start)), last = Math.max(...rows.map(r => Math.max(r.window.end, r.window.start + 1)))
  const heights = rows.map(r => Number(r.value)), top = Math.max(...heights.filter(isFinite), 1e-9)
  return html`<svg class="bars sheet" viewBox="0 0 1000 110" preserveAspectRatio="none" role="img" aria-label=${`${rows.length} windows from ${time(first)} to ${time(last)}`}>
    ${rows.map((r, i) => {
      const height = isFinite(heights[i]) ? Math.max(2, 90 * heights[i] / top) : 40
      return html`<rect key=${idOf(r)} x=${1000 * (r.window.start - first) / (last - first)} y=${100 - height} height=${height}
        width=${Math.max(2, 1000 * (r.window.end - r.window.start) / (last - first) - 1)}><title>${time(r.window.start)}: ${show(r.value)}</title></rect>`
    })}</svg>`
}

// useRows asks for rows once per question, even if it equals the last one, or follows them.
const useRows = (store, question, live) => {
  const [answer, set] = useState({})
  const path = question && address(`./api/stores/${encodeURIComponent(store)}/${live ? 'watch' : 'rows'}`, live ? question : {limit: 200, ...question})
  useEffect(() => {
    set({})
    if (!path || live) return
    const stop = new AbortController()
    lines(path, stop.signal).then(set, error => { if (!stop.signal.aborted) set({error}) })
    return () => stop.abort()
  }, [path, !live && question])
  const rows = useRef(new Map()), due = useRef()
  const draw = () => { // many changes are drawn at once
    due.current ??= setTimeout(() => {
      due.current = undefined
      set({rows: [...rows.current.values()].slice(0, most), more: rows.current.size > most})
    }, 200)
  }
  const change = fresh => row => {
    rows.current.delete(idOf(row)) // what has changed comes last in the map, and first in the table
    if (fresh) rows.current.set(idOf(row), {...row, new: rows.caughtUp})
    if (rows.current.size > 20 * most) rows.current.delete(rows.current.keys().next().value)
    draw()
  }
  useEffect(() => () => clearTimeout(due.current), [])
  useEvents(live && path, {
    begin: () => { rows.current = new Map(); rows.caughtUp = false; draw() },
    row: change(true), delete: change(false),
    'caught-up': () => { rows.caughtUp = true; draw() },
    problem: p => set(was => ({...was, error: new Error(p.detail)})),
  })
  return answer
}

const Store = ({store}) => {
  const {data: count} = usePoll(`./api/stores/${encodeURIComponent(store.name)}/count`, 10000)
  const [question, ask] = useState({})
  const [live, setLive] = useState(false)
  const {rows, more, error} = useRows(store.name, question, live)
  const timed = store.kind !== 'keyvalue'
  const shown = live && rows ? [...rows].reverse() : rows
  const submit = e => {
    const {since, until, ...rest} = submitted(e)
    ask({...rest, ...(timed && {since: isoOf(since), until: isoOf(until)})})
  }
  return html`<form class="ask" onSubmit=${submit}>
      <${Field} label="Key" name="key" />
      <${Field} label="From key" name="from" /><${Field} label="To key" name="to" />
      ${timed ? html`<${Field} label="Since" name="since" type="datetime-local" step="1" /><${Field} label="Until" name="until" type="datetime-local" step="1" />`
        : html`<${Field} label="Prefix" name="prefix" />`}
      ${!live && html`<label>Order<select name="order"><option value="">by key</option><option value="backward">backward</option></select></label>`}
      <button>Query</button>
      <button type="button" aria-pressed=${String(live)} onClick=${() => setLive(!live)}>Live</button>
    </form>
    ${count && html`<p class="quiet">About ${counted(count.rows, 'row')} in all.</p>`}
    <${Failure} error=${error} />
    ${!rows && !error && html`<p class="quiet">Asking…</p>`}
    ${timed && question.key && rows?.length > 1 && html`<${TimeLine} rows=${rows} />`}
    ${rows && html`<${Table} label="Rows" items=${shown} keyOf=${idOf} none="No rows found. Changes show once they are committed." columns=${[
      ['Key', r => html`<${Value} of=${r.key} />`, 'text'], ...(timed ? [['Window', r => span(r.window.start, r.window.end), 'n']] : []),
      ['Value', r => html`<${Value} of=${r.value} />`, 'text'], ['Timestamp', r => time(r.timestamp), 'n'],
    ]} />`}
    ${more && html`<p class="quiet">There are more than these ${number(rows.length)}. ${!live && html`<button type="button" onClick=${() => ask({...question, limit: rows.length * 5})}>More</button>`}</p>`}`
}

export const Stores = ({place: [name]}) => {
  const {data, error} = usePoll('./api/stores')
  const stores = data?.filter(s => s.queryable) ?? []
  const store = name ? stores.find(s => s.name === name) : stores[0]
  return html`<h1>Stores</h1>
    <${Failure} error=${error} />
    ${data && !store && html`<p class="quiet">${name ? html`There is no store ${name}. <a href="#/stores">All stores</a>` : 'The topology has no stores.'}</p>`}
    ${store && html`<form class="ask"><label>Store<select value=${store.name} onChange=${e => { location.hash = `#/stores/${encodeURIComponent(e.target.value)}` }}>
        ${stores.map(s => html`<option key=${s.name} value=${s.name} selected=${s === store}>${s.name}</option>`)}</select></label>
      <span class="quiet">${{keyvalue: 'keys', window: 'windows', session: 'sessions'}[store.kind]}, ${store.encodings}${store.topology && `, in topology ${store.topology}`}${store.retention && `, kept for ${duration(store.retention)} of event time (ktable.Retention)`}</span></form>
      <${Store} key=${store.name} store=${store} />`}`
}
