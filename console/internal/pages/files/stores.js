// What is in the stores: a key, ranges, windows on a time line, and changes as they come.
import {useEffect, useLayoutEffect, useRef, useState} from 'preact/hooks'
import {address, get, lines, parameters, useEvents, usePoll, write} from './api.js'
import {counted, duration, Failure, Field, html, number, span, submitted, Table, time, Value} from './parts.js'
import {setStale} from './stale.js'
import {TimeLine} from './timeline.js'
import {Trouble} from './trouble.js'
import {Closing, closingOf, Rules, rulesOf, usePartitions, windowsPath} from './windows.js'

// most is the number of rows that Live shows.
const most = 1000

// fields are the parameters of a question, in the form, in the address of the page and in the request.
const fields = ['index', 'key', 'from', 'to', 'prefix', 'since', 'until', 'order']

const isTime = field => field === 'since' || field === 'until'

const idOf = r => write([r.key, r.window?.start, r.window?.end])

const pathOf = (store, what) => `./api/stores/${encodeURIComponent(store.name)}/${what}`

// useAnswer asks for rows once per round, even if the path is the same. It asks for the watermarks first, so that no
// window is called closed whose row is older than its close.
const useAnswer = (store, path, round) => {
  const [answer, set] = useState({})
  useEffect(() => {
    set({})
    if (!path) return
    const stop = new AbortController()
    const add = more => { if (!stop.signal.aborted) set(was => ({...was, ...more})) }
    const ask = async () => {
      const windows = store.kind === 'keyvalue' ? undefined : await get(windowsPath(store.name), stop.signal)
      add({windows, at: Date.now(), ...await lines(path, stop.signal)})
    }
    ask().catch(error => add({error}))
    get(pathOf(store, 'count'), stop.signal).then(count => add({count}), () => {}) // no count is shown, and the rows tell why
    return () => stop.abort()
  }, [path, round])
  return answer
}

// useWatch follows rows. It gives those that have changed, the latest first, and then the first of the others.
const useWatch = path => {
  const [answer, set] = useState({})
  const seen = useRef(), due = useRef()
  const fresh = () => ({present: new Map(), changed: new Map(), read: 0})
  const draw = () => { // many changes are drawn at once
    due.current ??= setTimeout(() => {
      due.current = undefined
      const {present, changed, read, caughtUp, cut, error, lost} = seen.current
      const rows = [...[...changed.values()].reverse(), ...present.values()]
      set({path, rows: caughtUp || rows.length ? rows.slice(0, most) : undefined, more: cut || rows.length > most, reading: !caughtUp && !error && read, error, lost})
    }, 200)
  }
  useLayoutEffect(() => {
    seen.current = fresh()
    set({})
    return () => {
      due.current = clearTimeout(due.current)
      setStale(seen)
    }
  }, [path])
  const change = exists => row => {
    const s = seen.current, id = idOf(row)
    s.present.delete(id)
    s.changed.delete(id)
    if (!s.caughtUp) {
      if (++s.read <= most) s.present.set(id, row)
      else s.cut = true
    } else if (exists && s.changed.set(id, {...row, new: true}).size > most) {
      s.cut = s.changed.delete(s.changed.keys().next().value)
    }
    draw()
  }
  const end = (error, lost) => {
    const s = seen.current
    if (!s.error && (s.caughtUp || s.read > 0)) setStale(seen, Date.now())
    Object.assign(s, {error, lost})
    draw()
  }
  useEvents(path, {
    begin: () => { seen.current = fresh(); setStale(seen); draw() },
    row: change(true), delete: change(false),
    'caught-up': () => { seen.current.caughtUp = true; draw() },
    problem: p => end(new Error(p.detail), false), lost: error => end(error, true),
  })
  return answer.path === path ? answer : {}
}

// A Question is the form. It shows what the address of the page asks.
const Question = ({timed, indexes, question, live, ask}) => {
  const form = useRef()
  useLayoutEffect(() => {
    for (const field of fields.filter(field => form.current.elements[field])) {
      const text = question[field] ?? ''
      form.current.elements[field].value = text && isTime(field) ? time(Date.parse(text)).slice(0, 19).replace(' ', 'T') : text
    }
  }, [write(question), live])
  const send = (typed, live) => ask({
    order: question.order, ...Object.fromEntries(Object.entries(typed).map(([field, text]) => [field, text && isTime(field) ? new Date(text).toISOString() : text])),
  }, live)
  return html`<form class="ask" ref=${form} onSubmit=${e => send(submitted(e), live)}>
    ${indexes && html`<label>Keys are<select name="index"><option value="">those of the rows</option>
      ${indexes.map(x => html`<option key=${x.name} value=${x.name}>values of index ${x.name}</option>`)}</select></label>`}
    <${Field} label="Key" name="key" />
    <${Field} label="From key" name="from" /><${Field} label="To key" name="to" />
    ${timed ? html`<${Field} label="Since" name="since" type="datetime-local" step="1" /><${Field} label="Until" name="until" type="datetime-local" step="1" />`
      : html`<${Field} label="Prefix" name="prefix" />`}
    <label>Order${live ? html`<select key="live" disabled><option>latest first</option></select>`
      : html`<select key="order" name="order"><option value="">by key</option><option value="backward">backward</option></select>`}</label>
    <button>Query</button>
    <button type="button" aria-pressed=${String(live)} onClick=${() => send(Object.fromEntries(new FormData(form.current)), !live)}>Live</button>
  </form>`
}

