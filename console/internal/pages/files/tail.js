// The live tail of a topic. It resumes where it was cut off, and counts what it does not show.
import {useEffect, useState} from 'preact/hooks'
import {address, parse} from './api.js'

const most = 500 // records that are kept
const drawEvery = 250 // ms. With a drawing for each record, a slow browser falls ever further behind.
const retryAfter = 1000
const silence = 15000 // after which the server counts as lost: it sends an event every few seconds

// events yields the server-sent events of a response. EventSource would hide the status and the reason of a failure.
async function* events(response) {
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader()
  for (let rest = '', read; !(read = await reader.read()).done;) {
    const blocks = (rest + read.value).split('\n\n')
    rest = blocks.pop()
    for (const block of blocks) {
      const [, kind, data] = /^event: (\w+)\ndata: (.*)$/s.exec(block) ?? []
      if (kind) yield [kind, parse(data)]
    }
  }
}

class Problem extends Error {}

const rejection = async response => {
  if (response.status === 401) location.reload() // to log in
  let message = await response.text()
  try {
    message = parse(message).detail ?? message
  } catch { /* it is plain text */ }
  return Object.assign(new Problem(message || response.statusText), {final: response.status < 500})
}

// follow reads one response, and calls change with what it learns. It always ends with an error.
const follow = async (path, parameters, signal, now, change) => {
  const quiet = new AbortController()
  let timer
  const heard = () => {
    clearTimeout(timer)
    timer = setTimeout(() => quiet.abort(), silence)
  }
  try {
    heard()
    const response = await fetch(address(path, {...parameters, after: now().after}), {signal: AbortSignal.any([signal, quiet.signal])})
    if (!response.ok) throw await rejection(response)
    // Records count only with the position that follows them. Otherwise a resumed tail would repeat them.
    let come = [], skipped = 0
    for await (const [kind, e] of events(response)) {
      heard()
      const was = now()
      if (kind === 'begin') {
        const gap = e.gap || Boolean(was.records) && was.topicId !== e.topicId
        change({records: was.records ?? [], after: e.after, topicId: e.topicId, gap: was.gap || gap, lost: undefined})
      } else if (kind === 'record') {
        come.push(e)
      } else if (kind === 'skipped') {
        skipped += e.count
      } else if (kind === 'position') {
        const numbered = come.map((r, i) => ({...r, new: true, number: was.arrived + skipped + i + 1})).reverse()
        change({records: [...numbered, ...was.records].slice(0, most), arrived: was.arrived + skipped + come.length, after: e.after})
        come = []
        skipped = 0
      } else if (kind === 'health') {
        change({health: e})
      } else if (kind === 'problem') {
        throw new Problem(e.detail)
      }
    }
    throw new Error('the response has ended')
  } finally {
    clearTimeout(timer)
    quiet.abort()
  }
}

// useTail follows a topic, unless path is false. Its result has these fields:
//   records  the newest first, each with its number among those that have arrived; undefined until the tail has begun
//   arrived  the number of matching records since then, shown or not
//   health   the server's last check of the brokers
//   gap      true if records may have been missed uncounted
//   lost     {message, since} while the tail is cut off, and tries to resume
//   error    why it has given up
export const useTail = (path, parameters) => {
  const id = path && address(path, parameters)
  const [shown, draw] = useState({})
  useEffect(() => {
    if (!id) return
    const stop = new AbortController()
    let state = {id, arrived: 0}
    const change = news => { state = {...state, ...news} }
    const drawing = setInterval(() => draw(state), drawEvery)
    const run = async () => {
      while (!stop.signal.aborted) {
        const error = await follow(path, parameters, stop.signal, () => state, change).catch(error => error)
        if (error.final && !state.records) return change({error})
        change({health: undefined, lost: {message: error instanceof Problem ? error.message : 'the console is unreachable', since: state.lost?.since ?? Date.now()}})
        await new Promise(resume => setTimeout(resume, retryAfter))
      }
    }
    run()
    return () => {
      stop.abort()
      clearInterval(drawing)
      draw({})
    }
  }, [id])
  return shown.id === id ? shown : {}
}
