// The records of a topic: the newest, a search, or those that come.
import {useEffect, useLayoutEffect, useRef, useState} from 'preact/hooks'
import {address, get} from './api.js'
import {Datum} from './datum.js'
import {bytes, counted, Failure, Field, html, number, span, Table, time} from './parts.js'
import {useQuery} from './query.js'
import {Cause, causeHeader, Replay} from './replay.js'
import {useTail} from './tail.js'

const fields = ['key', 'contains', 'partition', 'offset', 'since']

const idOf = r => r.number ?? `${r.partition}:${r.offset}`

const Note = ({children}) => html`<div class="quiet">${children}</div>`

const Key = ({of: r}) => r.keyFormat !== 'omitted' && html`<${Datum} text=${r.key} none="no key" />
  ${r.keySchema && html`<${Note}>${r.keySchema}<//>`}
  ${r.window && html`<${Note}>${r.window.end ? span(r.window.start, r.window.end) : `from ${time(r.window.start)}`}<//>`}`

const Content = ({of: r}) => html`${r.valueFormat !== 'omitted' && html`<${Datum} text=${r.value} none="tombstone" />`}
  ${r.valueSchema && html`<${Note}>${r.valueSchema}<//>`}${r.error && html`<p class="warn">${r.error}</p>`}`

const Headers = ({of = []}) => of.map(h => html`<div><span class="quiet">${h.name}=</span><${Datum} text=${h.value} none="no value" /></div>`)

// useFound searches, unless path is false. Each new round searches again.
const useFound = (path, question, round) => {
  const id = path && `${round} ${address(path, question)}`
  const [state, set] = useState({})
  const current = useRef()
  const forward = Boolean(question.since || question.offset)
  const load = parameters => {
    const search = current.current
    if (search.busy) return
    search.busy = true
    set(was => ({...(was.id === id && was), id, busy: true, error: undefined}))
    get(address(path, parameters), search.stop.signal).then(next => was => ({
      ...next, id, records: [...was.records ?? [], ...next.records.filter(r => !was.records?.some(old => idOf(old) === idOf(r)))],
      searched: (was.searched ?? 0) + next.searched, undecoded: (was.undecoded ?? 0) + (next.undecoded ?? 0), warning: next.warning ?? was.warning,
    }), error => was => ({...was, busy: false, error})).then(change => {
      search.busy = false
      if (!search.stop.signal.aborted) set(change)
    })
  }
  useEffect(() => {
    if (!id) return
    const search = current.current = {stop: new AbortController()}
    load(question)
    return () => {
      search.stop.abort()
      set({})
    }
  }, [id])
  const {offset, since, ...filter} = question
  return {
    ...(state.id === id && state), forward,
    further: () => load({...filter, [forward ? 'after' : 'before']: state.more}),
    // add puts a record that was written after the search on top.
    add: ({partition, offset}) => get(address(path, {partition, offset, limit: 1, text: true})).then(
      ({records}) => set(was => was.id === id ? {...was, records: [...records.map(r => ({...r, new: true})), ...was.records], searched: was.searched + records.length} : was),
      error => set(was => was.id === id ? {...was, error} : was)),
  }
}

// LeftOut says which records a search or a tail could not look at.
const LeftOut = ({of: {uncommitted, undecoded} = {}}) => html`
  ${uncommitted > 0 && html`<p class="warn">${counted(uncommitted, 'offset')} at the end not shown: an <a href="#/transactions">open transaction</a> holds them back.</p>`}
  ${undecoded > 0 && html`<p class="warn">${counted(undecoded, 'record')} could not be decoded, and may match.</p>`}`

const SearchState = ({of}) => html`
  ${of.warning && html`<p class="warn">${of.warning}</p>`}
  ${of.timedOut && html`<p class="warn" role="status">The search ran out of time, and is incomplete.</p>`}
  <${LeftOut} of=${of} />`

const TailState = ({of: {records, arrived, health, gap, lost}}) => html`
  ${lost && html`<p class="bad" role="alert">Not live since ${time(lost.since).slice(0, -4)}: ${lost.message}. Trying again…</p>`}
  ${health?.error && html`<p class="bad" role="alert">New records may be missing: ${health.error}</p>`}
  ${gap && html`<p class="warn" role="status">Records may have been missed: the topic was truncated or recreated while Live was cut off.</p>`}
  ${health?.behind > 0 && html`<p class="warn">Live is ${counted(health.behind, 'offset')} behind.</p>`}
  <${LeftOut} of=${health} />
  ${arrived > 0 && html`<p class=${arrived > records.length ? 'warn' : 'quiet'}>${number(arrived)} arrived${arrived > records.length && `, ${number(arrived - records.length)} not shown`}.</p>`}`

// local writes a time as a field of the type datetime-local wants it.
const local = text => isNaN(new Date(text)) ? '' : time(new Date(text).getTime()).replace(' ', 'T').slice(0, -4)

const Form = ({question, live, ask}) => {
  const form = useRef()
  useLayoutEffect(() => {
    for (const name of fields) form.current.elements[name].value = name === 'since' ? local(question.since) : question[name] ?? ''
  }, [JSON.stringify(question)])
  const send = live => {
    const given = Object.fromEntries(new FormData(form.current))
    ask({...given, since: given.since && new Date(given.since).toISOString(), live: live ? 1 : ''})
  }
  return html`<form class="ask" ref=${form} onSubmit=${e => { e.preventDefault(); send(live) }}>
    <${Field} label="Key" name="key" /><${Field} label="Contains" name="contains" />
    <${Field} label="Partition" name="partition" class="short" inputmode="numeric" /><${Field} label="From offset" name="offset" class="short" inputmode="numeric" disabled=${live} />
    <${Field} label="Since" name="since" type="datetime-local" step="1" disabled=${live} />
    <button>Search</button>
    <button type="button" aria-pressed=${String(live)} onClick=${() => send(!live)}>Live</button>
  </form>`
}

// Records shows a topic. Dead letters have their cause beside them, and onReplay is called after each replay.
export const Records = ({topic, letters, replays, onReplay}) => {
  const path = `./api/topics/${encodeURIComponent(topic)}`
  const [query, go] = useQuery()
  const [round, setRound] = useState(0)
  const live = query.live === '1'
  const question = Object.fromEntries(fields.filter(name => query[name]).map(name => [name, query[name]]))
  const {offset, since, ...filter} = question
  const found = useFound(!live && `${path}/records`, {...question, text: true}, round)
  const tail = useTail(live && `${path}/tail`, {...filter, text: true})
  const {records, error} = live ? tail : found
  const replayed = ({again}) => {
    if (again?.topic === topic && !live) found.add(again)
    onReplay()
  }
  const columns = [
    ['Partition', r => r.partition, 'n'], ['Offset', r => String(r.offset), 'n'], ['Time', r => time(r.timestamp), 'n'], ['Key', r => html`<${Key} of=${r} />`, 'text'],
    ...(letters ? [['Cause', r => html`<${Cause} of=${r} />`, 'text']] : []),
    ...(replays || records?.some(r => r.replayed) ? [['Replay', r => html`<${Replay} topic=${topic} of=${r} among=${records} allowed=${replays} onReplay=${replayed} />`, 'text']] : []),
    ['Value', r => html`<${Content} of=${r} />`, 'text'],
    ['Headers', r => html`<${Headers} of=${letters ? r.headers?.filter(h => !h.name.startsWith(causeHeader)) : r.headers} />`, 'text'], ['Size', r => bytes(r.bytes), 'n'],
  ]
  const guessed = ['key', 'value'].filter(part => records?.some(r => r[`${part}Format`] === 'guessed'))
  const none = live ? tail.lost ? 'No record has arrived.' : 'Waiting for records…' : found.more ? 'No record was found so far.' : found.uncommitted ? 'No committed record was found.' : 'No record was found.'
  const label = found.timedOut ? 'Search on' : found.forward ? 'Newer' : 'Older'
  return html`<${Form} question=${question} live=${live} ask=${parameters => { go(parameters); setRound(round + 1) }} />
    <${Failure} error=${error} />
    ${live ? html`<${TailState} of=${tail} />` : html`<${SearchState} of=${found} />`}
    ${!records && !error && !tail.lost && html`<p class="quiet">Reading…</p>`}
    ${records && html`<${Table} label="Records" items=${records} keyOf=${idOf} columns=${columns} none=${none} />`}
    ${records && !live && html`<p class="quiet">${number(records.length)} found, ${number(found.searched)} searched${found.more && `, ${counted(found.left, 'offset')} left`}. ${found.more
      && html`<button type="button" aria-disabled=${String(Boolean(found.busy))} onClick=${found.further}>${label}</button>`}${found.busy && ' Reading…'}</p>`}
    ${guessed.length > 0 && html`<p class="quiet">The encoding of ${guessed.map(part => `${part}s`).join(' and ')} is guessed where no serde or schema decodes them: text is shown as it is, other bytes as Base64.</p>`}`
}
