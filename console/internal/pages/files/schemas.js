// The subjects of the cluster's schema registry, and their versions.
import {address, parse, usePoll, write} from './api.js'
import {Failure, Field, html, number, Table} from './parts.js'
import {useSearch} from './query.js'

const link = (subject, version = '') => `#/schemas/${encodeURIComponent(subject)}/${version}`

const deleted = v => v.deleted && html` <span class="warn">deleted</span>`

// indented lays a schema out if it is JSON.
const indented = schema => {
  try {
    return write(parse(schema), 2)
  } catch {
    return schema
  }
}

const Subject = ({name, version}) => {
  const {data, error} = usePoll(address(`./api/subjects/${encodeURIComponent(name)}`, {version}), 5000)
  return html`<p><a href="#/schemas">All subjects</a></p><h1>${name}</h1><${Failure} error=${error} />
    ${data && html`<p class="quiet">Version ${data.shown.version}, id ${data.shown.id}, ${data.shown.type}${deleted(data.shown)}</p>
    <pre tabindex="0">${indented(data.shown.schema)}</pre>
    ${data.shown.references && html`<h2>References</h2><${Table} label="References" items=${data.shown.references} keyOf=${r => r.name} columns=${[
      ['Name', r => r.name, 'text'], ['Subject', r => html`<a href=${link(r.subject, r.version)}>${r.subject}</a>`, 'text'], ['Version', r => r.version, 'n'],
    ]} />`}
    <h2>Versions</h2>
    <${Table} label="Versions" items=${data.versions} keyOf=${v => v.version} columns=${[
      ['Version', v => html`<a href=${link(name, v.version)}>Version ${v.version}</a>${deleted(v)}`], ['Type', v => v.type], ['Id', v => v.id, 'n'],
    ]} />`}`
}

export const Schemas = ({place: [name, version = '']}) => {
  const [search, set] = useSearch()
  const {data, error} = usePoll(name ? null : address('./api/subjects', {search}), 5000)
  if (name) return html`<${Subject} key=${name} name=${name} version=${version} />`
  return html`<h1>Schemas</h1>
    <form class="ask" onSubmit=${e => e.preventDefault()}><${Field} label="Search" type="search" value=${search} onInput=${e => set(e.target.value)} /></form>
    <${Failure} error=${error} />
    ${data && html`<${Table} label="Subjects" items=${data.items} keyOf=${v => v.subject} none="No subject was found in the topic _schemas." columns=${[
      ['Subject', v => html`<a href=${link(v.subject)}>${v.subject}</a>${deleted(v)}`, 'text'], ['Type', v => v.type],
      ['Latest version', v => v.version, 'n'], ['Id', v => v.id, 'n'],
    ]} />
    ${data.total > data.items.length && html`<p class="quiet">The first ${number(data.items.length)} of ${number(data.total)} subjects: search for others.</p>`}`}`
}
