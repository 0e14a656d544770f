// The dead letters of the application, with their causes.
import {usePoll} from './api.js'
import {Failure, html} from './parts.js'
import {Records} from './records.js'

export const DeadLetters = ({place: [name]}) => {
  const {data, error} = usePoll('./api/instance')
  const topics = data?.deadLetters ?? []
  const topic = topics.find(t => t === name) ?? topics[0]
  return html`<h1>Dead letters</h1><${Failure} error=${error} />
    ${data && !topic && html`<p class="quiet">No error policy of this application writes failed records to a topic: see processor.DeadLetter.</p>`}
    ${topics.length > 1 && html`<p>${topics.map(t => html`<a key=${t} href=${`#/letters/${encodeURIComponent(t)}`} aria-current=${t === topic ? 'page' : null}>${t}</a> `)}</p>`}
    ${topic && html`<h2>${topic}</h2><${Records} key=${topic} topic=${topic} letters replays=${data.replays} />`}`
}
