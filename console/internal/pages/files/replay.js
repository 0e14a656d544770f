// A dead letter's cause, and the button that replays it.
import {useEffect, useRef, useState} from 'preact/hooks'
import {address, post} from './api.js'
import {Failure, html} from './parts.js'

export const causeHeader = '__streams.errors.'

// A record that was a dead letter before has these headers twice, and the last ones count.
const told = (r, name) => r.headers?.findLast(h => h.name === causeHeader + name)?.value ?? ''

const origin = r => `record ${told(r, 'offset')} of ${told(r, 'topic')}-${told(r, 'partition')}`

export const Cause = ({of}) => html`<span class="bad">${told(of, 'message')}</span> <span class="quiet">${told(of, 'exception')}, ${origin(of)}</span>`

const link = ({topic, partition, offset}) =>
  html`<a href=${address(`#/letters/${encodeURIComponent(topic)}`, {partition, offset})}>offset ${String(offset)} of ${topic}-${partition}</a>`

const outcome = ({again, unsure}) => again ? ['bad', html`failed again: ${again.message}. The new dead letter is at ${link(again)}.`]
  : unsure ? ['warn', `replayed, but it is unknown whether it failed again: ${unsure}`]
  : ['good', 'replayed, without a new dead letter']

// earlier describes a replay that this page has not seen. among are the letters on the page.
const earlier = (topic, of, among) => {
  const later = told(of, 'offset') !== '-1' && among.find(r => r.partition === of.partition && r.offset > of.offset && origin(r) === origin(of))
  return later ? ['warn', html`replayed earlier. The record has a later dead letter, at ${link({...later, topic})}.`] : ['quiet', 'replayed earlier']
}

// Replay shows whether a dead letter was replayed. If not, and if that is allowed, it offers to replay the letter.
export const Replay = ({topic, of, among, allowed, onReplay}) => {
  const [{running, result, error}, set] = useState({})
  const status = useRef()
  // The button has gone, and its focus must not fall to the body.
  useEffect(() => { if (result && document.activeElement === document.body) status.current.focus() }, [result])
  const ask = () => {
    if (running) return
    set({running: true})
    post('./api/replay', {topic, partition: of.partition, offset: of.offset}).then(result => {
      set({result})
      onReplay(result)
    }, error => set({error}))
  }
  if (result || of.replayed) {
    const [kind, text] = result ? outcome(result) : earlier(topic, of, among)
    return html`<span class=${kind} role=${result ? 'status' : null} tabindex="-1" ref=${status}>${text}</span>`
  }
  if (!allowed) return ''
  return html`<button type="button" aria-disabled=${String(Boolean(running))} onClick=${ask} aria-label=${`Replay record ${of.offset} of partition ${of.partition}`}>${running ? 'Replaying…' : 'Replay'}</button><${Failure} error=${error} />`
}
