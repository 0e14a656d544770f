// The dead letters of the application, with their causes.
import {useEffect, useState} from 'preact/hooks'
import {address, usePoll} from './api.js'
import {Failure, html, number, Table} from './parts.js'
import {redirect} from './query.js'
import {Records} from './records.js'

const link = topic => `#/letters/${encodeURIComponent(topic)}`

const count = (c, n) => c.error || c.letters === undefined ? '–' : `${c.partial ? 'at least ' : ''}${number(n)}`

export const DeadLetters = ({place: [name]}) => {
  const {data, error} = usePoll('./api/instance')
  const [replays, setReplays] = useState(0)
  const counts = usePoll(address('./api/letters', {replays}), 10000) // a new address counts again at once
  const topics = (data?.deadLetters ?? []).map(topic => counts.data?.items.find(c => c.topic === topic) ?? {topic})
  const chosen = topics.some(c => c.topic === name)
  const first = !chosen && (counts.data || counts.error) && (topics.find(c => c.letters > c.replayed) ?? topics.find(c => c.letters > 0) ?? topics[0])
  useEffect(() => { if (first) redirect(link(first.topic)) }, [first?.topic])
  return html`<h1>Dead letters</h1><${Failure} error=${error ?? counts.error} />
    ${data && html`<${Table} label="Dead-letter topics" items=${topics} keyOf=${c => c.topic}
      none="No error policy of this application writes failed records to a topic: see processor.DeadLetter." columns=${[
        ['Topic', c => html`<a href=${link(c.topic)} aria-current=${c.topic === name ? 'page' : null}>${c.topic}</a>${c.error && html` <span class="bad">${c.error}</span>`}`, 'text'],
        ['Not replayed', c => count(c, c.letters - c.replayed), 'n'], ['Replayed', c => count(c, c.replayed), 'n'],
      ]} />`}
    ${chosen && html`<h2>${name}</h2><${Records} key=${name} topic=${name} letters replays=${data.replays} onReplay=${() => setReplays(n => n + 1)} />`}`
}