const Store = ({store, rules}) => {
  const given = parameters(), live = given.live === '1', timed = store.kind !== 'keyvalue'
  const question = Object.fromEntries(fields.filter(field => given[field]).map(field => [field, given[field]]))
  const [round, setRound] = useState(0)
  const [longer, setLonger] = useState({}) // the limit, which holds for one question
  const limit = longer.of === write(question) ? longer.limit : 200
  const ask = (typed, live) => {
    location.hash = address(`#/stores/${encodeURIComponent(store.name)}`, {...Object.fromEntries(fields.map(field => [field, typed[field]])), live: live ? 1 : ''})
    if (write(parameters()) === write(given)) setRound(round + 1) // no new address has it asked
  }
  const answer = useAnswer(store, !live && address(pathOf(store, 'rows'), {...question, limit}), round)
  const watch = useWatch(live && address(pathOf(store, 'watch'), {...question, order: ''}))
  const {rows, more, error, at, count, reading, lost} = live ? watch : answer
  // A watch waits in silence for tasks that do not run, so the application is asked whether they do.
  const {data: overview} = usePoll(live || !rows ? './api/app' : null, 2000)
  const polled = usePoll(live && timed ? windowsPath(store.name) : null, 2000).data
  const windows = live ? polled : answer.windows
  const oneKey = timed && rows?.length > 0 && new Set(rows.map(r => write(r.key))).size === 1
  const partitions = usePartitions(store.name, rows, windows, oneKey)
  const closing = windows?.closesAfter === undefined ? undefined : r => closingOf(r, windows, partitions)
  const toKey = r => address(`#/stores/${encodeURIComponent(store.name)}`, {...question, from: '', to: '', key: typeof r.key === 'string' ? r.key : write(r.key), live: given.live})
  return html`<${Question} timed=${timed} indexes=${store.indexes} question=${question} live=${live} ask=${ask} />
    ${closing && html`<${Rules} kind=${store.kind} rules=${rules} windows=${windows} />`}
    ${at && html`<p class="quiet">Committed rows as of ${time(at).slice(0, -4)}. ${count && `About ${counted(count.rows, 'row')} in all.`}</p>`}
    <${Failure} error=${error && live ? {message: `${lost ? 'Live is interrupted, and tries again' : 'Live has stopped'}: ${error.message}`} : error} />
    <${Trouble} overview=${overview}><b>${rows ? 'Changes may be missing.' : 'The rows may be unavailable.'}</b><//>
    ${!error && (reading > 0 ? html`<p class="warn">Reading the rows: ${number(reading)} so far.</p>` : !rows && html`<p class="quiet">Waiting for the rows…</p>`)}
    ${oneKey && html`<${TimeLine} rows=${rows} closing=${closing} partial=${more} />`}
    ${rows && !(more && rows.length === 0) && html`<${Table} label="Rows" items=${rows} keyOf=${idOf} none="No rows found. Changes show once they are committed." columns=${[
      ['Key', r => html`<${Value} of=${r.key} />`, 'text'], ...(timed ? [['Window', r => span(r.window.start, r.window.end), 'n']] : []),
      ...(question.index ? [[question.index, r => html`<${Value} of=${r.indexed?.[question.index]} />`, 'text']] : []),
      ...(closing ? [['State', r => html`<${Closing} of=${closing(r)} />`]] : []),
      ['Value', r => html`<${Value} of=${r.value} />`, 'text'], ['Timestamp', r => time(r.timestamp), 'n'],
      ...(timed && !oneKey ? [['Time line', r => r.key !== '' && !r.key?.$bytes && html`<a href=${toKey(r)}>Draw</a>`]] : []),
    ]} />`}
    ${more && html`<p class="quiet">There are more than these ${number(rows.length)}. ${
      live ? 'A row that changes comes to the top.' : html`<button type="button" onClick=${() => setLonger({of: write(question), limit: limit * 5})}>More</button>`}</p>`}`
}

export const Stores = ({topology, place: [name]}) => {
  const {data, error} = usePoll('./api/stores')
  const stores = data?.filter(s => s.queryable) ?? []
  const store = name ? stores.find(s => s.name === name) : stores[0]
  return html`<h1>Stores</h1>
    <${Failure} error=${error} />
    ${data && !store && html`<p class="quiet">${name ? html`There is no store ${name}. <a href="#/stores">All stores</a>` : 'The topology has no stores.'}</p>`}
    ${store && html`<form class="ask"><label>Store<select value=${store.name} onChange=${e => { location.hash = `#/stores/${encodeURIComponent(e.target.value)}` }}>
        ${stores.map(s => html`<option key=${s.name} value=${s.name} selected=${s === store}>${s.name}</option>`)}</select></label>
      <span class="quiet">${{keyvalue: 'keys', window: 'windows', session: 'sessions'}[store.kind]}, ${store.encodings}${store.topology && `, in topology ${store.topology}`}${store.retention && `, kept for ${duration(store.retention)} of event time (ktable.Retention)`}</span></form>
      <${Store} key=${store.name} store=${store} rules=${rulesOf(topology, store.name)} />`}`
}
