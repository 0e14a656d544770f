// The rules that the application reads from a topic, with their states and matches.
import {address, usePoll} from './api.js'
import {Failure, Field, Figures, html, moment, number, Table, Value} from './parts.js'
import {useSearch} from './query.js'

const link = (detection, rule) => `#/rules/${encodeURIComponent(detection.name)}/${encodeURIComponent(rule.name)}`

const kinds = {active: 'good', rejected: 'bad', off: 'quiet'}

// shown is the version that holds, or else the last accepted one.
const shown = rule => rule.state === 'active' ? rule.holds : rule.latest

// problems lists what the author of a rule should know, each with its class.
const problems = (detection, rule) => [
  rule.rejected && ['bad', `The record of ${moment(rule.rejected.timestamp)} was rejected: ${rule.rejected.reason}`],
  rule.failures > 0 && ['bad', `Last failure: ${rule.lastFailure}`],
  rule.missedUntil && ['warn', `A version arrived too late for events up to ${moment(rule.missedUntil)}.`],
  rule.read < detection.instances && ['warn', `${rule.read} of ${detection.instances} instances have read the last record.`],
  rule.state === 'active' && rule.latest.version !== rule.holds.version &&
    ['quiet', `Version ${rule.latest.version} ${rule.latest.pattern ? 'holds' : 'ends the rule'} from ${moment(rule.latest.from)}.`],
].filter(Boolean)

const Text = ({version}) => !version ? '–' : !version.pattern ? html`<span class="quiet">off</span>` : html`
  <div class="mono">${version.pattern}</div>
  ${Object.entries(version.conditions ?? {}).map(([name, expression]) => html`<div key=${name} class="mono quiet">${name}: ${expression}</div>`)}
  ${version.description && html`<div class="quiet">${version.description}</div>`}`

const most = 500

const List = ({detection, search}) => {
  const found = detection.rules.filter(r => [r.name, r.state, shown(r)?.pattern, shown(r)?.description].some(text => text?.toLowerCase().includes(search.toLowerCase())))
  return html`<h2>${detection.name}</h2>
    <p class="quiet">From the topic <a href=${`#/topics/${encodeURIComponent(detection.topic)}`}>${detection.topic}</a>.</p>
    <${Table} label=${`Rules of ${detection.name}`} items=${found.slice(0, most)} keyOf=${r => r.name}
      none=${search ? 'No rule matches.' : html`There is no rule yet. <span class="mono">millrace rules publish</span> adds one.`} columns=${[
      ['Rule', r => r.name ? html`<a href=${link(detection, r)}>${r.name}</a>` : html`<span class="quiet">(no key)</span>`, 'text'],
      ['State', r => html`<span class=${kinds[r.state]}>${r.state}</span>`],
      ['Version', r => shown(r)?.version.toString() ?? '–', 'n'], ['From', r => shown(r) ? moment(shown(r).from) : '–', 'n'],
      ['Pattern', r => html`<${Text} version=${shown(r)} />${problems(detection, r).map(([kind, text]) => html`<div key=${text} class=${kind}>${text.split('\n')[0]}</div>`)}`, 'text'],
      ['Matches', r => number(r.matches), 'n'], ['Dropped', r => number(r.dropped), 'n'], ['Failures', r => number(r.failures), 'n'],
    ]} />
    ${found.length > most && html`<p class="quiet">The first ${most} of ${number(found.length)} rules: search for others.</p>`}`
}

const Rule = ({detection, rule}) => html`
  <${Figures} of=${[
    ['State', rule.state, kinds[rule.state]], ['Matches', number(rule.matches)],
    ['Dropped partial matches', number(rule.dropped), rule.dropped > 0 && 'warn'], ['Failures', number(rule.failures), rule.failures > 0 && 'bad'],
  ]} />
  ${problems(detection, rule).map(([kind, text]) => html`<pre key=${text} tabindex="0" class=${kind}>${text}</pre>`)}
  ${rule.rejected && html`<h2>Rejected record</h2><pre tabindex="0">${rule.rejected.value}</pre>`}
  <h2>Recent matches</h2>
  <${Table} label="Recent matches" items=${(rule.recent ?? []).map((m, id) => ({...m, id}))} keyOf=${m => m.id} columns=${[
    ['Key', m => html`<${Value} of=${m.key} />`, 'text'], ['Event time', m => moment(m.time), 'n'], ['Version', m => m.version.toString(), 'n'],
  ]} />
  <h2>Versions</h2>
  <${Table} label="Versions" items=${rule.history ?? []} keyOf=${v => v.version.toString()} columns=${[
    ['Version', v => v.version.toString(), 'n'], ['From', v => moment(v.from), 'n'], ['Pattern', v => html`<${Text} version=${v} />`, 'text'],
  ]} />`

export const Rules = ({place: [detectionName, name]}) => {
  const [search, set] = useSearch()
  const {data, error} = usePoll(address('./api/rules', {rule: name}), 2000)
  const detection = data?.detections.find(d => d.name === detectionName)
  return html`${name && html`<p><a href="#/rules">All rules</a></p>`}<h1>${name || 'Rules'}</h1>
    ${!name && html`<form class="ask" onSubmit=${e => e.preventDefault()}><${Field} label="Search" type="search" value=${search} onInput=${e => set(e.target.value)} /></form>`}
    <${Failure} error=${error} />
    ${data?.silent.length > 0 && html`<div class="trouble" role="status"><ul>${data.silent.map(s =>
      html`<li>The counts lack ${s.address || s.instance || 'an instance'}, which does not respond: ${s.error}</li>`)}</ul></div>`}
    ${data && (!name ? data.detections.map(d => html`<${List} key=${d.name} detection=${d} search=${search} />`)
      : detection?.rules[0] ? html`<${Rule} detection=${detection} rule=${detection.rules[0]} />` : html`<p class="quiet">There is no such rule.</p>`)}
    ${data && html`<p class="quiet">Counts are sums over all versions and instances, since each instance started.</p>`}`
}
