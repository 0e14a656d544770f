// The open transactions of the cluster, and what they hold back.
import {usePoll} from './api.js'
import {Failure, html, number, Table, time} from './parts.js'

export const Transactions = () => {
  const {data, error} = usePoll('./api/transactions', 5000)
  return html`<h1>Open transactions</h1>
    <p class="quiet">Consumers with read_committed wait at the first offset of an open transaction. <span class="mono">millrace txns abort ID</span> ends one.</p>
    <${Failure} error=${error} />
    ${data && html`<${Table} label="Transactions" items=${data.items} keyOf=${t => `${t.topic} ${t.partition} ${t.producer_id}`} none="No transaction is open." columns=${[
      ['Transactional id', t => t.transactional_id || html`<span class="bad">none: it hangs. See millrace txns find-hanging</span>`, 'text'],
      ['Topic', t => html`<a href=${`#/topics/${encodeURIComponent(t.topic)}`}>${t.topic}</a>`, 'text'], ['Partition', t => t.partition, 'n'],
      ['Began at', t => number(t.offset), 'n'], ['Records waiting', t => number(t.waiting), 'n'],
      ['Last write', t => t.last_write > 0 ? time(t.last_write) : '–', 'n'],
    ]} />
    ${data.total > data.items.length && html`<p class="quiet">The first ${number(data.items.length)} of ${number(data.total)}.</p>`}`}`
}
