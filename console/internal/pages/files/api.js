// What the pages ask of the server.
import {useEffect, useRef, useState} from 'preact/hooks'
import {setStale} from './stale.js'

// parse reads JSON. Whole numbers that a double would change become BigInts.
export const parse = text => JSON.parse(text, (_, v, context) =>
  typeof v === 'number' && Number.isInteger(v) && !Number.isSafeInteger(v) && /^-?\d+$/.test(context?.source) ? BigInt(context.source) : v)

// write gives a value as JSON, which parse reads.
export const write = (v, indent) => JSON.stringify(v, (_, v) => typeof v !== 'bigint' ? v : JSON.rawJSON ? JSON.rawJSON(`${v}`) : `${v}`, indent)

// show gives a key or value as a person reads it: a string without its quotes.
export const show = v => typeof v === 'string' ? v : v === undefined ? '' : write(v)

// address makes a path with its parameters, without those that are empty.
export const address = (path, parameters = {}) => {
  const given = Object.entries(parameters).filter(([, v]) => v !== '' && v != null)
  return given.length ? `${path}?${new URLSearchParams(given)}` : path
}

// parameters gives what follows the ? in the address of the page: #/stores/NAME?key=K.
export const parameters = () => Object.fromEntries(new URLSearchParams(location.hash.replace(/^[^?]*/, '')))

// session.loggedIn is true once the server has said that this browser has logged in.
export const session = {loggedIn: false}

const failure = async response => {
  const text = await response.text()
  let detail
  try {
    detail = parse(text).detail
  } catch {} // it is not from the console, but from a proxy
  return Object.assign(new Error(detail ?? (text || response.statusText)), {status: response.status})
}

const unreachable = () => new Error(`The console at ${location.host} does not respond.`)

// request gives a response that is no failure.
const request = async (path, options) => {
  const response = await fetch(path, options).catch(error => { throw error.name === 'AbortError' ? error : unreachable() })
  if (response.status === 401) location.reload() // to log in
  if (!response.ok) throw await failure(response)
  session.loggedIn ||= response.headers.has('Millrace-Login')
  return response
}

export const get = async (path, signal) => parse(await (await request(path, {signal})).text())

export const post = async (path, body) =>
  parse(await (await request(path, {method: 'POST', headers: {'Content-Type': 'application/json'}, body: write(body)})).text())

export const logOut = () => request('./logout', {method: 'POST'}).then(() => location.reload())

// lines reads an answer that is a value a line. Its last line says whether it is whole.
export const lines = async (path, signal) => {
  const response = await request(path, {signal})
  const all = (await response.text()).trimEnd().split('\n').map(parse)
  const last = all.pop()
  if (!last?.end) throw new Error(last?.detail ?? 'the answer was cut off')
  return {rows: all, more: last.more}
}

// overdue is by how many ms an answer may be late before the last one counts as out of date.
const overdue = 5000
// patience is after how many ms a poll gives a request up. The server waits 15 s for the brokers.
const patience = 30000
// again is the pause in ms before what has failed is tried again.
const again = 2000

// passing says whether the same request may succeed later.
const passing = error => !(error.status < 500) || error.status === 429

// usePoll asks a path again and again while the page is seen. Without an interval it asks until it has an answer. If an
// answer fails or is overdue, the last one stays, and the frame greys the page out and shows its age.
export const usePoll = (path, every) => {
  const [state, set] = useState({})
  useEffect(() => {
    if (!path) return
    const stop = new AbortController()
    let next, aging, at, asking, done
    const ask = async () => {
      if (asking || done || document.hidden) return
      clearTimeout(next)
      asking = true
      try {
        const data = await get(path, AbortSignal.any([stop.signal, AbortSignal.timeout(patience)]))
        if (stop.signal.aborted) return
        set(was => ({data, before: was.path === path ? was.data : undefined, path}))
        at = Date.now()
        done = !every
        setStale(stop)
        clearTimeout(aging)
        if (every) aging = setTimeout(() => setStale(stop, at), every + overdue)
      } catch (error) {
        if (stop.signal.aborted) return
        set(was => ({...(was.path === path ? was : {path}), error}))
        done = !every && !passing(error)
        setStale(stop, at)
      }
      asking = false
      next = setTimeout(ask, every || again)
    }
    document.addEventListener('visibilitychange', ask)
    ask()
    return () => {
      stop.abort()
      clearTimeout(next)
      clearTimeout(aging)
      setStale(stop)
      document.removeEventListener('visibilitychange', ask)
    }
  }, [path, every])
  return state.path === path ? state : {}
}

// useEvents follows a path that answers with events; on has a function for each kind. null: it follows nothing.
//
// on.problem also gets the reason why a request was rejected. on.lost is called, with an error, if the connection
// breaks or has a problem that may pass; the path is then followed anew. Without on.lost, every problem is final.
export const useEvents = (path, on) => {
  const latest = useRef(on)
  latest.current = on
  useEffect(() => {
    if (!path) return
    const stop = new AbortController()
    let source, next
    const end = (problem, mayPass) => {
      source.close()
      if (stop.signal.aborted) return
      if (!mayPass || !latest.current.lost) return latest.current.problem?.(problem)
      latest.current.lost(new Error(problem.detail))
      next = setTimeout(follow, again)
    }
    // An EventSource does not tell why it was rejected, so the request is repeated.
    const explain = () => request(path, {signal: stop.signal})
      .then(response => { response.body.cancel(); return new Error('The request was rejected.') }, error => error)
      .then(error => end({detail: error.message, status: error.status}, passing(error)))
    const follow = () => {
      source = new EventSource(path)
      for (const kind of Object.keys(on).filter(kind => kind !== 'problem' && kind !== 'lost')) {
        source.addEventListener(kind, e => latest.current[kind](parse(e.data)))
      }
      source.addEventListener('problem', e => end(parse(e.data), parse(e.data).retryable))
      source.onerror = () => source.readyState === EventSource.CLOSED ? explain() : latest.current.lost?.(unreachable()) // it reconnects
    }
    follow()
    return () => {
      stop.abort()
      clearTimeout(next)
      source.close()
    }
  }, [path])
}
