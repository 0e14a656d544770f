// The brokers of the cluster, its quorum, and the partitions that need attention.
import {usePoll} from './api.js'
import {bytes, Failure, Figures, html, number, Table, time} from './parts.js'

const ids = all => all.join(', ') || '–'

const state = (b, unsure) => b.fenced ? html`<span class="bad">fenced</span>` : unsure ? html`<span class="warn">not known</span>`
  : b.draining ? html`<span class="warn">draining</span>` : b.cordoned ? html`<span class="warn">cordoned</span>` : 'live'

const outOfSync = p => p.replicas.filter(id => !p.isr.includes(id) && !p.move?.adding.includes(id))

const Partitions = ({label, list, none, columns, children}) => html`<h2>${label}</h2>
  ${list.total > 0 && children}
  <${Table} label=${label} items=${list.items} keyOf=${p => `${p.topic} ${p.partition}`} none=${none} columns=${[
    ['Topic', p => html`<a href=${`#/topics/${encodeURIComponent(p.topic)}`}>${p.topic}</a>`, 'text'], ['Partition', p => p.partition, 'n'], ...columns,
  ]} />
  ${list.total > list.items.length && html`<p class="quiet">The first ${number(list.items.length)} of ${number(list.total)}: <span class="mono">millrace partitions list</span> has all.</p>`}`

const Quorum = ({of}) => html`<h2>Quorum</h2>
  <p class="quiet">The metadata log is in epoch ${number(of.epoch)}, and committed up to offset ${number(of.committed)}.</p>
  <${Table} label="Quorum" items=${of.members} keyOf=${m => `${m.id} ${m.role}`} columns=${[
    ['Node', m => m.id, 'n'], ['Role', m => m.role], ['Behind by', m => html`<span class=${m.lag > 0 && 'warn'}>${number(m.lag)}</span>`, 'n'],
    ['Last heard', m => m.last_heard > 0 ? time(m.last_heard) : '–', 'n'],
  ]} />`

// withoutController says whether the controller has failed to respond. Brokers then go on reporting what it told them
// last. A cluster that has no quorum to describe, or does not let this user see it, says so in its response.
const withoutController = of => !of.quorum && !/describe the quorum: (CLUSTER_AUTHORIZATION_FAILED|UNSUPPORTED_VERSION|broker is too old)/.test(of.error)

const Overview = ({of}) => {
  const live = of.brokers.filter(b => !b.fenced).length
  const unsure = withoutController(of), movesUnknown = of.error?.includes('list the reassignments')
  const none = text => unsure ? 'Not known without a controller.' : text
  const count = (list, kind) => unsure ? [list.total > 0 ? `≥ ${number(list.total)}` : 'not known', kind] : [number(list.total), list.total > 0 && kind]
  return html`
    ${unsure && html`<p class="trouble" role="status">The controller does not respond. The brokers report what they last heard from it, so more of them may be down, and more partitions offline.</p>`}
    <${Figures} of=${[
      ['Live brokers', `${unsure ? '≤ ' : ''}${live} of ${of.brokers.length}`, (unsure || live < of.brokers.length) && 'bad'], ['Controller', of.quorum?.controller ?? '–'],
      ['Partitions', number(of.partitions)], ['Offline', ...count(of.offline, 'bad')],
      ['Under-replicated', ...count(of.under_replicated, 'warn')], ['Moving', movesUnknown ? 'not known' : number(of.moving.total)],
    ]} />
    ${of.error && html`<p class="warn">Some data is missing: ${of.error}</p>`}
    <h2>Brokers</h2>
    <${Table} label="Brokers" items=${of.brokers} keyOf=${b => b.id} columns=${[
      ['Broker', b => b.id, 'n'], ['Address', b => b.address || '–', 'text'], ['Rack', b => b.rack || '–', 'text'], ['State', b => state(b, unsure)], ['Role', b => b.role || '–'],
      ['Leaders', b => number(b.leaders), 'n'], ['Replicas', b => number(b.replicas), 'n'],
    ]} />
    ${of.quorum && html`<${Quorum} of=${of.quorum} />`}
    <${Partitions} label="Offline partitions" list=${of.offline} none=${none('Every partition has a leader.')} columns=${[['Replicas', p => ids(p.replicas), 'n']]}>
      <p class="quiet">They can be neither read nor written until a broker that was in sync is back.</p>
    <//>
    <${Partitions} label="Moves" list=${of.moving} none=${movesUnknown ? 'Not known.' : 'No partition is moving.'} columns=${[
      ['Replicas', p => ids(p.replicas), 'n'], ['Adding', p => ids(p.move.adding), 'n'], ['Removing', p => ids(p.move.removing), 'n'],
      ['Copied', p => p.move.total_bytes > 0 ? `${bytes(p.move.copied_bytes)} of ${bytes(p.move.total_bytes)}` : '–', 'n'],
    ]} />
    <${Partitions} label="Under-replicated partitions" list=${of.under_replicated} none=${none('No partition with a leader has a replica out of sync.')} columns=${[
      ['Leader', p => p.leader, 'n'], ['Replicas', p => ids(p.replicas), 'n'], ['Out of sync', p => html`<span class="warn">${ids(outOfSync(p))}</span>`, 'n'],
    ]} />`
}

export const Cluster = () => {
  const {data, error} = usePoll('./api/cluster', 5000)
  return html`<h1>Cluster</h1>
    ${data && html`<p class="quiet mono">${data.id}</p>`}
    <${Failure} error=${error} />
    ${data && html`<${Overview} of=${data} />`}`
}
