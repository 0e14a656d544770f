// Follow keys through the topology: what each operator gets and sends, and why it sends nothing.
import {useEffect, useState} from 'preact/hooks'
import {lines, parse, show} from './api.js'
import {counted, Failure, Field, html, number, span, submitted, Table, time, Value} from './parts.js'

const most = 200 // passages that the page keeps

const linkTo = keys => `#/trace${keys.map(k => `/${encodeURIComponent(k)}`).join('')}`

// events yields server-sent events. An EventSource would hide why a request is rejected, and reconnect without a word.
async function* events(path, signal) {
  const response = await fetch(path, {signal})
  if (response.status === 401) location.reload() // to log in
  if (!response.ok) throw new Error(await response.json().then(p => p.detail, () => response.statusText))
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader()
  for (let rest = ''; ;) {
    const {value, done} = await reader.read()
    if (done) throw new Error('the instance has closed the connection')
    const blocks = (rest + value).split('\n\n')
    rest = blocks.pop()
    for (const block of blocks) {
      const [, name, data] = /^event: (.*)\ndata: (.*)$/s.exec(block) ?? []
      if (name) yield [name, parse(data)]
    }
  }
}

const nameOf = e => e.address || e.instance || 'this instance'

const empty = () => ({passages: [], received: 0, skipped: 0, instances: new Map(), patterns: []})

// useTrace follows keys while on is true. Passages stay when the keys change, so that a new key continues the story.
const useTrace = (keys, on) => {
  const [trace] = useState(empty), [, redraw] = useState()
  const path = on && keys.length > 0 && `./api/trace?${new URLSearchParams(keys.map(k => ['key', k]))}`
  useEffect(() => {
    if (!path) return
    const stop = new AbortController()
    let due
    const draw = () => { due ??= setTimeout(() => { due = undefined; redraw({}) }, 100) }
    const handlers = {
      begin: e => { trace.patterns = e.patterns },
      instance: e => { trace.instances.set(nameOf(e), {...e, gap: e.state === 'silent' || trace.instances.get(nameOf(e))?.gap}) },
      passage: e => { trace.passages = [{...e, id: ++trace.received}, ...trace.passages.slice(0, most - 1)] },
      skipped: e => { trace.skipped += e.count },
      problem: e => { throw new Error(e.detail) },
    }
    const follow = async () => {
      for await (const [name, data] of events(path, stop.signal)) {
        handlers[name]?.(data)
        draw()
      }
    }
    Object.assign(trace, {error: undefined, instances: new Map()})
    draw()
    follow().catch(error => {
      if (stop.signal.aborted) return
      trace.error = new Error(`The trace has ended: ${error.message}`)
      draw()
    })
    return () => { stop.abort(); clearTimeout(due) }
  }, [path])
  return [trace, () => { Object.assign(trace, {passages: [], received: 0, skipped: 0}); redraw({}) }]
}

const Instances = ({of}) => {
  const all = [...of.values()], traced = all.filter(i => i.state === 'traced')
  return html`<p role="status">${traced.length ? `Tracing on ${traced.map(nameOf).join(', ')}.` : 'Connecting…'}</p>
    ${all.map(i => i.state === 'silent' ? html`<p class="bad" role="alert">Incomplete: the records on ${nameOf(i)} are not shown: ${i.error}</p>`
      : i.gap ? html`<p class="warn">Incomplete: ${nameOf(i)} did not respond for a while${i.state === 'left' && ', and has left the application'}.</p>`
      : i.state === 'left' && html`<p class="quiet">${nameOf(i)} has left the application.</p>`)}`
}

const Key = ({of, keys}) => html`<b><${Value} of=${of.key} /></b>${of.follow !== undefined && !keys.includes(of.follow) &&
  html` <a href=${linkTo([...keys, of.follow])} aria-label=${`Follow ${show(of.key)} too`}>follow</a>`}`

const Record = ({of: r, keys}) => html`<div>
    <${Key} of=${r} keys=${keys} />${' = '}${r.value === undefined ? html`<span class="quiet">(deleted)</span>` : html`<${Value} of=${r.value} />`}
    ${r.truncated && html` <span class="warn">(truncated)</span>`}
    <div class="quiet">${time(r.timestamp)}${r.window && (r.window.end === undefined ? `, count window ${r.window.index}` : `, window ${span(r.window.start, r.window.end)}`)}${r.combined && `, partial aggregate of ${counted(r.combined, 'record')}`}</div>
  </div>`

const outcomes = {
  dropped: ['Dropped', 'warn'], late: ['Late', 'bad'], 'no-row': ['No row', 'warn'], failed: ['Failed', 'bad'],
  held: ['Held'], written: ['Written', 'good'], 'no-result': ['No result'],
}

