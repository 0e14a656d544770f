// The users, ACLs and quotas of the cluster.
import {useState} from 'preact/hooks'
import {address, usePoll} from './api.js'
import {Failure, Field, html, number, Table} from './parts.js'

const Listing = ({label, list, columns}) => html`<h2>${label}</h2>
  <${Table} label=${label} items=${list.items} keyOf=${item => JSON.stringify(item)} none=${list.error ? `Not listed: ${list.error}` : 'None.'} columns=${columns} />
  ${list.total > list.items.length && html`<p class="quiet">The first ${number(list.items.length)} of ${number(list.total)}.</p>`}`

export const Access = () => {
  const [search, set] = useState('')
  const {data, error} = usePoll(address('./api/access', {search}), 10000)
  return html`<h1>Access</h1>
    <p class="quiet">Change these with <span class="mono">millrace users</span>, <span class="mono">acls</span> and <span class="mono">quotas</span>.</p>
    <form class="ask" onSubmit=${e => e.preventDefault()}><${Field} label="Search" type="search" value=${search} onInput=${e => set(e.target.value)} /></form>
    <${Failure} error=${error} />
    ${data && html`<${Listing} label="Users" list=${data.users} columns=${[['User', u => u.name, 'text'], ['Mechanisms', u => u.mechanisms.join(', ')]]} />
    <${Listing} label="ACLs" list=${data.acls} columns=${[
      ['Principal', a => a.principal, 'text'], ['Permission', a => html`<span class=${a.permission === 'deny' ? 'bad' : ''}>${a.permission}</span>`],
      ['Operation', a => a.operation], ['Resource', a => a.resource, 'text'], ['Pattern', a => a.pattern], ['Host', a => a.host, 'text'],
    ]} />
    <${Listing} label="Quotas" list=${data.quotas} columns=${[
      ['Entity', q => q.entity, 'text'], ['Quota', q => q.quota], ['Value', q => Number.isInteger(q.value) ? number(q.value) : q.value, 'n'],
    ]} />`}`
}
