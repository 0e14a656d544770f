// The frame of all pages. The part of the address behind # says which one is shown: #/topics/NAME.
// What follows a ? there belongs to the page.
import {render} from 'preact'
import {useEffect, useState} from 'preact/hooks'
import {logOut, session, usePoll} from './api.js'
import {age, Failure, html, time} from './parts.js'
import {useStale} from './stale.js'
import {Access} from './access.js'
import {Application} from './application.js'
import {Charts} from './charts.js'
import {Cluster} from './cluster.js'
import {Connectors} from './connectors.js'
import {DeadLetters} from './letters.js'
import {Groups} from './groups.js'
import {Rules} from './rules.js'
import {Schemas} from './schemas.js'
import {SQL} from './sql.js'
import {Stores} from './stores.js'
import {Topics} from './topics.js'
import {Trace} from './trace.js'
import {Transactions} from './transactions.js'

const pages = [
  ['app', 'Application', Application, true],
  ['stores', 'Stores', Stores, true],
  ['rules', 'Rules', Rules, true],
  ['trace', 'Trace', Trace, true],
  ['charts', 'Last hour', Charts, true],
  ['letters', 'Dead letters', DeadLetters, true],
  ['sql', 'SQL', SQL],
  ['topics', 'Topics', Topics],
  ['groups', 'Groups', Groups],
  ['transactions', 'Transactions', Transactions],
  ['cluster', 'Cluster', Cluster],
  ['connectors', 'Connectors', Connectors],
  ['schemas', 'Schemas', Schemas],
  ['access', 'Access', Access],
]

const decoded = part => {
  try {
    return decodeURIComponent(part)
  } catch {
    return part // typed by hand, as in 100%
  }
}

const place = () => location.hash.replace(/^#\/?/, '').split('?')[0].split('/').map(decoded)

const usePlace = () => {
  const [at, set] = useState(place)
  useEffect(() => {
    const move = () => set(place())
    addEventListener('hashchange', move)
    return () => removeEventListener('hashchange', move)
  }, [])
  return at
}

const themes = ['auto', 'light', 'dark']

const Theme = () => {
  const [theme, set] = useState(localStorage.getItem('millrace-theme') ?? 'auto')
  useEffect(() => {
    document.documentElement.dataset.theme = theme
    localStorage.setItem('millrace-theme', theme)
  }, [theme])
  return html`<button type="button" onClick=${() => set(themes[(themes.indexOf(theme) + 1) % 3])}>Theme: ${theme}</button>`
}

const LogOut = () => {
  const [error, set] = useState()
  return html`<button type="button" class=${error && 'bad'} title=${error?.message} onClick=${() => logOut().catch(set)}>${error ? 'Log out failed: retry' : 'Log out'}</button>`
}

// Stale says how old the data of the page is.
const Stale = ({at}) => {
  const [, tick] = useState()
  useEffect(() => {
    const timer = setInterval(() => tick({}), 1000)
    return () => clearInterval(timer)
  }, [])
  return html`<p class="outdated"><b role="alert">Out of date.</b> This page shows the state of ${time(at).slice(0, -4)}, ${age(Date.now() - at)} ago.</p>`
}

const Console = () => {
  const [name, ...rest] = usePlace()
  const {data, error} = usePoll('./api/topology')
  const stale = useStale()
  const alone = data?.subTopologies.length === 0 // a cluster without an application
  const shown = pages.filter(([, , , application]) => !alone || !application).filter(([id]) => id !== 'sql' || data?.sql)
    .filter(([id]) => id !== 'rules' || data?.subTopologies.some(s => s.nodes.some(n => /^rules-\d/.test(n.name))))
  const page = shown.find(([id]) => id === name) ?? shown[0]
  const app = data?.application || 'Millrace'
  useEffect(() => { document.title = `${page[1]} · ${app}` }, [page[1], app])
  useEffect(() => { document.querySelector('nav a[aria-current]')?.scrollIntoView({block: 'nearest', inline: 'nearest'}) }, [page[0], !data])
  if (!data) return html`<main><${Failure} error=${error} /></main>`
  const Page = page[2]
  return html`
    <a class="skip" href="#content" onClick=${e => { e.preventDefault(); document.getElementById('content').focus() }}>Skip to content</a>
    <header>
      <a class="name" href="#/"><img src="./files/icon.svg" alt="" />${app}</a>
      <nav aria-label="Pages">${shown.map(([id, title]) => html`<a key=${id} href=${`#/${id}`} aria-current=${id === page[0] ? 'page' : null}>${title}</a>`)}</nav>
      <div class="tools"><${Theme} />${session.loggedIn && html`<${LogOut} />`}</div>
    </header>
    ${stale && html`<${Stale} at=${stale} />`}
    <main id="content" tabindex="-1" class=${stale && 'stale'}><${Page} key=${page[0]} topology=${data} place=${rest} /></main>`
}

render(html`<${Console} />`, document.getElementById('console'))