const Note = ({of: n, keys}) => {
  const [title, kind] = outcomes[n.outcome] ?? [n.outcome], w = n.window
  return html`<div data-outcome=${n.outcome}><b class=${kind}>${title}:</b> ${n.text}${n.key !== undefined && html` <${Key} of=${n} keys=${keys} />`}
    ${w && html`<div class="quiet">Window ${span(w.start, w.end)} ${w.watermark >= w.closesAt ? 'closed' : 'closes'} at ${time(w.closesAt)}; the watermark is ${time(w.watermark)}</div>`}</div>`
}

const Passage = ({of: p, keys}) => {
  const cause = p.input ? `${p.input.topic}, partition ${p.input.partition}, offset ${p.input.offset}` : p.cause === 'commit' ? 'Commit' : 'Timer'
  return html`<section class="passage">
    <h2>${cause} <span class="quiet">task ${p.task} on ${nameOf(p)}, ${time(p.time)}</span></h2>
    <${Table} label=${cause} items=${p.steps} keyOf=${s => p.steps.indexOf(s)} columns=${[
      ['Operator', s => html`${s.operator}<div class="quiet" title=${s.place}>${s.place.split('/').pop()}</div>`, 'text'],
      ['Got', s => s.got ? html`<${Record} of=${s.got} keys=${keys} />` : html`<span class="quiet">–</span>`, 'text'],
      ['Sent', s => html`${s.notes?.map(n => html`<${Note} of=${n} keys=${keys} />`)}${s.sent?.map(r => html`<${Record} of=${r} keys=${keys} />`)}`, 'text'],
    ]} />
    ${p.omitted && html`<p class="warn">Incomplete: ${number(p.omitted)} more records or notes are not shown.</p>`}
  </section>`
}

// Matches shows the partial matches of one key in the store of a pattern.
const Matches = ({store, of: key}) => {
  const [{matches, error}, set] = useState({})
  useEffect(() => {
    const stop = new AbortController()
    let timer
    const ask = () => lines(`./api/stores/${encodeURIComponent(store)}/rows?${new URLSearchParams({key, timeout: '2s'})}`, stop.signal)
      .then(({rows}) => ({matches: rows[0]?.value ?? []}), error => ({error}))
      .then(answer => {
        if (stop.signal.aborted) return
        set(answer)
        timer = setTimeout(ask, 1000)
      })
    ask()
    return () => { stop.abort(); clearTimeout(timer) }
  }, [store, key])
  if (!error && !matches) return null
  return html`<section class="matches"><h2>Partial matches of ${key} in ${store} <span class="quiet">as of the last commit</span></h2>
    ${error ? html`<${Failure} error=${error} />` : html`<${Table} label=${`Partial matches in ${store}`} items=${matches} keyOf=${m => matches.indexOf(m)} columns=${[
      ['Pattern', m => m.pattern],
      ['Events', m => m.events.map(e => html`<div><b>${e.stage}</b> <${Value} of=${e.value} /> <span class="quiet">${time(e.timestamp)}</span></div>`), 'text'],
    ]} />`}</section>`
}

export const Trace = ({place: keys}) => {
  const [on, setOn] = useState(true)
  const [trace, clear] = useTrace(keys, on)
  const add = e => {
    const {key} = submitted(e)
    e.currentTarget.reset()
    setOn(true)
    if (!keys.includes(key)) location.hash = linkTo([...keys, key])
  }
  return html`<h1>Trace</h1>
    <form class="ask" onSubmit=${add}>
      <${Field} label="Key" name="key" required /><button>Follow</button>
      ${keys.length > 0 && html`<button type="button" onClick=${() => setOn(!on)}>${on ? 'Stop' : 'Start again'}</button>`}
      ${trace.received > 0 && html`<button type="button" onClick=${clear}>Clear</button>`}
    </form>
    ${keys.length === 0 ? html`<p class="quiet">Enter a key to see its next records pass the operators: text as it is, a struct as JSON, a missing key as null.</p>` : html`
      <p>Keys: ${keys.map(k => html`<b>${k}</b> <a href=${linkTo(keys.filter(x => x !== k))} aria-label=${`Remove ${k}`}>remove</a> `)}</p>
      ${!on ? html`<p class="warn" role="status">Stopped: new records are not shown.</p>` : trace.error ? html`<${Failure} error=${trace.error} />` : html`<${Instances} of=${trace.instances} />`}
      <p class="quiet">Records are shown before their commit: after a failure, they may be processed and shown again. The newest come first.</p>
      ${on && trace.patterns.map(p => html`<${Matches} key=${`${p.store} ${p.key}`} store=${p.store} of=${p.key} />`)}`}
    ${trace.skipped > 0 && html`<p class="warn" role="alert">Incomplete: ${counted(trace.skipped, 'passage')} skipped, which came faster than they could be shown.</p>`}
    ${trace.received > most && html`<p class="warn">These are the last ${most} of ${number(trace.received)} passages.</p>`}
    ${trace.passages.map(p => html`<${Passage} key=${p.id} of=${p} keys=${keys} />`)}`
}
