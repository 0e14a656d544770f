// SQL over the stores of an application. Only "millrace console" offers it.
import {useEffect, useRef, useState} from 'preact/hooks'
import {parse} from './api.js'
import {counted, Failure, html, number, Table, Value} from './parts.js'

// A Numeral is a number as the server wrote it, so that 1.0 stays a real.
class Numeral {
  constructor(text) { this.text = text }
}

const read = text => JSON.parse(text, (name, v, context) => typeof v === 'number' && name !== 'total' ? new Numeral(context?.source ?? `${v}`) : v)

const run = async (statement, signal) => {
  const response = await fetch('./api/sql', {method: 'POST', headers: {'Content-Type': 'application/json'}, body: JSON.stringify({statement}), signal})
  if (response.status === 401) location.reload() // to log in
  const text = await response.text()
  if (response.ok) return read(text)
  throw new Error(response.headers.get('Content-Type') === 'application/problem+json' ? parse(text).detail : text || response.statusText)
}

const Cell = ({of}) => of === null ? html`<span class="quiet">NULL</span>` : of instanceof Numeral ? of.text : html`<${Value} of=${of} />`

const Result = ({result: {columns, rows, total}, took}) => html`
  <p class=${total > rows.length ? 'warn' : 'quiet'} role="status">${total > rows.length
    ? `The first ${number(rows.length)} of ${counted(total, 'row')}; millrace sql prints all of them.`
    : `${counted(total, 'row')}, in ${number(Math.round(took))} ms.`}</p>
  ${total > 0 && html`<${Table} label="Result" items=${rows.map((cells, i) => ({cells, i}))} keyOf=${r => r.i}
    columns=${columns.map((name, i) => [name, r => html`<${Cell} of=${r.cells[i]} />`, rows.some(r => r[i] instanceof Numeral) ? 'n' : 'text'])} />`}`

// useTables returns the tables with their columns. A row of .schema is a table, a column, its type and its source.
const useTables = () => {
  const [state, set] = useState({})
  useEffect(() => {
    const stop = new AbortController()
    run('.schema', stop.signal).then(
      ({rows, total}) => set({tables: [...Map.groupBy(rows, ([table]) => table)], more: total > rows.length}),
      error => { if (!stop.signal.aborted) set({error}) })
    return () => stop.abort()
  }, [])
  return state
}

const Tables = ({choose}) => {
  const {tables, more, error} = useTables()
  return html`<h2>Tables</h2>
    <${Failure} error=${error} />
    ${tables && html`<${Table} label="Tables" items=${tables} keyOf=${([name]) => name} none="The application has no stores." columns=${[
      ['Table', ([name]) => html`<button type="button" class="mono" onClick=${() => choose(`SELECT * FROM ${name} LIMIT 100`)}>${name}</button>`, 'text'],
      ['Columns', ([, columns]) => columns.map(([, name, type, source], i) =>
        html`${i > 0 && ', '}<span class="mono">${name}</span> <span class="quiet">${type}${source.endsWith('hidden') && ` (${source})`}</span>`), 'text'],
    ]} />`}
    ${more && html`<p class="warn">This list is incomplete. Run .tables, or .schema with a table's name.</p>`}`
}

export const SQL = () => {
  const [statement, setStatement] = useState(sessionStorage.getItem('millrace-sql') ?? '')
  const [{running, result, took, error}, set] = useState({})
  const stop = useRef()
  useEffect(() => () => stop.current?.abort(), [])
  const start = text => {
    stop.current?.abort()
    const {signal} = stop.current = new AbortController(), began = performance.now()
    setStatement(text)
    sessionStorage.setItem('millrace-sql', text)
    set({running: true})
    run(text, signal).then(result => set({result, took: performance.now() - began}), error => { if (!signal.aborted) set({error}) })
  }
  const cancel = () => {
    stop.current.abort()
    set({})
  }
  const submit = e => {
    e.preventDefault()
    start(e.currentTarget.elements.statement.value)
  }
  return html`<h1>SQL</h1>
    <form class="ask sql" onSubmit=${submit}>
      <label>A SELECT in SQLite's dialect. Ctrl+Enter runs it.
        <textarea name="statement" class="mono" rows="5" spellcheck=${false} autocapitalize="off" required value=${statement}
          onInput=${e => setStatement(e.target.value)}
          onKeyDown=${e => { if (e.key === 'Enter' && (e.ctrlKey || e.metaKey)) e.target.form.requestSubmit() }} /></label>
      <button>Run</button>
      ${running && html`<button type="button" onClick=${cancel}>Cancel</button><span class="quiet" role="status">Running…</span>`}
    </form>
    <${Failure} error=${error} />
    ${result && html`<${Result} result=${result} took=${took} />`}
    <${Tables} choose=${start} />`
}
