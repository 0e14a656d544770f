// The records of a topic: the newest, a search, or those that come.
import {useEffect, useRef, useState} from 'preact/hooks'
import {address, get, post, show, useEvents} from './api.js'
import {bytes, Failure, Field, html, number, submitted, Table, time, Value} from './parts.js'

const idOf = r => `${r.partition}:${r.offset}`
const cause = '__streams.errors.'

const Headers = ({of}) => of?.length ? html`<${Value} of=${Object.fromEntries(of.map(h => [h.name, h.value]))} />` : ''

const Cause = ({of}) => {
  const told = name => show(of.headers?.find(h => h.name === cause + name)?.value)
  return html`<span class="bad">${told('message')}</span> <span class="quiet">${told('exception')}, record ${told('offset')} of ${told('topic')}-${told('partition')}</span>`
}

// Replay has a dead letter processed again.
const Replay = ({topic, of}) => {
  const [{state, error}, set] = useState({})
  const ask = () => {
    set({state: 'running'})
    post('./api/replay', {topic, partition: of.partition, offset: of.offset}).then(() => set({state: 'done'}), error => set({error}))
  }
  if (state === 'done') return html`<span class="good" role="status">replayed</span>`
  return html`<button type="button" disabled=${state === 'running'} onClick=${ask} aria-label=${`Replay record ${of.offset} of partition ${of.partition}`}>Replay</button><${Failure} error=${error} />`
}

// Records shows a topic. Dead letters have their cause beside them.
export const Records = ({topic, letters, replays}) => {
  const path = `./api/topics/${encodeURIComponent(topic)}`
  const [question, ask] = useState({})
  const [live, setLive] = useState(false)
  const [{records, more, searched, error}, set] = useState({})
  const forward = question.since || question.offset !== undefined
  useEffect(() => {
    const stop = new AbortController()
    set({})
    if (!live) get(address(`${path}/records`, question), stop.signal).then(set, error => { if (!stop.signal.aborted) set({error}) })
    return () => stop.abort()
  }, [path, question, live])
  const further = () => {
    const {offset, since, ...rest} = question
    get(address(`${path}/records`, {...rest, [forward ? 'after' : 'before']: more}))
      .then(next => set(was => ({...next, records: [...was.records, ...next.records], searched: was.searched + next.searched})), error => set(was => ({...was, error})))
  }
  // Records that come are drawn together: with a drawing for each, a slow browser falls ever further behind.
  const come = useRef([])
  useEffect(() => {
    const timer = live && setInterval(() => {
      const newest = come.current.splice(0).reverse()
      if (newest.length) set(was => ({...was, records: [...newest, ...was.records ?? []].slice(0, 500)}))
    }, 250)
    return () => {
      clearInterval(timer)
      come.current = []
    }
  }, [path, question, live])
  useEvents(live && address(`${path}/tail`, {partition: question.partition, key: question.key, contains: question.contains}), {
    begin: () => set({records: []}),
    record: r => { if (come.current.push({...r, new: true}) > 500) come.current.shift() },
    skipped: s => set(was => ({...was, skipped: s.count})),
    problem: p => set(was => ({...was, error: new Error(p.detail)})),
  })
  const submit = e => {
    const given = Object.fromEntries(Object.entries(submitted(e)).filter(([, v]) => v !== ''))
    if (given.since) given.since = new Date(given.since).toISOString()
    ask(given)
  }
  const columns = [
    ['Partition', r => r.partition, 'n'], ['Offset', r => String(r.offset), 'n'], ['Time', r => time(r.timestamp), 'n'], ['Key', r => html`<${Value} of=${r.key} />`, 'text'],
    ...(letters ? [['Cause', r => html`<${Cause} of=${r} />`, 'text']] : []),
    ...(replays ? [['Replay', r => html`<${Replay} topic=${topic} of=${r} />`]] : []),
    ['Value', r => html`<${Value} of=${r.value} />${r.error && html`<p class="warn">${r.error}</p>`}`, 'text'],
    ['Headers', r => html`<${Headers} of=${letters ? r.headers?.filter(h => !h.name.startsWith(cause)) : r.headers} />`, 'text'], ['Size', r => bytes(r.bytes), 'n'],
  ]
  return html`<form class="ask" onSubmit=${submit}>
      <${Field} label="Key" name="key" /><${Field} label="Contains" name="contains" />
      <${Field} label="Partition" name="partition" class="short" inputmode="numeric" /><${Field} label="From offset" name="offset" class="short" inputmode="numeric" />
      <${Field} label="Since" name="since" type="datetime-local" step="1" />
      <button>Search</button>
      <button type="button" aria-pressed=${String(live)} onClick=${() => setLive(!live)}>Live</button>
    </form>
    <${Failure} error=${error} />
    ${!records && !error && html`<p class="quiet">Reading…</p>`}
    ${records && html`<${Table} label="Records" items=${records} keyOf=${idOf} columns=${columns} none=${live ? 'Waiting for records…' : 'No record was found.'} />`}
    ${records && !live && html`<p class="quiet">${number(records.length)} found, ${number(searched)} searched. ${more && html`<button type="button" onClick=${further}>${forward ? 'Newer' : 'Older'}</button>`}</p>`}`
}
